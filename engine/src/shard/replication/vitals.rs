//! What a shard and the control thread tell each other about the node's health.
//!
//! They share atomics instead of exchanging messages, because a stuck shard sends none.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use crate::{io::meter::Meter, types::ShardId};

/// The signs of progress of one shard, for [`crate::cluster::Node::watch`]. Clones share them.
#[derive(Clone, Debug)]
pub struct Vitals(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    shard: ShardId,
    disks: Vec<(PathBuf, Arc<Meter>)>,
    ticks: AtomicU64,
    /// The shard leads nothing while its metadata is older than this version.
    leads_from: AtomicU64,
    is_full: AtomicBool,
}

impl Vitals {
    pub(crate) fn new(shard: ShardId, disks: Vec<(PathBuf, Arc<Meter>)>) -> Self {
        let (ticks, leads_from, is_full) = Default::default();
        Self(Arc::new(Inner { shard, disks, ticks, leads_from, is_full }))
    }

    pub(crate) fn shard(&self) -> ShardId {
        self.0.shard
    }

    /// Shows that the shard runs.
    pub(crate) fn tick(&self) {
        self.0.ticks.fetch_add(1, Relaxed);
    }

    pub(crate) fn ticks(&self) -> u64 {
        self.0.ticks.load(Relaxed)
    }

    /// Each log directory, with its [`Meter::waiting_mark`].
    pub(crate) fn disks(&self) -> impl Iterator<Item = (&Path, Option<u64>)> {
        self.0.disks.iter().map(|(path, meter)| (path.as_path(), meter.waiting_mark()))
    }

    /// Passes on the control thread's verdict.
    pub(crate) fn set(&self, leads_from: u64, is_full: bool) {
        self.0.leads_from.store(leads_from, Relaxed);
        self.0.is_full.store(is_full, Relaxed);
    }

    /// Whether the shard may lead by the metadata of this version.
    pub(crate) fn may_lead(&self, version: u64) -> bool {
        version >= self.0.leads_from.load(Relaxed)
    }

    /// Whether one of the node's log directories has no space left for records.
    pub(crate) fn is_full(&self) -> bool {
        self.0.is_full.load(Relaxed)
    }
}
