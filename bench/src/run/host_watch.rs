//! All hosts of one load: finds the brokers on them, and adds up their counters.
//!
//! Invariant: the brokers' CPU time and memory are those of all nodes or of none, unless the user
//! has chosen a process.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use millrace_client::error::Result;
use serde::{Deserialize, Serialize};

use super::{
    clock::Clock,
    job::Job,
    observe::{
        backlog::Counters,
        observer::{BrokerPlace, Found, Observer},
        stalls::Stalls,
    },
    remote::request::Request,
};
use crate::{
    accounting::{
        BrokerProcesses, DiskSample, Sample, Spent,
        process::{Usage, allowed_cpus},
    },
    broker,
    hosts::Host,
    product::{self, IO_BACKEND, JAVA, JVM_OPTIONS},
    result::{HostUse, PRODUCT},
    security,
    target::Target,
};

/// What one host did during one load.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct HostLoad {
    name: String,
    facts: BTreeMap<String, String>,
    runs_brokers: bool,
    runs_clients: bool,
    /// The first sample after the warm-up, and the last one.
    samples: Option<(Sample, Sample)>,
    stalls: Stalls,
}

impl HostLoad {
    pub(crate) fn facts(&self) -> &BTreeMap<String, String> {
        &self.facts
    }
}

/// Watches the hosts of one load.
#[derive(Default)]
pub(crate) struct HostWatch {
    here: Observer,
    others: Vec<Arc<Host>>,
    /// One for each of `others`, and then one for this host.
    loads: Vec<HostLoad>,
    warmup: Duration,
    /// The addresses of the brokers whose processes were not found.
    unseen: Vec<String>,
    broker_cpus: BTreeSet<usize>,
    /// One for each call of [`HostWatch::sample`].
    disk_samples: Vec<Option<DiskSample>>,
}

impl HostWatch {
    /// Finds the brokers of `target` on its hosts and on this one.
    pub(crate) fn new(job: &Job, target: &Target, workers: Vec<Arc<Host>>) -> Result<Self> {
        let is_alone = workers.is_empty() && target.hosts().is_empty();
        let chosen = target.chosen_pids();
        let mut brokers =
            if is_alone && chosen.is_some() { Vec::new() } else { brokers(job, target, is_alone)? };
        let mut watch = Self { warmup: job.scenario.warmup(), ..Self::default() };
        for (index, host) in target.hosts().iter().enumerate() {
            let is_candidate = |it: &mut BrokerPlace| {
                let port = it.address.rsplit(':').next().and_then(|it| it.parse().ok());
                target.nodes().map_or(true, |it| it.listening_on(port.unwrap_or(0)) == Some(index))
            };
            let candidates = brokers.extract_if(.., is_candidate).collect();
            brokers.extend(watch.add(host.clone(), candidates, false)?);
        }
        for host in &workers {
            watch.add(host.clone(), Vec::new(), true)?;
        }
        let found = Found::among(&mut brokers);
        if chosen.is_none() {
            watch.unseen = brokers.into_iter().map(|it| it.address).collect();
        }
        let pids = chosen.as_ref().unwrap_or(&found.pids);
        if target.hosts().is_empty() {
            watch.broker_cpus = pids.iter().copied().flat_map(allowed_cpus).collect();
        }
        let faulted = target.local_nodes().filter(|_| !job.scenario.faults.is_empty());
        let addresses = if chosen.is_some() { &[] } else { &found.addresses[..] };
        watch.here = Observer::new(BrokerProcesses::new(pids, addresses), faulted);
        if job.scenario.is_shaped() && target.local_nodes().is_some() {
            let security = job.scenario.producer_security().build()?;
            watch.here.watch_disks(&target.log_directories(&security).unwrap_or_default());
        }
        watch.loads.push(HostLoad {
            name: "this host".to_owned(),
            facts: if is_alone { BTreeMap::new() } else { found.facts() },
            runs_brokers: !pids.is_empty(),
            runs_clients: workers.is_empty(),
            ..HostLoad::default()
        });
        Ok(watch)
    }

    /// Returns those of `brokers` that do not run on `host`.
    fn add(
        &mut self,
        host: Arc<Host>,
        brokers: Vec<BrokerPlace>,
        runs_clients: bool,
    ) -> Result<Vec<BrokerPlace>> {
        let (name, count) = (host.name().to_owned(), brokers.len());
        let (facts, rest): (_, Vec<BrokerPlace>) = Request::Observe(brokers).send_to(&host)?;
        let runs_brokers = rest.len() < count;
        self.loads.push(HostLoad { name, facts, runs_brokers, runs_clients, ..Default::default() });
        self.others.push(host);
        Ok(rest)
    }

    /// The CPUs that the brokers may use; none unless they run on this host.
    pub(crate) fn broker_cpus(&self) -> BTreeSet<usize> {
        self.broker_cpus.clone()
    }

    /// Says why the brokers' CPU time is missing, if the user could expect it.
    pub(crate) fn notice(&self, target: &Target) -> Option<String> {
        let is_expected = !target.hosts().is_empty() || self.loads.iter().any(|it| it.runs_brokers);
        (is_expected && !self.unseen.is_empty()).then(|| {
            format!(
                "the brokers' CPU time and memory are left out, because no process was found for \
                 {}; name every broker's host in --hosts, or one process in --broker-pid",
                self.unseen.join(", ")
            )
        })
    }

    pub(crate) fn start(&mut self, clock: Clock, broker_cpus: &[usize]) {
        self.here.start_timers(clock, self.warmup, broker_cpus);
        let (delay, warmup) = (clock.until(Duration::ZERO), self.warmup);
        Request::StartTimers { delay, warmup }.send_to_all::<()>(&self.others);
    }

    /// The counters of the brokers' hosts together, or of this host if none of them is known.
    pub(crate) fn sample(&mut self, at: Duration, clients: Usage) -> Sample {
        let are_here = self.loads.last().is_none_or(|it| it.runs_clients);
        let clients = if are_here { self.here.without_timers(clients) } else { clients };
        let own = self.here.sample(at, are_here.then_some(clients));
        let own_disks = self.here.disk_sample();
        let responses = Request::Sample(at).send_to_all::<(Sample, _)>(&self.others);
        let each = responses.into_iter().chain([Some((own.clone(), own_disks))]);
        let (samples, disks): (Vec<_>, Vec<_>) = each.map(Option::unzip).unzip();
        let disks = DiskSample::of_all(self.of_brokers(disks).map(Option::flatten));
        self.disk_samples.push(disks.filter(|_| self.unseen.is_empty()));
        for (load, sample) in self.loads.iter_mut().zip(&samples) {
            if let Some(sample) = sample.as_ref().filter(|_| at >= self.warmup) {
                let first = load.samples.take().map_or_else(|| sample.clone(), |it| it.0);
                load.samples = Some((first, sample.clone()));
            }
        }
        let of_brokers = self.of_brokers(samples).map(Option::unwrap_or_default);
        let mut sum = of_brokers.reduce(Sample::with_host).unwrap_or(own);
        if !self.unseen.is_empty() {
            (sum.broker, sum.broker_switches) = (None, None);
        }
        Sample { at, client: Some(clients), ..sum }
    }

    /// The counters of the brokers' disks at each sample so far.
    pub(crate) fn take_disk_samples(&mut self) -> Vec<Option<DiskSample>> {
        std::mem::take(&mut self.disk_samples)
    }

    pub(crate) fn backlog_counters(&mut self, clients: Usage) -> Counters {
        let unknown = Counters::take(None, clients);
        let mut each = Request::BacklogCounters(clients).send_to_all(&self.others);
        each.push(Some(self.here.backlog_counters(clients)));
        let sum = self.of_brokers(each).map(|it| it.unwrap_or(unknown)).reduce(Counters::with_host);
        sum.filter(|_| self.unseen.is_empty()).unwrap_or(unknown)
    }

    fn of_brokers<T>(&self, each: Vec<T>) -> impl Iterator<Item = T> {
        self.loads.iter().zip(each).filter(|it| it.0.runs_brokers).map(|it| it.1)
    }

    /// Returns the stalls of the worst host that took part.
    pub(crate) fn stop_timers(&mut self) -> Stalls {
        let mut each = Request::StopTimers.send_to_all(&self.others);
        each.push(Some(self.here.stop_timers()));
        self.loads.iter_mut().zip(each).for_each(|(load, it)| load.stalls = it.unwrap_or_default());
        let involved = self.loads.iter().filter(|it| it.runs_brokers || it.runs_clients);
        involved.map(|it| it.stalls.clone()).reduce(Stalls::worse).unwrap_or_default()
    }

    /// Each host of the load, or none if there was only this one.
    pub(crate) fn finish(mut self) -> Vec<HostLoad> {
        self.loads.pop_if(|own| self.others.is_empty() || !own.runs_brokers && !own.runs_clients);
        self.loads
    }
}

fn brokers(job: &Job, target: &Target, is_alone: bool) -> Result<Vec<BrokerPlace>> {
    let mut admin = security::admin(&target.servers, &job.scenario.producer_security().build()?)?;
    let mut places = Vec::new();
    for it in admin.describe_cluster()?.brokers {
        let directories = (!is_alone).then(|| broker::log_directories(&mut admin, it.node_id));
        let log_directory = directories.into_iter().flatten().next();
        places.push(BrokerPlace { address: it.address(), log_directory });
    }
    Ok(places)
}

/// The facts of a target that only its brokers' hosts can know. All but the I/O backend are those
/// of the first.
pub(crate) fn broker_facts(hosts: &[HostLoad]) -> impl Iterator<Item = (String, String)> {
    let names = [
        (PRODUCT, PRODUCT),
        ("file_system", "file system of log directory 1"),
        ("disk", "disk of log directory 1"),
        (JAVA, JAVA),
        (JVM_OPTIONS, JVM_OPTIONS),
    ];
    let mut brokers = hosts.iter().filter(|it| it.runs_brokers);
    let backends = brokers.clone().filter_map(|it| it.facts.get(IO_BACKEND).map(String::as_str));
    let (backends, first) = (product::listed_backends(backends), brokers.next());
    let fact =
        move |(from, to): (&str, &str)| Some((to.to_owned(), first?.facts.get(from)?.clone()));
    names.into_iter().filter_map(fact).chain(backends)
}

/// The figures of each host over the loads of a target.
pub(crate) fn figures<'l>(loads: impl Iterator<Item = &'l [HostLoad]>) -> Vec<HostUse> {
    // A host that runs several workers has an entry for each.
    let mut hosts: BTreeMap<_, Vec<&HostLoad>> = BTreeMap::new();
    for (index, load) in loads.flat_map(|it| it.iter().enumerate()) {
        hosts.entry((index, &load.name)).or_default().push(load);
    }
    let figures = |loads: Vec<&HostLoad>| {
        let samples = loads.iter().filter_map(|it| it.samples.as_ref());
        let spent: Vec<Spent> = samples.map(|(first, last)| last.since(first)).collect();
        let seconds = |of: fn(&Spent) -> Option<Duration>| {
            spent.iter().filter_map(of).reduce(Duration::saturating_add).map(|it| it.as_secs_f64())
        };
        HostUse {
            name: loads[0].name.clone(),
            facts: loads[0].facts.clone(),
            runs_brokers: loads[0].runs_brokers,
            runs_clients: loads[0].runs_clients,
            measured_s: seconds(|it| Some(it.time)).unwrap_or(0.0),
            cpu_s: seconds(Spent::host_cpu),
            broker_cpu_s: seconds(|it| it.broker_cpu),
            client_cpu_s: seconds(|it| it.client_cpu),
            stalls: Stalls::figures(loads.iter().map(|it| &it.stalls)),
        }
    };
    hosts.into_values().map(figures).collect()
}
