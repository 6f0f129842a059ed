//! The messages of a replication link. A frame's header is a list of them.
//!
//! A *session* is one subscription of one partition under one leader epoch. The follower numbers
//! its sessions, and both sides ignore messages of a session that they have ended.

use rkyv::{Archive, Deserialize, Serialize};

/// The protocol level from which a leader sends [`ToFollower::Response`] for a transaction's call.
/// Release 0.2.0 has level 4, and takes that message for a corrupt frame.
pub(crate) const RESPONSE_LEVEL: u16 = 5;

/// The protocol level from which any shard of a node takes a [`ToLeader::Call`].
pub(crate) const CALL_FORWARDING_LEVEL: u16 = 8;

/// The protocol level from which a leader sends [`ToFollower::InSyncSince`].
pub(crate) const IN_SYNC_SINCE_LEVEL: u16 = 8;

/// The protocol level from which a follower sends [`ToLeader::Impaired`], and a leader asks the
/// controller to hand its partition over.
pub(crate) const IMPAIRMENT_LEVEL: u16 = 9;

/// A follower's request for the records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Subscribe {
    pub(crate) session: u64,
    pub(crate) topic: [u8; 16],
    pub(crate) partition: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) node: i32,
    pub(crate) incarnation: u64,
    pub(crate) log_start: i64,
    pub(crate) log_end: i64,
    /// The leader epoch of the follower's last batch, or -1.
    pub(crate) last_epoch: i32,
    /// The `compacted_end` under which this run of the leader began the follower's copy, or -1.
    pub(crate) copied_under: i64,
}

/// What a follower sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) enum ToLeader {
    Subscribe(Subscribe),
    Unsubscribe {
        session: u64,
    },
    /// The follower has stored everything below `ack_end`, and has deleted what is below
    /// `log_start`.
    Ack {
        session: u64,
        ack_end: i64,
        log_start: i64,
    },
    /// The leader may send this many more record bytes.
    Credit {
        bytes: u32,
    },
    /// The next `bytes` of the payload are a request about a transaction. Protocol level 2.
    Call {
        call: u64,
        bytes: u32,
    },
    /// The replica of `node` is on a slow disk, or with `is_stalled` on a full or hung one.
    Impaired {
        topic: [u8; 16],
        partition: i32,
        node: i32,
        is_stalled: bool,
    },
}

// A new variant must not change the size that older releases expect.
const _: () = assert!(size_of::<ArchivedToLeader>() == 8 + size_of::<ArchivedSubscribe>());

/// What a leader sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) enum ToFollower {
    /// The logs match. Compaction may have removed records below `compacted_end`.
    Accepted { session: u64, compacted_end: i64 },
    /// The logs differ. `epoch` is the last one that they may share, and it ends at `end`.
    Truncate { session: u64, epoch: i32, end: i64, log_start: i64 },
    /// The follower must discard its log and copy from `log_start`.
    Restart { session: u64, log_start: i64 },
    /// The next `bytes` of the payload are whole batches. There may be none. The follower deletes
    /// the records below `log_start`, which can be lower than the start of the leader's log.
    Records { session: u64, bytes: u32, high_watermark: i64, log_start: i64 },
    /// The response to a call below [`RESPONSE_LEVEL`]. It can hold only a transaction's permit.
    Reply { call: u64, number: i64, coordinator_epoch: i32, failure: u8 },
    /// The next `bytes` of the payload are the response to a call. `failure` is 0 or the code of a
    /// shard's failure.
    Response { call: u64, bytes: u32, failure: u8 },
    /// The leader has been in sync since this leader epoch, without a restart. It precedes the
    /// response to a subscription.
    InSyncSince { session: u64, epoch: i32 },
}
