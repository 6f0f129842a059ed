//! `planted::Bug`, which [`AnyBug`] replaced.

use crate::planted::{AnyBug, plant_any, remove_planted};

macro_rules! bugs {
    ($($name:ident,)*) => {
        /// A bug that the model test must catch.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $(#[doc = concat!("See [`AnyBug::", stringify!($name), "`].")] $name,)*
        }

        impl AnyBug {
            /// The same bug by its own variant.
            pub(crate) fn unlisted(self) -> Self {
                match self {
                    $(Self::Listed(Bug::$name) => Self::$name,)*
                    other => other,
                }
            }
        }
    };
}

bugs! {
    AcknowledgeAtWrite,
    CoverUnreaped,
    TakeReservedForZeroed,
    FlushTwice,
    EmptyJournalBeforeFlush,
    KeepJournalEntries,
    IgnoreDurableEnd,
    KeepStaleBytes,
    BelieveRecycledBytes,
    DropTombstonesAtOnce,
    SwapWithoutRecord,
    AnswerUnflushedMetadata,
    SealWhatWasFound,
    BelieveFoundNames,
    ImportUnsyncedNames,
    CommitWithoutFollowers,
    TrustOwnProposal,
    FollowOldLeader,
    KeepEpochAfterRestart,
    SkipTruncation,
    TrustMissingReplica,
    ForgetPreparedMarkers,
    AbortPreparedCommit,
    ReadPastStableOffset,
    KeepProducerEpoch,
    SkipVerification,
}

impl From<Bug> for AnyBug {
    fn from(bug: Bug) -> Self {
        Self::Listed(bug)
    }
}

/// Plants a bug on this thread, or takes it away.
pub fn plant(bug: Option<Bug>) {
    bug.map_or_else(remove_planted, plant_any);
}
