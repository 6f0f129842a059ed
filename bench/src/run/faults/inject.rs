//! Carries out a scenario's faults, on a thread beside the load.

use std::{
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::Duration,
};

use super::{Event, FaultLog, SETTLE, health::Health};
use crate::{
    result::FaultKind,
    run::job::{Clock, Job},
    scenario::{Fault, NodeChoice},
    target::Nodes,
};

/// How long a node may take to shut down, or to start and catch up.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// The time between two checks meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of a step, or why the schedule cannot go on.
type Step<T = ()> = Result<T, String>;

/// Injects the faults of one load.
pub struct Injector<'i> {
    nodes: &'i dyn Nodes,
    health: Health<'i>,
    faults: &'i [Fault],
    clock: Clock,
    /// Disconnects when the load is given up.
    cancelled: Receiver<()>,
}

impl<'i> Injector<'i> {
    /// An injector for the faults of `job`. Dropping the sender of `cancelled` stops it.
    pub fn new(nodes: &'i dyn Nodes, job: &'i Job, clock: Clock, cancelled: Receiver<()>) -> Self {
        let (health, faults) = (Health::new(nodes, job), &job.scenario.faults);
        Self { nodes, health, faults, clock, cancelled }
    }

    /// Runs the whole schedule, even if the load ends earlier. Leaves no node paused.
    pub fn run(self) -> FaultLog {
        let mut events = Vec::new();
        let outcome = self.faults.iter().try_for_each(|fault| {
            let choices = match fault.node {
                NodeChoice::Each => (1..=self.nodes.count()).map(NodeChoice::Number).collect(),
                choice => vec![choice],
            };
            let mut choices = choices.into_iter();
            let outcome = choices.try_for_each(|choice| self.inject(fault, choice, &mut events));
            outcome.map_err(|cause| format!("the fault \"{fault}\" failed: {cause}"))
        });
        FaultLog { events, failure: outcome.err() }
    }

    fn inject(&self, fault: &Fault, choice: NodeChoice, events: &mut Vec<Event>) -> Step {
        let settled = events.last().and_then(|it| it.recovered).map(|at| at + SETTLE);
        self.sleep_until(fault.at.max(settled.unwrap_or_default()))?;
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
        let (number, began) = (node + 1, self.clock.now());
        let signalled = self.nodes.disrupt(node, fault.kind);
        signalled.map_err(|error| format!("cannot signal node {number}: {error}"))?;
        events.push(Event {
            fault: *fault,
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
        event.ended = Some(self.clock.now());
        self.recover(event)
    }

    /// Waits until the node is in sync, and hands its partitions back to it.
    fn recover(&self, event: &mut Event) -> Step {
        let number = event.node + 1;
        self.wait_for(&format!("node {number} to be in sync and lead its partitions"), || {
            self.check_running()?;
            let is_balanced = self.health.is_balanced();
            if is_balanced == Some(false) {
                event.handed_back.get_or_insert(self.clock.now());
                self.health.hand_back();
            }
            Ok((is_balanced == Some(true)).then_some(()))
        })?;
        event.recovered = Some(self.clock.now());
        Ok(())
    }

    /// Resumes or restarts the node when its time is up.
    fn end(&self, event: &Event) -> Step {
        let (node, number) = (event.node, event.node + 1);
        let until = event.began + event.fault.length;
        if event.fault.kind == FaultKind::Pause {
            let slept = self.sleep_until(until);
            let resumed = self.nodes.resume(node);
            return slept.and(resumed.map_err(|it| format!("cannot resume node {number}: {it}")));
        }
        let has_exited = || Ok(self.nodes.has_exited(node).then_some(()));
        self.wait_for(&format!("node {number} to exit"), has_exited)?;
        self.sleep_until(until)?;
        self.nodes.restart(node).map_err(|error| format!("cannot restart node {number}: {error}"))
    }

    /// Fails if a node has exited by itself.
    fn check_running(&self) -> Step {
        let exited = (0..self.nodes.count()).find(|node| self.nodes.has_exited(*node));
        exited.map_or(Ok(()), |node| {
            Err(format!("node {} exited by itself: {}", node + 1, self.nodes.last_message(node)))
        })
    }

    fn wait_for<T>(&self, what: &str, mut check: impl FnMut() -> Step<Option<T>>) -> Step<T> {
        let deadline = self.clock.now() + WAIT_LIMIT;
        while self.clock.now() < deadline {
            if let Some(found) = check()? {
                return Ok(found);
            }
            self.sleep_until(self.clock.now() + POLL_INTERVAL)?;
        }
        Err(format!("timed out after {} s waiting for {what}", WAIT_LIMIT.as_secs()))
    }

    fn sleep_until(&self, then: Duration) -> Step {
        match self.cancelled.recv_timeout(self.clock.until(then)) {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            _ => Err("the load was cancelled".to_owned()),
        }
    }
}
