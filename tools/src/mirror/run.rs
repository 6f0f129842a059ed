//! `millrace mirror run`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use clap::Args;
use millrace_net::client::admin::{Admin, End, MirrorState};

use super::{
    checkpoints::{Checkpoint, Key},
    copier::{Copier, Options},
    cut_over::fence,
    dialog::{none_of, wait},
    inventory::Inventory,
    late_records,
    machine::shown,
    selection::{NO_TOPIC, Selection, TopicFlags},
    sides::{SideFlags, Sides},
    sync::{Scope, Syncer},
    warnings::{Retries, counted, grouped, warn},
};
use crate::{
    failure::{Failure, Outcome},
    groups::now_ms,
    output::Output,
    signal,
};

const TICK: Duration = Duration::from_millis(50);
const SYNC_INTERVAL: Duration = Duration::from_secs(3);
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// How long `--exit-at-end` waits until the target has all selected partitions.
const CREATION_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a mirror that is told to stop tries to store its checkpoints.
const LAST_SAVE: Duration = Duration::from_secs(3);

/// Copy topics continuously, with their offsets, settings, ACLs, quotas and group offsets
#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    sides: SideFlags,
    #[command(flatten)]
    topics: TopicFlags,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    scope: Scope,
    /// Exit once all that the source had at the start is copied; fail if a partition is stopped
    #[arg(long)]
    exit_at_end: bool,
}

impl Run {
    /// Runs until a signal arrives or, with `--exit-at-end`, until all is copied.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.sides.sides()?, self.topics.selection()?);
        let mut reporter = Reporter { started_ms: now_ms(), ..Reporter::default() };
        let mut follower = Follower::start(&sides, selection, self.options, self.scope)?;
        let copier = follower.copier.clone();
        let is_signalled =
            signal::flag().map_err(|it| Failure::line(format!("cannot handle signals: {it}")))?;
        // Requests can take a minute, so they run on a thread that a signal need not wait for.
        let work =
            thread::spawn(
                move || if self.exit_at_end { follower.finish() } else { follower.follow() },
            );
        while !is_signalled.load(Ordering::Relaxed) {
            reporter.report(&copier, &sides);
            if ends_within(&work, REPORT_INTERVAL) {
                reporter.report(&copier, &sides);
                let summary =
                    work.join().map_err(|_| Failure::line("the mirror has crashed"))??;
                let mut output = Output::new();
                return output.line(&summary).and_then(|()| output.flush());
            }
        }
        // Without this checkpoint, the next start only compares more records.
        ends_within(
            &thread::spawn(move || copier.finish(&mut sides.target.quiet_admin()?)),
            LAST_SAVE,
        );
        if self.exit_at_end {
            return Err(Failure::line(
                "interrupted before all was copied; run it again to continue",
            ));
        }
        Ok(())
    }
}

fn ends_within<T>(thread: &JoinHandle<T>, time: Duration) -> bool {
    let deadline = Instant::now() + time;
    while !thread.is_finished() && Instant::now() < deadline {
        thread::sleep(TICK / 5);
    }
    thread.is_finished()
}

/// Prints what has changed.
#[derive(Default)]
struct Reporter {
    started_ms: i64,
    running: Option<usize>,
    stopped: BTreeMap<Key, String>,
    has_caught_up: bool,
}

impl Reporter {
    fn report(&mut self, copier: &Copier, Sides { source, target }: &Sides) {
        let (running, mut stopped) = (copier.running(), copier.stopped());
        let known = std::mem::replace(&mut self.stopped, stopped.clone());
        stopped.retain(|key, reason| known.get(key) != Some(reason));
        grouped(&stopped)
            .iter()
            .for_each(|(name, reason)| warn(&format!("{name} stopped: {reason}")));
        if self.running.replace(running.len()) != Some(running.len()) {
            let topics = BTreeSet::from_iter(running.keys().map(|it| &it.0)).len();
            let (partitions, topics) =
                (counted(running.len(), "partition"), counted(topics, "topic"));
            warn(&format!("copying {partitions} of {topics} from {source} to {target}"));
        }
        let oldest_ms = running.values().map(|it| it.as_ref().map_or(0, |it| it.complete_ms)).min();
        if !self.has_caught_up && self.stopped.is_empty() && oldest_ms >= Some(self.started_ms) {
            self.has_caught_up = true;
            warn("the copy has caught up with the source");
        }
    }
}

/// Does all that a mirror does apart from copying records.
struct Follower {
    copier: Arc<Copier>,
    source: Admin,
    target: Admin,
    /// The target for the syncer. It refuses offsets that arrive after a cut-over.
    sync_target: Admin,
    selection: Selection,
    syncer: Syncer,
    retries: Retries,
    late: BTreeMap<Key, String>,
    /// The topics whose fence is gone.
    lifted: BTreeSet<String>,
}

impl Follower {
    fn start(sides: &Sides, selection: Selection, options: Options, scope: Scope) -> Outcome<Self> {
        let (mut source, target) = (sides.source.quiet_admin()?, sides.target.quiet_admin()?);
        let named = Vec::from_iter(selection.named().iter().map(String::as_str));
        let topics = source.metadata(Some(&named))?.topics;
        // A mirror must restart although one of its topics was deleted.
        if let Some(errors) = topics.values().map(|it| it.failure()).collect::<Option<Vec<_>>>()
            && let Some(error) = errors.first()
        {
            return Err(error.during("source").into());
        }
        let sync_target = sides.target.only_while_copying().quiet_admin()?;
        let copier = Arc::new(Copier::start(sides, selection.clone(), (options, &scope))?);
        let syncer = Syncer::new(scope, &sides.source);
        let (retries, late, lifted) = Default::default();
        Ok(Self { copier, source, target, sync_target, selection, syncer, retries, late, lifted })
    }

    fn follow(&mut self) -> ! {
        loop {
            self.sync_or_report();
            if let Err(failure) = self.report_late_records() {
                self.retries.report("watch the source", &failure);
            }
            thread::sleep(SYNC_INTERVAL);
        }
    }

    /// Waits until the source's present offsets are copied, and returns a summary.
    fn finish(&mut self) -> Outcome<String> {
        wait(CREATION_TIMEOUT, || Ok(none_of("the target to get", self.uncreated()?)))?;
        let partitions = self.copier.running().into_keys().collect();
        let mut starts = self.source.partition_ends(&partitions, End::Start)?;
        let ends = self.source.partition_ends(&partitions, End::HighWatermark)?;
        let mut synced_at = Instant::now();
        let running = loop {
            let running = self.copier.running();
            starts.retain(|key, start| *start > 0 && running.contains_key(key));
            if running.iter().all(|(key, it)| it.as_ref().map(|it| &it.offset) >= ends.get(key)) {
                let ours =
                    self.target.partition_ends(&starts.keys().cloned().collect(), End::Start)?;
                if starts.iter().all(|(key, start)| ours.get(key) >= Some(start)) {
                    break running;
                }
            }
            if synced_at.elapsed() >= SYNC_INTERVAL {
                self.sync_or_report();
                synced_at = Instant::now();
            }
            thread::sleep(TICK);
        };
        self.copier.finish(&mut self.target)?;
        self.sync(&running)?;
        self.report_late_records()?;
        self.check_selection()?;
        match self.copier.stopped().len() + self.late.len() {
            0 if self.syncer.misses_groups() => {
                Err(Failure::line("the records are copied, but not the offsets of all groups"))
            }
            0 => Ok(format!("Copied {} to the end.", counted(ends.len(), "partition"))),
            count => Err(Failure::line(format!(
                "{} could not be copied to the end",
                counted(count, "partition")
            ))),
        }
    }

    /// The selected partitions that the copier neither copies nor has given up.
    fn uncreated(&mut self) -> Outcome<Vec<String>> {
        let inventory = Inventory::of(&mut self.source, &mut self.target)?;
        let mut topics = inventory.topics(&self.selection);
        topics.retain(|_, it| it.copy().is_none_or(|it| it.mirror.state == MirrorState::Copying));
        let (running, stopped) = (self.copier.running(), self.copier.stopped());
        let keys = topics.keys().flat_map(|name| inventory.keys(name));
        let new = keys.filter(|key| !running.contains_key(key) && !stopped.contains_key(key));
        Ok(new.map(|key| shown(&key)).collect())
    }

    fn sync_or_report(&mut self) {
        if let Err(failure) = self.sync(&self.copier.running()) {
            self.retries.report("copy settings, ACLs, quotas or group offsets", &failure);
        }
    }

    /// Leaves out stopped and unchecked partitions, whose offsets may name other records.
    fn sync(&mut self, running: &BTreeMap<Key, Option<Checkpoint>>) -> Outcome {
        let checked = running.iter().filter(|it| it.1.is_some()).map(|it| it.0.clone());
        Ok(self.syncer.pass(&mut self.source, &mut self.sync_target, &checked.collect())?)
    }

    /// Fails if no topic is selected, or one is sealed and so cannot reach its end.
    fn check_selection(&mut self) -> Outcome {
        let inventory = Inventory::of(&mut self.source, &mut self.target)?;
        let topics = inventory.topics(&self.selection);
        let mut copies = topics.iter().filter_map(|(name, it)| Some((name, it.copy()?)));
        match copies.find(|it| it.1.mirror.state == MirrorState::Sealed) {
            Some((name, _)) => Err(Failure::line(format!(
                "topic {name} is sealed by an unfinished cut-over; repeat or cancel that"
            ))),
            None if topics.is_empty() => Err(Failure::line(NO_TOPIC)),
            None => Ok(()),
        }
    }

    fn report_late_records(&mut self) -> Outcome {
        let mut inventory = Inventory::of_target(&mut self.target)?;
        if inventory.mirrors().topics.values().all(|it| it.mirror.ends.is_empty()) {
            return Ok(());
        }
        inventory.add_source(&mut self.source)?;
        let mut late = late_records::find(&mut self.source, &inventory, &self.selection)?;
        let known = std::mem::replace(&mut self.late, late.clone());
        late.retain(|key, text| known.get(key) != Some(text));
        grouped(&late).iter().for_each(|(name, text)| warn(&format!("{name}: {text}")));
        let admins = (&mut self.source, &mut self.target);
        // A user who may not read the fence can still copy.
        if let Ok(lifted) = fence::lifted(admins, &inventory, &self.selection) {
            let new = lifted.difference(&self.lifted);
            new.for_each(|name| warn(&format!("{name}: {}", fence::LIFTED)));
            self.lifted = lifted;
        }
        Ok(())
    }
}
