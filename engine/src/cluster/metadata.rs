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
        IgnoredSettings, Image, Record, State,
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
    ignored_settings: RefCell<IgnoredSettings>,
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
            ignored_settings: RefCell::default(),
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
        Some(self.records_of(change)?.and_then(|it| self.state.borrow().with_committed(&it)))
    }

    /// The records of `change`; `None` if that was planned on another version.
    fn records_of(&self, change: &Change) -> Option<Result<Vec<Record>>> {
        let is_current = change.base_version == self.state.borrow().image().version();
        is_current.then(|| decode_records(&change.records))
    }

    /// Makes `after`, which results from `records`, the next state to be published.
    fn advance(&self, after: State, records: &[Record]) {
        self.state.replace(after);
        if self.is_current.get() {
            let mut ignored_settings = self.ignored_settings.borrow_mut();
            let state = self.state.borrow();
            records.iter().for_each(|it| ignored_settings.warn(it, state.image().config()));
        }
    }

    /// Applies a committed change. [`Metadata::publish`] must follow before the task yields.
    pub(super) fn apply(&self, change: &Change) -> Result<()> {
        let Some(records) = self.records_of(change).transpose()? else { return Ok(()) };
        let after = self.state.borrow().with_committed(&records)?;
        self.advance(after, &records);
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
        let records = decode_records(records)?;
        let after = self.state.borrow().with_snapshot(&records, version)?;
        self.advance(after, &records);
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
                if image.protocol_level() > before.protocol_level() {
                    let level = image.protocol_level();
                    crate::notice!(info: "millrace: the cluster's protocol level is now {level}");
                }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{io::fake::Sim, notice::TOLD, types::NodeId};

    #[test]
    fn a_member_warns_once_about_an_ignored_setting_but_not_during_replay() {
        let sim = Sim::new(0);
        let state = State::replicated(Arc::default(), "cluster", NodeId(1));
        let metadata = Metadata::new(Runtime::new(sim.env()), state, Box::new(|_| {}));
        let set = |threads: &str| {
            let overrides = [("num.io.threads".to_owned(), threads.to_owned())].into();
            let change = metadata.change(&[Record::BrokerConfigChanged { node: None, overrides }]);
            metadata.apply(&change).expect("the change is valid");
            metadata.publish();
            TOLD.take()
        };
        assert!(set("7").is_empty(), "the node is still replaying its log");
        metadata.mark_current();
        let [warning] = &set("8")[..] else { panic!("not one line") };
        assert!(warning.contains("num.io.threads is stored but has no effect"), "{warning}");
        assert!(set("9").is_empty(), "each setting is reported once");
    }
}
