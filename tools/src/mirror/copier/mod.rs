//! Copies the selected topics on background threads.
//!
//! The `router` follows metadata and gives partitions to `lane`s. In a lane, a `partition` passes
//! the `prefix_check` and then moves its `cursor`. Another thread stores the `progress`.

mod context;
mod creation;
mod cursor;
mod lane;
mod partition;
mod prefix_check;
mod progress;
mod router;
mod standby;

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use context::Context;
use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::Admin;
use router::Router;

use super::{
    budget::Budget,
    checkpoints::{Checkpoint, Key},
    inventory::require_support,
    selection::Selection,
    sides::Sides,
    sync::{Scope, cluster_id},
};
use crate::{
    failure::{Failure, Outcome},
    quantity,
};

/// How often checkpoints are stored. A restart compares what was copied since.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
const SAVE_INTERVAL_PER_PARTITION: Duration = Duration::from_micros(500);
const URGENT_SAVE_INTERVAL: Duration = Duration::from_millis(100);

/// How to copy.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Options {
    /// Most bytes per second to read from the source, such as 50MB [default: no limit]
    #[arg(long, value_name = "BYTES", value_parser = rate)]
    rate: Option<NonZeroUsize>,
    /// Replicas of each topic that is created [default: as on the source, up to the number of
    /// brokers, and at least the target's default.replication.factor]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Check stopped partitions again, and continue those that pass
    #[arg(long)]
    retry_stopped: bool,
}

impl Options {
    pub(crate) fn replication_factor(&self) -> Option<i16> {
        self.replication_factor
    }
}

fn rate(text: &str) -> Result<NonZeroUsize, String> {
    let bytes = quantity::bytes(text.trim_end_matches("/s"))?;
    NonZeroUsize::new(bytes).ok_or_else(|| "expected more than 0 bytes per second".to_owned())
}

/// The handle of the threads. Dropping it ends them, without waiting.
#[derive(Debug)]
pub(crate) struct Copier(Arc<Context>);

impl Copier {
    /// Creates the missing topics and partitions, and starts to copy.
    pub(crate) fn start(
        sides: &Sides,
        selection: Selection,
        (options, scope): (Options, &Scope),
    ) -> Outcome<Self> {
        let (source, target) =
            (sides.source.with_short_timeouts(), sides.target.with_short_timeouts());
        let (mut admins, saver) =
            ((source.quiet_admin()?, target.quiet_admin()?), target.quiet_admin()?);
        require_support(&mut admins.1)?;
        let context =
            Context::new(sides.clone(), cluster_id(&mut admins.0)?, Budget::new(options.rate));
        let context = Arc::new(context);
        let copier = Self(context.clone());
        let mut router = Router::new(
            context.clone(),
            admins,
            selection,
            options.replication_factor,
            scope.has_acls(),
        );
        router.pass(options.retry_stopped)?;
        let named = |name: &str| thread::Builder::new().name(name.to_owned());
        named("mirror-router")
            .spawn(move || router.run())
            .and_then(|_| named("mirror-saver").spawn(move || keep_saving(&context, saver)))
            .map_err(|error| Failure::line(format!("cannot start a thread: {error}")))?;
        Ok(copier)
    }

    /// The partitions that need the operator, with the reasons. Earlier processes' stops count.
    pub(crate) fn stopped(&self) -> BTreeMap<Key, String> {
        self.0.table().problems()
    }

    /// The partitions that are not stopped. Those that match the source's log have a checkpoint.
    pub(crate) fn running(&self) -> BTreeMap<Key, Option<Checkpoint>> {
        let table = self.0.table();
        let running = table
            .partitions()
            .iter()
            .filter(|(key, it)| !table.is_blocked(key) && it.problem().is_none());
        running
            .map(|(key, it)| (key.clone(), it.checkpoint().filter(|_| it.is_checked())))
            .collect_map()
    }

    /// Whether each partition that is not stopped was found to be a prefix of the source's log.
    pub(crate) fn is_checked(&self) -> bool {
        self.running().values().all(Option::is_some)
    }

    /// Stops copying, and stores the checkpoints.
    pub(crate) fn finish(&self, target: &mut Admin) -> Outcome {
        self.0.end();
        self.0.save(target)
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        self.0.end();
    }
}

fn keep_saving(context: &Context, mut target: Admin) {
    let (mut saved_at, mut has_failed) = (Instant::now(), false);
    while !context.has_ended() {
        let table = context.table();
        let count = u32::try_from(table.partitions().len()).unwrap_or(u32::MAX);
        let is_due = saved_at.elapsed() >= SAVE_INTERVAL + SAVE_INTERVAL_PER_PARTITION * count;
        if is_due || !has_failed && table.is_save_urgent() {
            let result = context.save(&mut target);
            // The coordinator may not know a new topic yet.
            if let (Err(failure), true) = (&result, has_failed) {
                context.retries.report("store checkpoints on the target", failure);
            }
            (saved_at, has_failed) = (Instant::now(), result.is_err());
        }
        thread::sleep(URGENT_SAVE_INTERVAL);
    }
}
