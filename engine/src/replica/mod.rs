//! The decisions of replication, without I/O: the high watermark, the in-sync replicas, and where
//! a follower's log parts from its leader's. Events and time go in, and decisions come out.
//!
//! docs/design/replication.md states the safety rules that the comments here refer to by number.

mod divergence;
mod leader;
mod pace;

pub(crate) use divergence::{FollowerLog, LeaderLog, Verdict, compare, truncation_point};
pub(crate) use leader::{Assignment, LagLimits, Leader};
pub(crate) use pace::Pace;
