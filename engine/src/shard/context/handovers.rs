//! The planned leader changes that the controller has announced, and the last one that made this
//! node a leader. Nothing here affects safety: it only saves clients their backoff.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use crate::{
    log::Event,
    meta::Image,
    shard::sync::signal::Signal,
    types::{LeaderEpoch, TopicPartition},
};

/// The leader epochs that one change of the metadata is about to end.
pub(in crate::shard) struct Announcement {
    /// Each with whether this node leads in it.
    ending: BTreeMap<TopicPartition, (LeaderEpoch, bool)>,
    is_over: Signal,
}

impl Announcement {
    pub(in crate::shard) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.ending.keys().copied()
    }

    /// Whether `image` has the change. It ends all epochs at once, so one of them tells.
    pub(in crate::shard) fn is_in(&self, image: &Image) -> bool {
        self.ending.first_key_value().is_none_or(|(id, (ending, _))| {
            let state = image.topic_by_id(id.topic).and_then(|it| it.partition(id.partition));
            state.is_none_or(|state| state.leader_epoch > *ending)
        })
    }

    /// Completes when this node acts on the change, or has stopped waiting for it.
    pub(in crate::shard) async fn over(self: Rc<Self>) {
        self.is_over.wait().await;
    }
}

/// See the module.
#[derive(Default)]
pub(in crate::shard) struct HandoverState {
    /// The oldest first. The controller makes one change at a time, so there are few.
    announced: RefCell<Vec<Rc<Announcement>>>,
    /// When a partition of any shard last got this node as its new leader, on the monotonic clock.
    gained_ns: Cell<Option<u64>>,
    new_image: Event,
}

impl HandoverState {
    /// Notes those of `epochs` that have not ended in `image`, until [`HandoverState::withdraw`].
    pub(in crate::shard) fn announce(
        &self,
        image: &Image,
        epochs: impl Iterator<Item = (TopicPartition, LeaderEpoch)>,
    ) -> Rc<Announcement> {
        let current = epochs.filter_map(|(id, epoch)| {
            let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
            let is_own = state.leader == image.node_id();
            (state.leader_epoch <= epoch).then_some((id, (epoch, is_own)))
        });
        let announcement =
            Rc::new(Announcement { ending: current.collect(), is_over: Signal::default() });
        self.announced.borrow_mut().push(announcement.clone());
        announcement
    }

    pub(in crate::shard) fn withdraw(&self, announcement: &Rc<Announcement>) {
        self.announced.borrow_mut().retain(|it| !Rc::ptr_eq(it, announcement));
        announcement.is_over.fire();
    }

    pub(in crate::shard) fn is_calm(&self) -> bool {
        self.announced.borrow().is_empty()
    }

    /// The change that may make this node the leader of `id`. The present leader expects none,
    /// because it serves until its epoch ends.
    pub(in crate::shard) fn incoming(&self, id: TopicPartition) -> Option<Rc<Announcement>> {
        self.find(|it| it.ending.get(&id).is_some_and(|(_, is_own)| !is_own))
    }

    /// Completes when that change is over, or at once if there is none.
    pub(in crate::shard) async fn await_incoming(&self, id: TopicPartition) {
        if let Some(announcement) = self.incoming(id) {
            announcement.over().await;
        }
    }

    /// A change that ends an epoch of a partition in this range.
    pub(in crate::shard) fn within(
        &self,
        first: TopicPartition,
        last: TopicPartition,
    ) -> Option<Rc<Announcement>> {
        self.find(|it| it.ending.range(first..=last).next().is_some())
    }

    fn find(&self, is_wanted: impl Fn(&Announcement) -> bool) -> Option<Rc<Announcement>> {
        self.announced.borrow().iter().find(|it| is_wanted(it)).cloned()
    }

    /// Takes a new image, which requests see from now on.
    pub(in crate::shard) fn note_image(&self, before: &Image, image: &Image, now_ns: u64) {
        let own = image.node_id();
        let has_gained = image.topic_changes_from(before).any(|(topic, earlier)| {
            let earlier = earlier.into_iter().flat_map(|it| &it.partitions);
            earlier.zip(&topic.partitions).any(|(was, is)| was.leader != own && is.leader == own)
        });
        if has_gained {
            self.gained_ns.set(Some(now_ns));
        }
        self.new_image.notify();
    }

    pub(in crate::shard) fn gained_ns(&self) -> Option<u64> {
        self.gained_ns.get()
    }

    /// Completes when `holds`, which is asked now and after each new image.
    pub(in crate::shard) async fn until(&self, holds: impl Fn() -> bool) {
        self.new_image.wait_for(|| holds().then_some(())).await;
    }
}
