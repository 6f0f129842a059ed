//! Bugs planted on purpose, so that the model test proves it would catch them. Outside of tests
//! nothing is planted and the question costs nothing.

#[cfg(any(test, feature = "fake-io"))]
pub mod seeds;

/// A bug that a model test or the simulator must catch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Let the replicas of a corrupt, truncated or missing journal stay eligible (rule 6).
    TrustDamagedJournal,
    /// Let Raft wait for the disk, and let a sick node keep the quorum.
    KeepQuorumWhenSick,
    /// Take a node for healthy although its metadata stands still or its disk is full.
    TrustHeartbeats,
    /// Take a node for healthy although one of its shards stands still.
    IgnoreStuckShard,
    /// Let a follower join the ISR that has the committed records but stores no others.
    ReadmitStalledFollower,
    /// Let producers write to a topic that is being copied (mirror rule 1).
    ProduceToMirror,
    /// Let the mirror append to a sealed topic (mirror rule 1).
    CopyAfterSeal,
    /// Append a mirrored batch at the log end, whatever its offset is (mirror rule 2).
    CopyAtAnyOffset,
    /// Acknowledge a mirrored batch before it is committed (mirror rule 2).
    AcknowledgeUncommittedCopy,
    /// Store a mirrored batch with the source's leader epoch (mirror rule 3).
    KeepSourceEpoch,
    /// Give out producer IDs from 0, as the source does (mirror rule 5).
    ShareProducerIds,
    /// Let producers write while a copied transaction is open (mirror rule 6).
    OpenWithTransaction,
    /// Confirm a share consumer's acknowledgement before its snapshot is saved.
    AcknowledgeBeforeSave,
    /// Save a share-partition for a leader whose token is void.
    IgnoreShareToken,
    /// Upload records that are not committed, or whose transaction is open (tier rule 1).
    UploadUnstableRecords,
    /// Write a manifest without a condition (tier rule 2).
    OverwriteManifest,
    /// Go on in the previous leader's term (tier rule 3).
    KeepTerm,
    /// Delete local records that the manifest lacks (tier rule 4).
    DeleteBeforeUpload,
    /// Take every unlisted object for an orphan, whatever its term is (tier rule 4).
    SweepLaterTerms,
    /// Lead after an unclean election without a look at the bucket (tier rule 5).
    IgnoreBucketAfterUncleanElection,
    /// Call an offset out of range while the manifest is unknown (tier rule 6).
    ResetWhileUnknown,
    /// Continue the backup of a compacted log although compaction has passed its end.
    UploadAfterCompaction,
    /// Let a slow node stop leading, although the other nodes are no faster.
    WithdrawWheneverSlow,
    /// Elect the first live replica that has not reported a loss, whatever its log holds.
    ElectWithoutComparingLogs,
    /// Hold an unclean election unasked once every replica has reported a loss.
    ElectWhenAllAreEmpty,
    /// Let a follower delete records that may have been committed (rule 5).
    TruncateWithoutProof,
    /// Claim a manifest that is older than its objects or the local log (tier rule 7).
    TrustOlderManifest,
    /// Let a node that was started from a copy of a disk change the bucket (tier rule 8).
    TrustCopiedDisk,
    /// Let a single node serve an empty log before it has seen the manifest (tier rule 6).
    ServeUncheckedLog,
    /// Let a follower adopt a log start that the bucket has not reached (tier rule 4).
    AdoptStartBeyondBucket,
    /// Let a watch fire without waking its fetch on another shard.
    MarkWithoutWaking,
    /// Leave no watch at a partition that a fetch has visited.
    SkipWatchRenewal,
    /// Acknowledge once the device has taken the write, before any flush.
    AcknowledgeAtWrite,
    /// Let a flush cover a write that was still in flight when it was submitted.
    CoverUnreaped,
    /// Let a flush of the device cover a write to space that was never written before.
    TakeReservedForZeroed,
    /// Try a flush again that has failed.
    FlushTwice,
    /// Empty a journal file before its bytes are flushed in their segments.
    EmptyJournalBeforeFlush,
    /// Acknowledge a journal's entries while earlier ones of their shard are still being written.
    AcknowledgeOutOfOrder,
    /// Empty a journal file as soon as one shard has released it.
    ReuseUnreleasedFile,
    /// Truncate, delete or compact a log while the journal still has entries of it.
    KeepJournalEntries,
    /// Take damage before the durable end for a torn tail.
    IgnoreDurableEnd,
    /// Leave what lies behind the end of a recovered log in place, for appends to overwrite.
    KeepStaleBytes,
    /// Tell the old batches of a recycled file by their offsets alone.
    BelieveRecycledBytes,
    /// Let compaction drop tombstones before their time.
    DropTombstonesAtOnce,
    /// Give a cleaned segment its names without a record of what it replaces.
    SwapWithoutRecord,
    /// Answer a change of the metadata that is written and not flushed.
    AnswerUnflushedMetadata,
    /// Seal a frame of the metadata log that a start has found, before it is flushed.
    SealWhatWasFound,
    /// Take the names that a start finds of the metadata for durable.
    BelieveFoundNames,
    /// Make an imported topic before the names of its copies are durable.
    ImportUnsyncedNames,
    /// Raise the high watermark without waiting for the followers (replication rule 1).
    CommitWithoutFollowers,
    /// Stop waiting for a follower as soon as its removal is proposed (rule 2).
    TrustOwnProposal,
    /// Let a follower go on copying from its old leader after a new epoch (rule 3).
    FollowOldLeader,
    /// Let a restarted broker lead in its old epoch (rule 4).
    KeepEpochAfterRestart,
    /// Let a follower keep batches that its leader does not have (rule 5).
    SkipTruncation,
    /// Let a replica whose directory is missing stay eligible (rule 6).
    TrustMissingReplica,
    /// Leave out one marker of each transaction that was prepared before a fail-over.
    ForgetPreparedMarkers,
    /// Abort the transactions that were prepared before a fail-over, whatever was decided.
    AbortPreparedCommit,
    /// Let a `read_committed` fetch read up to the high watermark.
    ReadPastStableOffset,
    /// Keep the producer's epoch when a new instance takes over its transactional ID.
    KeepProducerEpoch,
    /// Append a batch of the first transaction protocol without asking the coordinator.
    SkipVerification,
    /// Let a node expire records by its own clock and defaults, and its followers do the same.
    ExpireByOwnView,
    /// Append a change of the schema registry wherever the log ends (registry rule 3).
    AppendSchemaAtAnyOffset,
    /// Call a schema unknown without proof that the leader still leads (registry rule 4).
    TrustSchemaLeader,
}

#[cfg(any(test, feature = "fake-io"))]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Plants a bug on this thread, until the next call or [`remove_planted`].
#[cfg(any(test, feature = "fake-io"))]
pub fn plant(bug: Bug) {
    PLANTED.set(Some(bug));
}

/// Takes away the bug that is planted on this thread.
#[cfg(any(test, feature = "fake-io"))]
pub fn remove_planted() {
    PLANTED.set(None);
}

/// Whether this bug is planted.
#[cfg(any(test, feature = "fake-io"))]
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Whether this bug is planted: never.
#[cfg(not(any(test, feature = "fake-io")))]
#[inline]
pub const fn is_planted(_bug: Bug) -> bool {
    false
}
