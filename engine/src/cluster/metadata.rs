//! This node's copy of the replicated metadata: it applies committed changes and publishes images.
//!
//! Invariant: an image is published before the author of its change learns that it was applied.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::Arc,
};

use super::runtime::Runtime;
use crate::{
    error::Result,
    meta::{
        Image, Record, State,
        replicated::{decode_records, encode_records},
    },
    peer::control::Change,
};

/// What became of a change that this node has sent to the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Applied,
    /// Another change came first, so it can never be applied.
    Superseded,
    /// A snapshot replaced the entries that would tell.
    Unknown,
}

/// See the module.
pub(super) struct Metadata {
    runtime: Rc<Runtime>,
    state: RefCell<State>,
    image: RefCell<Arc<Image>>,
    publish: Box<dyn Fn(Arc<Image>)>,
    /// The ID of the change that this node waits for, and its fate once that is known.
    awaited: Cell<(u64, Option<Fate>)>,
    /// Whether changes are news. Those that a starting node replays are not logged.
    is_current: Cell<bool>,
}

impl Metadata {
    pub(super) fn new(
        runtime: Rc<Runtime>,
        state: State,
        publish: Box<dyn Fn(Arc<Image>)>,
    ) -> Self {
        Self {
            runtime,
            image: RefCell::new(Arc::new(state.image().clone())),
            state: RefCell::new(state),
            publish,
            awaited: Cell::new((0, None)),
            is_current: Cell::new(false),
        }
    }

    pub(super) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub(super) fn image(&self) -> Arc<Image> {
        self.image.borrow().clone()
    }

    /// Whether the node has joined, so that its metadata has been up to date once.
    pub(super) fn is_current(&self) -> bool {
        self.is_current.get()
    }

    pub(super) fn mark_current(&self) {
        self.is_current.set(true);
    }

    /// A change of the metadata as it is now.
    pub(super) fn change(&self, records: &[Record]) -> Change {
        let (id, base_version) = (self.runtime.random(), self.image.borrow().version());
        Change { id, base_version, records: encode_records(records) }
    }

    /// Begins to watch a change that was planned on the current version.
    pub(super) fn watch(&self, change: &Change) {
        assert_eq!(change.base_version, self.image.borrow().version(), "nothing came between");
        self.awaited.set((change.id, None));
    }

    pub(super) fn fate(&self) -> Option<Fate> {
        self.awaited.get().1
    }

    fn decide(&self, fate: impl FnOnce(u64) -> Option<Fate>) {
        let (id, known) = self.awaited.get();
        self.awaited.set((id, known.or_else(|| fate(id))));
    }

    /// The state after `change`; `None` if that was planned on another version.
    pub(super) fn after(&self, change: &Change) -> Option<Result<State>> {
        let state = self.state.borrow();
        let is_current = change.base_version == state.image().version();
        is_current.then(|| state.with_committed(&decode_records(&change.records)?))
    }

    /// Applies a committed change. [`Metadata::publish`] must follow before the task yields.
    pub(super) fn apply(&self, change: &Change) -> Result<()> {
        let Some(after) = self.after(change).transpose()? else { return Ok(()) };
        self.state.replace(after);
        let other = (!change.records.is_empty()).then_some(Fate::Superseded);
        self.decide(|id| if id == change.id { Some(Fate::Applied) } else { other });
        Ok(())
    }

    /// The version and the records of a snapshot.
    pub(super) fn snapshot(&self) -> (u64, Vec<u8>) {
        let state = self.state.borrow();
        (state.image().version(), encode_records(&state.replicated_snapshot()))
    }

    /// Replaces the metadata with a committed version, unless it is newer. It may be ahead of this
    /// node's log: the changes in between were planned on older versions, so they have no effect.
    pub(super) fn install(&self, version: u64, records: &[u8]) -> Result<()> {
        if version < self.state.borrow().image().version() {
            return Ok(());
        }
        let after = self.state.borrow().with_snapshot(&decode_records(records)?, version)?;
        self.state.replace(after);
        self.decide(|_| Some(Fate::Unknown));
        self.publish();
        Ok(())
    }

    pub(super) fn publish(&self) {
        let version = self.state.borrow().image().version();
        assert!(version >= self.image.borrow().version(), "committed metadata never goes back");
        if version > self.image.borrow().version() {
            let image = Arc::new(self.state.borrow().image().clone());
            let before = self.image.replace(image.clone());
            if self.is_current.get() {
                report_brokers(&before, &image);
            }
            (self.publish)(image);
        }
        self.runtime.notify();
    }
}

fn report_brokers(before: &Image, after: &Image) {
    for broker in after.brokers() {
        let was_fenced = before.broker(broker.node).is_none_or(|old| old.is_fenced);
        let node = broker.node.0;
        match (was_fenced, broker.is_fenced) {
            (true, false) => crate::notice!(info: "millrace: broker {node} is online"),
            (false, true) => crate::notice!("millrace: broker {node} is offline"),
            _ => {}
        }
    }
}
