//! What the copier's threads share.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use millrace_engine::types::LeaderEpoch;
use millrace_net::client::{
    admin::Admin,
    mirror::{Append, Leader},
};

use super::progress::{Progress, Table};
use crate::{
    failure::Outcome,
    mirror::{
        budget::{Budget, lock},
        sides::Sides,
        warnings::Retries,
    },
};

#[derive(Debug)]
pub(crate) struct Context {
    pub sides: Sides,
    /// The source's cluster ID when the copier started.
    pub source_id: String,
    pub budget: Budget,
    pub retries: Retries,
    table: Mutex<Arc<Table>>,
    /// Held while checkpoints are stored, so that older ones cannot overtake newer ones.
    saving: Mutex<()>,
    wants_metadata: AtomicBool,
    has_ended: AtomicBool,
}

impl Context {
    pub(crate) fn new(sides: Sides, source_id: String, budget: Budget) -> Self {
        let (retries, table, saving, wants_metadata, has_ended) = Default::default();
        Self { sides, source_id, budget, retries, table, saving, wants_metadata, has_ended }
    }

    pub(crate) fn table(&self) -> Arc<Table> {
        lock(&self.table).clone()
    }

    pub(crate) fn set_table(&self, table: Table) {
        *lock(&self.table) = Arc::new(table);
    }

    /// Stores the checkpoints that have changed.
    pub(crate) fn save(&self, target: &mut Admin) -> Outcome {
        let _saving = lock(&self.saving);
        self.table().save(target)
    }

    /// Asks for an early metadata refresh.
    pub(crate) fn request_metadata(&self) {
        self.wants_metadata.store(true, Relaxed);
    }

    pub(crate) fn take_metadata_request(&self) -> bool {
        self.wants_metadata.swap(false, Relaxed)
    }

    /// Tells all threads to end.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Relaxed);
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Relaxed)
    }
}

/// How one partition is copied.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub source: Leader,
    pub target: Leader,
    pub first_epoch: LeaderEpoch,
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_ms: Option<i64>,
    pub progress: Arc<Progress>,
}

impl Route {
    /// An append without records.
    pub(crate) fn append(&self) -> Append {
        Append::new(&self.target, self.first_epoch)
    }

    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.source.topic, self.source.partition)
    }
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        (&self.source, &self.target, self.tombstone_ms)
            == (&other.source, &other.target, other.tombstone_ms)
            && Arc::ptr_eq(&self.progress, &other.progress)
    }
}
