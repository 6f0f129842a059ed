//! Consumer group membership under Kafka's classic protocol.
//!
//! The member state machine, the assignors and the heartbeat scheduler do no I/O. A heartbeat
//! thread keeps the member alive between polls. This module knows nothing of records or positions.

mod assignor;
mod coordinator;
mod heartbeat_scheduler;
mod heartbeat_thread;
mod member;
mod members;
mod membership;
mod offsets;
mod pending_request;
mod settings;
mod sticky;
mod subscription;

pub use assignor::Assignor;
pub(super) use coordinator::Coordinator;
pub(super) use heartbeat_thread::HeartbeatThread;
#[doc(hidden)]
pub use member::{Member, Need};
pub use members::Leaving;
pub(super) use members::remove;
pub(super) use membership::{LAST_COMMIT_MAX, Membership};
pub use offsets::{Committed, GroupMetadata, Offsets};
pub(super) use offsets::{Identity, by_topic, commit, fetch};
pub use settings::GroupConfig;
pub use subscription::Partitions;
pub(super) use subscription::decode_assignment;
