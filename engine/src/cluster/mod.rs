//! The control plane of a cluster member: heartbeats, the metadata quorum and the controller.
//!
//! One [`Node`] runs on the control thread of each process. It publishes metadata images to the
//! shards and forwards their requests to the controller, which is the quorum's leader. It never
//! touches records. Time, the network and the disk come from outside, so a simulator can run it.
//!
//! | part | contents |
//! |---|---|
//! | `runtime` | tasks, and a clock that stands still while the node is stalled |
//! | `peers`, `server` | outgoing and incoming control links, and the failure detector |
//! | `addresses` | which stored addresses still lead to this cluster |
//! | `positions` | what other nodes know of the quorum's log, and whose log has diverged |
//! | `metadata` | the replicated state machine |
//! | `runs` | what the logs may have lost since the node was last online |
//! | `quorum` | Raft; the only part that names the library |
//! | `shared` | the state that the tasks below share |
//! | `elections` | the logs that replicas report, and the elections that compare them |
//! | `verdicts` | how operators learn what the elections have decided |
//! | `controller` | what the quorum's leader does |
//! | `voters` | how the controller adds and removes members |
//! | `commands`, `turns` | admin commands from any node, and their order at the controller |
//! | `levels` | the protocol level that all members support |
//! | `health`, `watchdog` | whether this node makes progress, and what it gives up if not |
//! | `readings`, `agreement` | the clocks and defaults of the nodes, and what may expire by them |
//! | `founder`, `callers` | finding the cluster, or founding it |
//! | `waiting` | what a node says, and when it gives up, if it cannot join |
//! | `membership` | joining, registering and leaving |
//! | `controller_runs` | how a node without the broker role registers its runs |
//! | `node` | the handle, which starts the tasks |

mod addresses;
mod agreement;
mod callers;
mod commands;
mod contact;
mod controller;
mod controller_runs;
mod disk_loads;
mod drains;
mod elections;
mod founder;
mod health;
mod impairments;
mod levels;
mod membership;
mod metadata;
mod node;
mod outbox;
mod peers;
mod positions;
mod quorum;
mod readings;
mod runs;
mod runtime;
mod server;
mod shared;
mod slow_disks;
mod status;
mod turns;
mod verdicts;
mod voters;
mod waiting;
mod watchdog;

pub use node::Node;
pub(crate) use quorum::{OnlyMember, quorum_state};
pub use quorum::{QuorumRecovery, stored_image};
pub use shared::NodeOptions;
pub use status::{MemberStatus, QuorumStatus, SharedStatus};
