//! A group's topology, together with its layout on the cluster's current topics.

use std::sync::Arc;

use super::{
    layout::{Layout, NotReady},
    topology::Topology,
};
use crate::group::{
    memory::{Held, Memory},
    topics::View,
};

/// See the module. It has no tasks before the first [`Application::refresh`].
#[derive(Debug)]
pub(super) struct Application {
    topology: Topology,
    /// The metadata version of the last refresh.
    version: Option<u64>,
    topics_hash: i64,
    layout: Result<Arc<Layout>, NotReady>,
    held: Held,
}

impl Application {
    pub(super) fn new(topology: Topology) -> Self {
        let (layout, held) = (Ok(Arc::default()), Held::default());
        Self { topology, version: None, topics_hash: 0, layout, held }
    }

    /// Whether there is memory for an application with this topology. It outlives the members, so
    /// it counts towards the budget of offsets. Its layout is about as large as the topology.
    pub(super) fn fits(topology: &Topology, memory: &Memory) -> bool {
        memory.of_offsets().has_capacity(0, 2 * topology.bytes())
    }

    pub(super) fn count(&mut self, group: &str, memory: &Memory) {
        self.held = Held::new(&memory.of_offsets(), group, 2 * self.topology.bytes());
    }

    /// Computes the layout again if one of its topics has changed.
    pub(super) fn refresh(&mut self, view: &View) {
        let before = self.version.replace(view.version());
        if before == self.version {
            return;
        }
        let hash = view.summarize(self.topology.topics()).hash;
        if before.is_none() || hash != self.topics_hash {
            let existing = |name: &str| view.by_name(name).map(|topic| topic.partitions);
            self.layout = Layout::of(&self.topology, &existing).map(Arc::new);
            self.topics_hash = hash;
        }
    }

    pub(super) fn topology(&self) -> &Topology {
        &self.topology
    }

    pub(super) fn topics_hash(&self) -> i64 {
        self.topics_hash
    }

    pub(super) fn layout(&self) -> Result<&Arc<Layout>, &NotReady> {
        self.layout.as_ref()
    }
}
