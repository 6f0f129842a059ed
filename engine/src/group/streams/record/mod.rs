//! The records of a streams group, with Kafka's key types and encoding.

mod read;
pub(super) mod write;

use std::{collections::BTreeMap, sync::Arc};

pub(in crate::group) use self::read::parse;
use super::{
    call::{Profile, Role, Tasks},
    topology::Topology,
};
use crate::group::members::Progress;

/// Key types.
const EPOCH: i16 = 17;
const PROFILE: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET: i16 = 21;
const PROGRESS: i16 = 22;
const TOPOLOGY: i16 = 23;

/// The tag of the assignor's settings in the record of the group epoch, and the one that is used.
const SETTINGS_TAG: u32 = 1;
const STANDBYS: &str = "num.standby.replicas";

/// A role and a subtopology ID.
pub(in crate::group) type Key = (Role, Arc<str>);

/// The member epoch at which a member received each of its active tasks.
pub(in crate::group) type TaskEpochs = BTreeMap<(Key, i32), i32>;

/// What an assignment depends on, apart from the members. A change raises the group epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::group) struct Inputs {
    /// The hash of the topology's existing topics.
    pub(super) topics_hash: i64,
    pub(super) standbys: usize,
}

/// One record. `None` is a tombstone.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::group) enum Part {
    Epoch(Option<(i32, Inputs)>),
    Profile(String, Option<Profile>),
    TargetEpoch(Option<i32>),
    Target(String, Option<Tasks>),
    Progress(String, Option<(Progress<Key>, TaskEpochs)>),
    Topology(Option<Topology>),
}
