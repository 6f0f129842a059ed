//! Carries out a fault, and waits until the cluster has recovered from it.

use std::time::Duration;

use super::{Event, SETTLE, health::Health};
use crate::{
    result::FaultKind,
    run::{clock::timer::Timer, job::Job},
    scenario::{Fault, NodeChoice},
    target::Nodes,
};

/// How long a node may take to shut down, or to start and catch up, for every 200 partitions.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// The time between two checks meanwhile, for every 200 partitions. A check describes them all.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of a step, or why the schedule cannot go on.
type Step<T = ()> = Result<T, String>;

/// Injects the faults of one load.
pub(crate) struct Injector<'i> {
    nodes: &'i dyn Nodes,
    health: Health<'i>,
    timer: Timer<'i>,
    /// The timeout and the interval of each wait.
    waits: (Duration, Duration),
}

impl<'i> Injector<'i> {
    /// An injector for the faults of `job`.
    pub(crate) fn new(nodes: &'i dyn Nodes, job: &'i Job, timer: Timer<'i>) -> Self {
        let scale = (job.partitions() as f64 / 200.0).clamp(1.0, 5.0);
        let waits = (WAIT_LIMIT.mul_f64(scale), POLL_INTERVAL.mul_f64(scale));
        Self { nodes, health: Health::new(nodes, job), timer, waits }
    }

    /// Injects `fault` now, and adds to `events` one for each node. Leaves no node paused.
    pub(crate) fn run(
        &self,
        fault: &Fault,
        kind: FaultKind,
        node: NodeChoice,
        events: &mut Vec<Event>,
    ) -> Step {
        let choices = match node {
            NodeChoice::Each => (1..=self.nodes.count()).map(NodeChoice::Number).collect(),
            choice => vec![choice],
        };
        choices.into_iter().try_for_each(|choice| self.inject(fault, kind, choice, events))
    }

    fn inject(
        &self,
        fault: &Fault,
        kind: FaultKind,
        choice: NodeChoice,
        events: &mut Vec<Event>,
    ) -> Step {
        let settled = events.last().and_then(|it| it.recovered).map(|at| at + SETTLE);
        self.timer.sleep_until(settled.unwrap_or_default())?;
        let leaders = self.wait_for("a leader of each partition", || {
            self.check_running()?;
            Ok(self.health.leaders())
        })?;
        let node = match choice {
            NodeChoice::Number(number) => Some(number - 1).filter(|it| *it < self.nodes.count()),
            NodeChoice::Leader => leaders.partitions.first().copied(),
            NodeChoice::Controller => leaders.controller,
            NodeChoice::Each => None,
        };
        let node = node.ok_or("the cluster reports no such node")?;
        let (number, began) = (node + 1, self.timer.now());
        let signalled = self.nodes.disrupt(node, kind);
        signalled.map_err(|error| format!("cannot signal node {number}: {error}"))?;
        events.push(Event {
            fault: *fault,
            kind,
            node,
            was_controller: leaders.controller.map(|it| it == node),
            partitions_led: leaders.partitions.iter().filter(|it| **it == node).count(),
            began,
            ended: None,
            handed_back: None,
            recovered: None,
        });
        let event = events.last_mut().expect("it was just added");
        self.end(event)?;
        event.ended = Some(self.timer.now());
        self.recover(event)
    }

    /// Waits until the node is in sync, and hands its partitions back to it.
    fn recover(&self, event: &mut Event) -> Step {
        let number = event.node + 1;
        self.wait_for(&format!("node {number} to be in sync and lead its partitions"), || {
            self.check_running()?;
            let is_balanced = self.health.is_balanced();
            if is_balanced == Some(false) {
                event.handed_back.get_or_insert(self.timer.now());
                self.health.hand_back();
            }
            Ok((is_balanced == Some(true)).then_some(()))
        })?;
        event.recovered = Some(self.timer.now());
        Ok(())
    }

    /// Resumes or restarts the node when its time is up.
    fn end(&self, event: &Event) -> Step {
        let (node, number) = (event.node, event.node + 1);
        let until = event.began + event.fault.length;
        if event.kind == FaultKind::Pause {
            let slept = self.timer.sleep_until(until);
            let resumed = self.nodes.resume(node);
            return slept.and(resumed.map_err(|it| format!("cannot resume node {number}: {it}")));
        }
        let has_exited = || Ok(self.nodes.has_exited(node).then_some(()));
        self.wait_for(&format!("node {number} to exit"), has_exited)?;
        self.timer.sleep_until(until)?;
        self.nodes.restart(node).map_err(|error| format!("cannot restart node {number}: {error}"))
    }

    /// Fails if a node has exited by itself.
    fn check_running(&self) -> Step {
        let exited = (0..self.nodes.count()).find(|node| self.nodes.has_exited(*node));
        exited.map_or(Ok(()), |node| {
            Err(format!("node {} exited by itself: {}", node + 1, self.nodes.last_message(node)))
        })
    }

    fn wait_for<T>(&self, what: &str, check: impl FnMut() -> Step<Option<T>>) -> Step<T> {
        self.timer.wait_for(what, self.waits, check)
    }
}
