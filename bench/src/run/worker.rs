//! A worker: runs clients or brokers for a runner in another process, and observes its own host.
//!
//! It serves either its standard input and output, or sockets after a handshake with a shared
//! secret. Sockets are not encrypted, and cannot store files or start brokers. A load ends when its
//! runner disconnects or falls silent. A worker has credentials of its own.

use std::{
    fs::{self, File},
    io::{self, Write},
    net::{TcpListener, TcpStream},
    os::unix::fs::OpenOptionsExt,
    path::{Component, Path},
    sync::{Arc, Mutex, PoisonError, Weak},
    thread,
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};
use serde::Serialize;

use super::{
    clients::client_set::{ClientSet, Local, Status},
    clock::{Clock, anchor::ClockAnchor},
    job::{Job, SetPosition},
    leader::{LeadRequest, LeaderService},
    observe::observer::{Found, Observer},
    remote::request::{Credentials, Request, with_credentials},
};
use crate::{
    accounting::BrokerProcesses,
    broker,
    hosts::{
        Message, VERSION, greeting, link,
        pipe::{POLL_INTERVAL, Pipe, WORKER_SILENCE_MAX},
    },
    target::{HostedNodes, NodeRequest},
    templates::Registries,
};

/// How long a worker without a runner may take to stop its nodes. Their watchdogs do the rest.
const EXIT_LIMIT: Duration = Duration::from_secs(3);

/// What a worker has of its own, because no runner sends it.
#[derive(Clone)]
pub struct WorkerAccess {
    /// For the clusters.
    pub credentials: Credentials,
    /// For the schema registries.
    pub registries: Arc<dyn Registries>,
}

/// Works for the runner on standard input and output, with files in the current directory. Returns
/// when the runner is gone, even during a request. The process must then exit.
///
/// # Errors
/// If a thread cannot be started.
pub fn serve_stdio(access: WorkerAccess) -> io::Result<()> {
    let (input, output) = (Box::new(io::stdin()), Box::new(io::stdout()));
    let pipe = Pipe::new(input, output, Arc::default(), WORKER_SILENCE_MAX)?;
    let deadline = pipe.deadline();
    let leader = Arc::new(LeaderService::new(access.credentials.clone()));
    let own_leader = leader.clone();
    let session = thread::Builder::new().spawn(move || {
        let session = Session::shared(access, ClockAnchor::wall());
        serve_pipe(&pipe, &Arc::downgrade(&session), Caller::Parent(&own_leader))
    })?;
    let mut alive_at = Instant::now();
    while !session.is_finished() && alive_at.elapsed() < EXIT_LIMIT {
        thread::sleep(POLL_INTERVAL);
        if !deadline.has_passed() {
            alive_at = Instant::now();
        }
    }
    leader.end();
    Ok(())
}

/// Works for each runner that comes to `listener` with `secret`, until the process ends.
pub fn serve(listener: &TcpListener, secret: &str, access: &WorkerAccess) {
    thread::scope(|scope| {
        for socket in listener.incoming() {
            let work = |socket| move || work_for(socket, secret, access, ClockAnchor::wall());
            if socket.and_then(|it| thread::Builder::new().spawn_scoped(scope, work(it))).is_err() {
                // Descriptors and threads come back as silent strangers are given up.
                thread::sleep(Duration::from_millis(100));
            }
        }
    });
}

fn work_for(
    socket: TcpStream,
    secret: &str,
    access: &WorkerAccess,
    anchor: ClockAnchor,
) -> io::Result<()> {
    let Some(pipe) = greeting::answer(socket, secret)? else { return Ok(()) };
    let session = Session::shared(access.clone(), anchor);
    serve_pipe(&pipe, &Arc::downgrade(&session), Caller::Runner)
}

/// Who is at the other end of a pipe, which decides what it may ask for.
#[derive(Clone, Copy)]
enum Caller<'l> {
    /// A runner that knows the user's secret. It may run clients.
    Runner,
    /// The worker that leads the loads. It may also signal and restart the nodes.
    Leader,
    /// The runner that has started this process. It may do anything.
    Parent(&'l LeaderService),
}

/// Serves `caller` until it is gone, or until the owner of `session` has dropped that.
fn serve_pipe(pipe: &Pipe, session: &Weak<Mutex<Session>>, caller: Caller<'_>) -> io::Result<()> {
    let failed = |error: io::Error| ClientError::invalid(error.to_string());
    loop {
        let message: Message<Request, NodeRequest, LeadRequest> =
            serde_json::from_slice(&pipe.receive(&|| session.strong_count() > 0)?)?;
        let shared = session.upgrade().ok_or(io::ErrorKind::UnexpectedEof)?;
        let own = || shared.lock().unwrap_or_else(PoisonError::into_inner);
        pipe.send(match (message, caller) {
            (Message::Version, _) => response(Ok(VERSION)),
            (Message::Load(request), _) => own().handle(request),
            (Message::Node(NodeRequest::Start { .. }), Caller::Leader) | (_, Caller::Runner) => {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            (Message::Node(request), _) => response(own().nodes.serve(request).map_err(failed)),
            (_, Caller::Leader) => return Err(io::ErrorKind::PermissionDenied.into()),
            (Message::Put(to), _) => response(store(&to, &pipe.receive(&|| true)?).map_err(failed)),
            (Message::Invite(address), _) => {
                let session = session.clone();
                let serve = move |pipe: &Pipe| drop(serve_pipe(pipe, &session, Caller::Leader));
                response(link::invite(&address, serve).map_err(failed))
            }
            (Message::Link(hosts), Caller::Parent(leader)) => response(leader.link(&hosts)),
            (Message::Lead(request), Caller::Parent(leader)) => response(leader.handle(request)),
        }?);
    }
}

/// What a worker keeps for one run.
struct Session {
    access: WorkerAccess,
    anchor: ClockAnchor,
    nodes: HostedNodes,
    clients: Local,
    observer: Observer,
}

impl Session {
    fn shared(access: WorkerAccess, anchor: ClockAnchor) -> Arc<Mutex<Self>> {
        let (nodes, clients, observer) = Default::default();
        Arc::new(Mutex::new(Self { access, anchor, nodes, clients, observer }))
    }

    fn handle(&mut self, request: Request) -> serde_json::Result<Vec<u8>> {
        match request {
            Request::Time => response(Ok(self.anchor.ns_at(Instant::now()))),
            Request::RoundTrip(servers) => response(Ok(broker::round_trip(&servers))),
            Request::Prepare(job, place) => response(self.prepare(*job, place)),
            Request::Start { at_ns } => response(self.clients.start(self.anchor.instant(at_ns))),
            Request::Read => response(self.clients.read()),
            Request::ReplaceConsumer(index, step) => {
                response(self.clients.replace_consumer(index, step))
            }
            Request::Stop => response(self.clients.stop()),
            Request::AwaitsApplication(end) => response(self.clients.awaits_application(end)),
            Request::Status => response(self.status()),
            Request::Checkpoint => response(self.clients.checkpoint()),
            Request::Finish => response(self.clients.finish()),
            Request::AwaitIdleDisks(disks, scenario) => {
                let disks = disks.with_directories(self.nodes.log_directories());
                response(disks.wait(&scenario, &|| true))
            }
            Request::Observe(mut brokers) => {
                let found = Found::among(&mut brokers);
                let nodes = self.nodes.among(&found.pids);
                let directories = nodes.as_ref().map(|it| vec![it.log_directory()]);
                let processes = BrokerProcesses::new(&found.pids, &found.addresses);
                self.observer = Observer::new(processes, nodes);
                self.observer.watch_disks(&directories.unwrap_or_default());
                response(Ok((found.facts(), brokers)))
            }
            Request::StartTimers { delay, warmup } => {
                self.observer.start_timers(Clock::new(Instant::now() + delay), warmup, &[]);
                response(Ok(()))
            }
            Request::Sample(at) => {
                let clients = self.status().ok().map(|it| it.usage);
                response(Ok((self.observer.sample(at, clients), self.observer.disk_sample())))
            }
            Request::BacklogCounters(all) => response(Ok(self.observer.backlog_counters(all))),
            Request::StopTimers => response(Ok(self.observer.stop_timers())),
        }
    }

    fn prepare(&mut self, mut job: Job, place: SetPosition) -> Result<Option<String>> {
        job.scenario = with_credentials(&job.scenario, &self.access.credentials)?;
        job.scenario.validate()?;
        if let Some(recipe) = &mut job.extras.recipe {
            recipe.load(&job.scenario, &*self.access.registries)?;
        }
        self.clients.prepare(&job, place)
    }

    fn status(&mut self) -> Result<Status> {
        let status = self.clients.status()?;
        Ok(Status { usage: self.observer.without_timers(status.usage), ..status })
    }
}

fn response(result: Result<impl Serialize>) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&result.map_err(|error| error.to_string()))
}

/// Creates a file below the current directory.
fn store(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if !path.components().all(|it| matches!(it, Component::Normal(_))) {
        return Err(io::ErrorKind::InvalidFilename.into());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::options().write(true).create_new(true).mode(0o700).open(path)?.write_all(bytes)
}

#[cfg(test)]
mod tests {
    use millrace_client::sink::{self, SinkOptions};

    use super::*;
    use crate::{
        run::{measure::load, remote::Remote},
        scenario::Scenario,
        templates::{RegistryUrls, Schemas},
    };

    struct NoRegistry;

    impl Registries for NoRegistry {
        fn open(&self, _: &RegistryUrls) -> std::result::Result<Arc<dyn Schemas>, String> {
            Err("there is none".to_owned())
        }
    }

    const HOUR_NS: i64 = 3_600_000_000_000;

    fn worker(ahead_ns: i64, secret: &str) -> Result<Remote> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let mut anchor = ClockAnchor::wall();
        anchor.ns += ahead_ns;
        let access =
            WorkerAccess { credentials: Credentials::default(), registries: Arc::new(NoRegistry) };
        thread::spawn(move || work_for(listener.accept()?.0, "right", &access, anchor));
        Remote::connect(&address, secret)
    }

    #[test]
    fn workers_whose_clocks_are_hours_apart_measure_on_one() {
        let sink = sink::start(
            0,
            SinkOptions { partitions: 1, keeps_records: true, ..SinkOptions::default() },
        );
        let scenario = Scenario { warmup_s: 0, duration_s: 1, ..Scenario::default() };
        let job = Job::on_topic(&scenario, &sink.expect("a port").to_string(), "t", vec![(0, 0)]);
        let mut client_sets = [HOUR_NS, -HOUR_NS].map(|ahead_ns| {
            Box::new(worker(ahead_ns, "right").expect("greeted")) as Box<dyn ClientSet>
        });
        let seen =
            load(&job.expect("sound"), &mut client_sets, None, &mut |_, _| true).expect("it runs");
        let (ack, end_to_end) = (&seen.acks.times.ack, &seen.read[0].latency);
        assert_eq!((ack.count(), end_to_end.count()), (1_000, 1_000));
        assert!((1..10_000).contains(&end_to_end.at(0.9).as_millis()), "linger.ms is 5");
        for (client_set, ahead_ns) in client_sets.iter().zip([HOUR_NS, -HOUR_NS]) {
            let clock = client_set.clock().expect("it has one");
            let off_us = (clock.offset_us - ahead_ns as f64 / 1e3).abs();
            assert!(off_us <= clock.error_us + 100.0, "{clock:?}");
        }
    }

    #[test]
    fn a_stranger_is_refused() {
        let refusal = worker(0, "wrong").err().expect("refused").to_string();
        assert!(refusal.contains("--secret-file"), "{refusal}");
    }
}
