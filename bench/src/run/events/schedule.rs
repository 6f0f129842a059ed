//! Starts each event at its time.
//!
//! Events whose scheduled times overlap run together, as a group. A group waits for the one before
//! it and for some calm, so a slow event delays the next ones instead of adding to their latency.

use std::{
    ops::Range,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use millrace_client::{error::Result, security::ClientSecurity};

use super::{
    Occurrence, Step, Stop, Work,
    data::{self, Stored},
    deployment::{self, Orders},
    maintenance, roll,
    task::Task,
    topic_name, traffic,
};
use crate::{
    hosts::interrupted,
    result::{Activity, FaultKind},
    run::{
        clients::client_set::ClientSet,
        clock::{Clock, timer::Timer},
        faults::{FaultLog, Injector},
        job::Job,
    },
    scenario::{Action, Fault, NodeChoice},
    target::{Target, lower_priority},
};

/// The calm time before a delayed group, unless the schedule itself leaves less.
const CALM_MIN: Duration = Duration::from_secs(5);

/// The time between two checks for a signal during the preparation.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The events of one load, ready to run.
pub(crate) struct Schedule<'s> {
    job: &'s Job,
    target: &'s Target,
    security: ClientSecurity,
    /// For each entry its data, or why it cannot run.
    prepared: Vec<Step<Vec<Stored>>>,
    orders: Orders,
}

/// The indexes of each group of `entries`, with its scheduled end.
pub(super) fn groups(entries: &[Fault]) -> Vec<(Range<usize>, Duration)> {
    let mut groups: Vec<(Range<usize>, Duration)> = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        match groups.last_mut() {
            Some((group, end)) if entry.at < *end || entry.at == entries[index - 1].at => {
                (group.end, *end) = (index + 1, entry.end().max(*end));
            }
            _ => groups.push((index..index + 1, entry.end())),
        }
    }
    groups
}

impl<'s> Schedule<'s> {
    /// Creates the topics and the old data of the events, for as long as `told` returns true.
    pub(crate) fn prepare(
        job: &'s Job,
        target: &'s Target,
        told: &mut dyn FnMut(Duration, u64) -> bool,
    ) -> Result<Self> {
        if !job.scenario.has_activities() {
            target.nodes()?;
        }
        let security = job.scenario.producer_security().build()?;
        let mut schedule =
            Self { job, target, security, prepared: Vec::new(), orders: Orders::default() };
        let is_cancelled = AtomicBool::new(false);
        let timer = Timer::new(Clock::new(Instant::now()), &is_cancelled);
        thread::scope(|scope| {
            let preparation = scope.spawn(|| schedule.prepare_each(timer));
            while !preparation.is_finished() {
                is_cancelled.fetch_or(!told(Duration::ZERO, 0), Relaxed);
                thread::sleep(POLL_INTERVAL);
            }
        });
        timer.go_on().map(|()| schedule).map_err(|_| interrupted())
    }

    fn prepare_each(&mut self, timer: Timer<'_>) {
        let mut reserved = 0;
        for (index, entry) in self.job.scenario.faults.iter().enumerate() {
            let prepared =
                self.task(index, timer).map_or(Ok(Vec::new()), |it| data::prepare(&it, reserved));
            reserved +=
                prepared.as_ref().map_or(0, |it| entry.bytes().saturating_sub(data::bytes(it)));
            self.prepared.push(prepared);
        }
    }

    /// `None` for a fault of a node.
    fn task<'t>(&'t self, index: usize, timer: Timer<'t>) -> Option<Task<'t>> {
        let Self { job, target, security, .. } = self;
        let entry = &job.scenario.faults[index];
        let (activity, size) = entry.activity()?;
        let topic = topic_name(&job.topics[0].name, index, entry).into();
        Some(Task {
            job,
            target,
            security,
            timer,
            activity,
            index,
            size,
            length: entry.length,
            topic,
        })
    }

    /// Runs the whole schedule. Faults are injected even if the load has ended.
    pub(crate) fn run(&self, timer: Timer<'_>) -> (FaultLog, Vec<Occurrence>) {
        let entries = &self.job.scenario.faults;
        let (mut log, mut all, mut previous_end) =
            (FaultLog::default(), Vec::new(), Duration::ZERO);
        let calm = if self.job.scenario.has_activities() { CALM_MIN } else { Duration::ZERO };
        for (group, end) in groups(entries) {
            let at = entries[group.start].at;
            let delay =
                (timer.now() + calm.min(at.saturating_sub(previous_end))).saturating_sub(at);
            previous_end = end;
            thread::scope(|scope| {
                let tasks = group.clone().filter_map(|index| self.task(index, timer));
                let threads =
                    tasks.map(|it| scope.spawn(move || (it.index, self.activity(&it, delay))));
                let threads = Vec::from_iter(threads);
                // A restarted node inherits the priority of this thread, which is not lowered.
                for (index, entry) in group.map(|it| (it, entries[it])) {
                    let Action::Node(kind, node) = entry.action else { continue };
                    let before = log.events.len();
                    let outcome = self.fault((&entry, kind, node), (timer, delay), &mut log);
                    let began = log.events.get(before).map(|it| it.began);
                    all.push((index, occurrence(entry, began, timer, outcome)));
                }
                all.extend(threads.into_iter().map(|it| it.join().expect("events do not panic")));
            });
        }
        all.sort_by_key(|it| it.0);
        (log, all.into_iter().map(|it| it.1).collect())
    }

    /// Does what the running events ask of the load's own clients.
    pub(crate) fn tend(&self, client_sets: &mut [Box<dyn ClientSet>]) {
        self.orders.carry_out(self.job, client_sets);
    }

    /// Fails if the load is over by `then`.
    fn check_in_time(&self, then: Duration) -> Step {
        let end = self.job.scenario.end();
        if then < end {
            return Ok(());
        }
        Err(format!("the load ended first, at {} s; raise --duration", end.as_secs()).into())
    }

    fn activity(&self, task: &Task<'_>, delay: Duration) -> Occurrence {
        let (entry, mut began) = (self.job.scenario.faults[task.index], None);
        let outcome = self.prepared[task.index].clone().and_then(|stored| {
            self.check_in_time(entry.at + delay)?;
            lower_priority();
            task.timer.sleep_until(entry.at + delay)?;
            began = Some(task.timer.now());
            let work = perform(task, &stored, &self.orders)?;
            self.check_in_time(task.timer.now())?;
            Ok(work)
        });
        occurrence(entry, began, task.timer, outcome)
    }

    fn fault(
        &self,
        (entry, kind, node): (&Fault, FaultKind, NodeChoice),
        (timer, delay): (Timer<'_>, Duration),
        log: &mut FaultLog,
    ) -> Step<Work> {
        let not_started = |_| Stop::Skipped("the benchmark did not start these nodes".to_owned());
        let nodes = self.target.nodes().map_err(not_started)?;
        if let NodeChoice::Number(number) = node
            && number > nodes.count()
            && self.job.scenario.has_activities()
        {
            return Err(Stop::Skipped(format!("the target has no node {number}")));
        }
        if log.failure.is_some() {
            return Err(Stop::Failed("an earlier fault has failed".to_owned()));
        }
        timer.sleep_until(entry.at + delay)?;
        let before = log.events.len();
        Injector::new(nodes, self.job, timer)
            .run(entry, kind, node, &mut log.events)
            .inspect_err(|it| log.failure = Some(format!("the fault \"{entry}\" failed: {it}")))?;
        self.check_in_time(log.events.last().and_then(|it| it.ended).unwrap_or_default())?;
        let text = match &log.events[before..] {
            [one] => format!("node {}, which led {} partitions", one.node + 1, one.partitions_led),
            all => format!("restarted {} nodes", all.len()),
        };
        Ok(Work::new((log.events.len() - before) as u64, text))
    }
}

fn perform(task: &Task<'_>, stored: &[Stored], orders: &Orders) -> Step<Work> {
    match task.activity {
        Activity::BulkLoad => traffic::bulk_load(task, stored),
        Activity::Replay => traffic::replay(task, stored),
        Activity::Monitoring => traffic::monitoring(task),
        Activity::Reconnect => traffic::reconnect(task),
        Activity::SegmentRoll => roll::roll(task),
        Activity::Retention => maintenance::retention(task, stored),
        Activity::Compaction => maintenance::compaction(task, stored),
        Activity::TopicChurn => maintenance::topic_churn(task),
        Activity::Reassignment => maintenance::reassignment(task, stored),
        Activity::Deployment => deployment::deploy(task, orders),
    }
}

/// An event that has just ended.
fn occurrence(
    entry: Fault,
    began: Option<Duration>,
    timer: Timer<'_>,
    outcome: Step<Work>,
) -> Occurrence {
    let (began, outcome) = match outcome {
        Err(Stop::Skipped(_)) => (None, outcome),
        Err(_) if timer.go_on().is_err() => (began, Err(Stop::Interrupted)),
        _ => (began, outcome),
    };
    Occurrence { entry, span: began.map(|it| it..timer.now()), outcome }
}
