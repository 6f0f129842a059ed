//! Loads that a worker leads inside the hosts' network. This file has the runner's side.
//!
//! The runner keeps the plan, the files and the terminal. The leader creates the topics, compares
//! the clocks, carries out the events and faults, and returns each measurement.

mod service;

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_client::{
    error::{ClientError, Result},
    murmur2::murmur2,
};
use serde::de::{DeserializeOwned, IgnoredAny};

use self::service::{Order, Outcome, Step};
use super::{
    clients::client_set::Checkpoint,
    job::Extras,
    measure::{delete_topics, watch::Told, with_leftover},
    measurement::Measurement,
    remote::{
        CHECKPOINT_INTERVAL, copy_driver,
        request::{Request, without_credentials},
    },
};
use crate::{
    arrivals::Pattern,
    cleanup::new_prefix,
    hosts::{Host, Hosts, Message, interrupted},
    result::WorkerClock,
    scenario::Scenario,
    target::Target,
};

pub(super) use service::{LeadRequest, LeaderService};

/// The worker that leads, as the runner sees it.
pub(super) struct Leader {
    /// The hosts with clients. The first is the leader.
    workers: Vec<Arc<Host>>,
    /// The address that the workers use in place of the target's.
    servers: Option<String>,
    clocks: Vec<WorkerClock>,
    /// The host that the leader has lost.
    loss: Option<String>,
}

impl Leader {
    pub(crate) fn of(hosts: &Hosts) -> Option<Self> {
        let (workers, servers) = (hosts.workers().to_vec(), hosts.worker_servers());
        hosts.leader().map(|_| Self { workers, servers, clocks: Vec::new(), loss: None })
    }

    pub(crate) fn name(&self) -> &str {
        self.workers[0].name()
    }

    /// The address at which the leader reaches the brokers behind `servers`.
    pub(crate) fn servers(&self, servers: &str) -> String {
        self.servers.as_deref().unwrap_or(servers).to_owned()
    }

    pub(crate) fn loss(&self) -> Option<String> {
        self.loss.clone()
    }

    /// Each worker's clock against the leader's, with its largest error so far.
    pub(crate) fn clocks(&self) -> Vec<WorkerClock> {
        self.clocks.clone()
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, request: LeadRequest) -> Result<T> {
        self.workers[0].call(&Message::<(), (), _>::Lead(request), &|| true)
    }

    /// As [`super::measure::measure`]. If the leader is lost, the workers' last checkpoints
    /// stand in for the result.
    pub(crate) fn measure(
        &mut self,
        (scenario, samples): (&Scenario, &[Vec<u8>]),
        (target, may_be_small): (&Target, bool),
        extras: Extras,
        told: Told<'_>,
    ) -> Result<Measurement> {
        self.workers.iter().try_for_each(|host| copy_driver(scenario, host))?;
        let prefix = new_prefix();
        self.call::<()>(LeadRequest::Start(Box::new(Order {
            scenario: self.with_copied_trace(without_credentials(scenario))?,
            samples: samples.to_vec(),
            extras,
            target: target.describe(self.servers(&target.servers)),
            may_be_small,
            prefix: prefix.clone(),
            workers: self.workers.len(),
        })))?;
        let mut checkpoints = Vec::from_iter(self.workers.iter().map(|_| Checkpoint::default()));
        let (mut progress, mut checkpoint_at) = ((Duration::ZERO, 0), Instant::now());
        loop {
            let go_on = told(progress.0, progress.1);
            match self.call(LeadRequest::Poll { go_on }) {
                Ok(Step::Running(at, rate)) => progress = (at, rate),
                Ok(Step::Done(outcome)) => return self.conclude(*outcome),
                Err(error) => {
                    let is_left = self.delete_topics(scenario, target, &prefix).is_err();
                    let named = |it| if is_left { with_leftover(it, &prefix) } else { it };
                    let loss = self.workers[0].loss().map(ClientError::invalid);
                    let loss = loss.map(|it| named(it).to_string());
                    let partial = loss.and_then(|it| Measurement::lost(checkpoints, it, scenario));
                    return partial.ok_or_else(|| named(error));
                }
            }
            if progress.0 > scenario.warmup() && Instant::now() >= checkpoint_at {
                self.update(&mut checkpoints);
                checkpoint_at = Instant::now() + CHECKPOINT_INTERVAL;
            }
        }
    }

    /// Deletes the topics of a lost leader from another worker, or else from this machine.
    fn delete_topics(&self, scenario: &Scenario, target: &Target, prefix: &str) -> Result<()> {
        if target.nodes().is_ok() {
            return Ok(());
        }
        // A producer that is still running would create its topic again.
        Request::Stop.send_to_all::<IgnoredAny>(&self.workers[1..]);
        Request::Finish.send_to_all::<IgnoredAny>(&self.workers[1..]);
        let (load, servers) = (without_credentials(scenario), self.servers(&target.servers));
        let delete = |host: &Arc<Host>| {
            let request =
                LeadRequest::DeleteTopics(Box::new(load.clone()), servers.clone(), prefix.into());
            host.call::<()>(&Message::<(), (), _>::Lead(request), &|| true)
        };
        match self.workers[1..].iter().find(|it| it.loss().is_none()).map(delete) {
            Some(Ok(())) => Ok(()),
            _ => delete_topics(scenario, &target.servers, prefix),
        }
    }

    fn update(&self, checkpoints: &mut [Checkpoint]) {
        let all = Request::Checkpoint.send_to_all::<Checkpoint>(&self.workers);
        for (known, new) in checkpoints.iter_mut().zip(all) {
            new.into_iter().filter(|it| !it.is_empty()).for_each(|it| *known = it);
        }
    }

    fn with_copied_trace(&self, mut scenario: Scenario) -> Result<Scenario> {
        if scenario.arrivals == Pattern::Trace {
            let copy = format!("trace-{:08x}", murmur2(scenario.trace.as_bytes()));
            self.workers[0].copy(Path::new(&scenario.trace), Path::new(&copy), &|| true)?;
            scenario.trace = copy;
        }
        Ok(scenario)
    }

    fn conclude(&mut self, Outcome { load, mut clocks, loss }: Outcome) -> Result<Measurement> {
        for (new, earlier) in clocks.iter_mut().zip(&self.clocks) {
            new.error_us = new.error_us.max(earlier.error_us);
        }
        (self.clocks, self.loss) = (clocks, loss);
        load.map_err(|cause| cause.map_or_else(interrupted, ClientError::invalid))
    }
}
