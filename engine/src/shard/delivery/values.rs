//! The results of a share session's requests, and the settings that they follow.

use std::{cell::RefCell, rc::Rc};

use crate::{
    config::ShareSettings,
    group::share::StateError,
    io::buf::Chain,
    meta::Image,
    shard::failure::Failure,
    share::{Acquired, Refusal},
    types::LeaderEpoch,
};

/// What a share fetch has locked in one partition.
#[derive(Clone, Debug)]
pub struct Delivered {
    /// The whole batches that have a locked record. They share the log's buffers.
    pub records: Chain,
    /// The locked offsets, in order.
    pub acquired: Vec<Acquired>,
    /// The leader epoch in which they were locked.
    pub leader_epoch: LeaderEpoch,
}

/// The result of a fetch's visit of one share-partition.
pub(super) struct Visited {
    pub(super) outcome: Result<Option<Delivered>, DeliveryError>,
    /// Whether the session will be told of available records. Otherwise it must visit again.
    pub(super) is_waiter: bool,
}

/// Why a share fetch or an acknowledgement has failed for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryError {
    /// This node does not lead the partition, or cannot read it.
    Partition(Failure),
    /// The group's coordinator cannot store the state now. An acknowledgement may take effect.
    Unavailable,
    /// The group's offsets were reset or deleted, or another leader has taken over.
    Fenced,
    /// The coordinator has no share group of this name.
    NoGroup,
    /// The coordinator has no memory for another share-partition.
    Full,
    /// The session has no lock on an acknowledged offset.
    NotLocked,
    /// The acknowledged ranges are empty, overlap or are out of order.
    Unordered,
    /// `share.renew.acknowledge.enable` is false.
    RenewDisabled,
}

impl DeliveryError {
    pub(super) const NOT_LEADER: Self = Self::Partition(Failure::NotOwner);
}

impl From<Failure> for DeliveryError {
    fn from(failure: Failure) -> Self {
        Self::Partition(failure)
    }
}

impl From<StateError> for DeliveryError {
    fn from(error: StateError) -> Self {
        match error {
            StateError::Unavailable => Self::Unavailable,
            StateError::Fenced => Self::Fenced,
            StateError::NoGroup => Self::NoGroup,
            StateError::Full => Self::Full,
        }
    }
}

impl From<Refusal> for DeliveryError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotLocked => Self::NotLocked,
            Refusal::Unordered => Self::Unordered,
            Refusal::RenewDisabled => Self::RenewDisabled,
        }
    }
}

/// One group's settings, which are parsed once for each version of the metadata.
#[derive(Default)]
pub(super) struct CachedSettings(RefCell<Option<(u64, Rc<ShareSettings>)>>);

impl CachedSettings {
    pub(super) fn get(&self, image: &Image, group: &str) -> Rc<ShareSettings> {
        let mut cached = self.0.borrow_mut();
        cached.take_if(|(version, _)| *version != image.version());
        let resolve = || (image.version(), Rc::new(image.share_settings(group)));
        cached.get_or_insert_with(resolve).1.clone()
    }
}
