//! The side of the worker that leads. A thread runs each load, and the runner polls for its end.

use std::{
    os::unix::process::CommandExt,
    process::Command,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    accounting::host,
    cleanup::Cleaner,
    hosts::{Host, interrupted, link::Invitation},
    result::WorkerClock,
    run::{
        clients::client_set::ClientSet,
        job::Extras,
        measure::{
            self,
            cluster::{self, ClusterCheck},
        },
        measurement::Measurement,
        remote::{
            Remote,
            request::{Credentials, with_credentials},
        },
    },
    scenario::Scenario,
    target::{Target, TargetPlace},
};

/// The longest wait of a poll for the end of a load.
const POLL_WAIT: Duration = Duration::from_millis(200);

/// How long a leader without a runner may take to delete the topics of its load.
const CLEAN_UP_LIMIT: Duration = Duration::from_secs(20);

/// What a runner asks of the leader.
#[derive(Serialize, Deserialize)]
pub(in crate::run) enum LeadRequest {
    /// The response has the facts of its host.
    Facts,
    /// The response is that of [`ClusterCheck::run`].
    Check(ClusterCheck),
    /// The response is that of [`cluster::accepts_replicas`].
    AcceptsReplicas(Box<Scenario>, String, i16),
    Start(Box<Order>),
    /// Asks another worker to delete the topics of a lost leader, by the cluster and their prefix.
    DeleteTopics(Box<Scenario>, String, String),
    /// The response is a [`Step`].
    Poll {
        go_on: bool,
    },
}

/// One load to lead.
#[derive(Serialize, Deserialize)]
pub(in crate::run) struct Order {
    pub(crate) scenario: Scenario,
    pub(crate) samples: Vec<Vec<u8>>,
    pub(crate) extras: Extras,
    pub(crate) target: TargetPlace,
    pub(crate) may_be_small: bool,
    /// How the names of its temporary topics start.
    pub(crate) prefix: String,
    /// How many of the linked hosts run clients. They come last.
    pub(crate) workers: usize,
}

/// How far a load is.
#[derive(Serialize, Deserialize)]
pub(super) enum Step {
    /// The time since its start, and the records per second.
    Running(Duration, u64),
    Done(Box<Outcome>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Outcome {
    /// An error without a text is an interruption.
    pub(crate) load: std::result::Result<Measurement, Option<String>>,
    pub(crate) clocks: Vec<WorkerClock>,
    pub(crate) loss: Option<String>,
}

/// What a worker needs to lead.
pub(in crate::run) struct LeaderService {
    credentials: Credentials,
    /// The brokers' hosts, and then those of the clients.
    hosts: Mutex<Vec<Arc<Host>>>,
    cleaner: Arc<Mutex<Cleaner>>,
    progress: Arc<Mutex<Progress>>,
    load: Mutex<Option<JoinHandle<Outcome>>>,
}

#[derive(Default)]
struct Progress {
    at: Duration,
    records_per_s: u64,
    is_stopped: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl LeaderService {
    pub(crate) fn new(credentials: Credentials) -> Self {
        let (hosts, cleaner, progress, load) = Default::default();
        Self { credentials, hosts, cleaner, progress, load }
    }

    pub(crate) fn link(&self, invitations: &[(String, Invitation)]) -> Result<()> {
        let hosts = invitations.iter().map(|(name, invitation)| invitation.follow(name));
        *lock(&self.hosts) = hosts.collect::<Result<_>>()?;
        let mut clean_up = Command::new("/proc/self/exe");
        *lock(&self.cleaner) =
            Cleaner::start(clean_up.arg0("millrace").args(["bench", "clean-up"]))?;
        Ok(())
    }

    pub(crate) fn handle(&self, request: LeadRequest) -> Result<Value> {
        let secured = |load: &Scenario| with_credentials(load, &self.credentials);
        Ok(match request {
            LeadRequest::Facts => json!(host::facts()),
            LeadRequest::Check(check) => json!(check.with_loads(secured)?.run()?),
            LeadRequest::AcceptsReplicas(load, servers, count) => {
                json!(cluster::accepts_replicas(&secured(&load)?, &servers, count)?)
            }
            LeadRequest::Start(order) => {
                json!(self.start(Order { scenario: secured(&order.scenario)?, ..*order })?)
            }
            LeadRequest::DeleteTopics(load, servers, prefix) => {
                json!(measure::delete_topics(&secured(&load)?, &servers, &prefix)?)
            }
            LeadRequest::Poll { go_on } => json!(self.poll(go_on, POLL_WAIT)?),
        })
    }

    fn start(&self, order: Order) -> Result<()> {
        *lock(&self.progress) = Progress::default();
        let (hosts, cleaner, progress) =
            (lock(&self.hosts).clone(), self.cleaner.clone(), self.progress.clone());
        let load = move || lead(order, &hosts, &mut lock(&cleaner), &progress);
        let thread = thread::Builder::new().spawn(load);
        *lock(&self.load) = Some(thread.map_err(|it| ClientError::from_io("a thread", &it))?);
        Ok(())
    }

    fn poll(&self, go_on: bool, wait: Duration) -> Result<Step> {
        lock(&self.progress).is_stopped |= !go_on;
        let (mut load, began) = (lock(&self.load), Instant::now());
        while load.is_some() && began.elapsed() < wait {
            if let Some(thread) = load.take_if(|it| it.is_finished()) {
                let outcome = thread.join().map_err(|_| ClientError::invalid("it has panicked"))?;
                return Ok(Step::Done(Box::new(outcome)));
            }
            thread::sleep(POLL_WAIT / 10);
        }
        let progress = lock(&self.progress);
        let step = load.as_ref().map(|_| Step::Running(progress.at, progress.records_per_s));
        step.ok_or_else(|| ClientError::invalid("it leads no load"))
    }

    /// Stops the load of a runner that is gone. In a container, no other process would outlive this
    /// one to delete the topics.
    pub(crate) fn end(&self) {
        let _nobody_asks = self.poll(false, CLEAN_UP_LIMIT);
    }
}

fn lead(
    order: Order,
    hosts: &[Arc<Host>],
    cleaner: &mut Cleaner,
    progress: &Mutex<Progress>,
) -> Outcome {
    let Order { scenario, samples, extras, target, may_be_small, prefix, workers } = order;
    cleaner.use_next(prefix);
    let (brokers, workers) = hosts.split_at(hosts.len().saturating_sub(workers));
    let remote = |host: &Arc<Host>| Box::new(Remote::new(host.clone(), None)) as Box<dyn ClientSet>;
    let mut client_sets: Vec<_> = workers.iter().map(remote).collect();
    let load = measure::measure(
        (&scenario, &samples),
        (&Target::from_place(target, brokers), may_be_small),
        extras,
        cleaner,
        &mut client_sets,
        &mut |at, records_per_s| {
            let mut progress = lock(progress);
            (progress.at, progress.records_per_s) = (at, records_per_s);
            !progress.is_stopped
        },
    );
    Outcome {
        load: load.map_err(|error| (error != interrupted()).then(|| error.to_string())),
        clocks: client_sets.iter().filter_map(|it| it.clock()).collect(),
        loss: hosts.iter().find_map(|it| it.loss()),
    }
}
