//! A worker: runs clients or brokers for a runner in another process, and observes its own host.
//!
//! It serves either its standard input and output, or sockets after a handshake with a shared
//! secret. Sockets are not encrypted, and cannot store files or start brokers. A load ends when its
//! runner disconnects or falls silent. A worker has credentials of its own.

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    os::unix::fs::OpenOptionsExt,
    path::{Component, Path},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    error::{ClientError, Result},
    security::{PROTOCOL, SecuritySettings},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    client_set::{ClientSet, Local, Status},
    clock_anchor::ClockAnchor,
    idle::Disks,
    job::{Clock, Job, SetPosition},
    observer::{BrokerPlace, Found, Observer},
};
use crate::{
    accounting::process::Usage,
    hosts::{
        Host, Message, VERSION,
        pipe::{POLL_INTERVAL, Pipe, WORKER_SILENCE_MAX},
    },
    scenario::Workload,
    target::{HostedNodes, NodeRequest},
};

/// The limits on a line of the handshake.
const GREETING_BYTES: u64 = 4 << 10;
const GREETING_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a worker without a runner may take to stop its nodes. Their watchdogs do the rest.
const EXIT_LIMIT: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Time,
    Prepare(Box<Job>, SetPosition),
    Start {
        at_ns: i64,
    },
    Read,
    Stop,
    Status,
    Checkpoint,
    Finish,
    AwaitIdleDisks(Disks, Box<Workload>),
    /// The response has the host's facts, and the brokers that run elsewhere.
    Observe(Vec<BrokerPlace>),
    StartTimers {
        delay: Duration,
        warmup: Duration,
    },
    Sample(Duration),
    BacklogCounters(Usage),
    StopTimers,
}

impl Request {
    pub fn send_to<T: DeserializeOwned>(self, host: &Host) -> Result<T> {
        host.call(&Message::<_>::Load(self), &|| true)
    }

    /// Returns `None` for a host that fails.
    pub fn send_to_all<T: DeserializeOwned>(self, hosts: &[Arc<Host>]) -> Vec<Option<T>> {
        let responses = Host::call_all(hosts, &Message::<_>::Load(self), &|| true);
        responses.into_iter().map(Result::ok).collect()
    }
}

/// Works for the runner on standard input and output, with files in the current directory. Returns
/// when the runner is gone, even during a request. The process must then exit.
///
/// # Errors
/// If a thread cannot be started.
pub fn serve_stdio(security: SecuritySettings) -> io::Result<()> {
    let (input, output) = (Box::new(io::stdin()), Box::new(io::stdout()));
    let pipe = Pipe::new(input, output, Arc::default(), WORKER_SILENCE_MAX)?;
    let deadline = pipe.deadline();
    let session = thread::Builder::new().spawn(move || {
        Session { is_trusted: true, ..Session::new(&security, ClockAnchor::wall()) }.serve(&pipe)
    })?;
    let mut alive_at = Instant::now();
    while !session.is_finished() && alive_at.elapsed() < EXIT_LIMIT {
        thread::sleep(POLL_INTERVAL);
        if !deadline.has_passed() {
            alive_at = Instant::now();
        }
    }
    Ok(())
}

/// Works for each runner that comes to `listener` with `secret`, until the process ends.
pub fn serve(listener: &TcpListener, secret: &str) {
    serve_secured(listener, secret, &SecuritySettings::default());
}

/// As [`serve`], with the credentials for loads that use TLS or SASL.
pub fn serve_secured(listener: &TcpListener, secret: &str, security: &SecuritySettings) {
    thread::scope(|scope| {
        for socket in listener.incoming() {
            let work = |socket| move || work_for(socket, secret, security, ClockAnchor::wall());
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
    security: &SecuritySettings,
    anchor: ClockAnchor,
) -> io::Result<()> {
    let mut line = Greeting::new(socket)?;
    let (version, said): (String, String) = line.receive()?;
    if said != secret {
        return line.send(&Err::<(), _>(
            "the secret does not match; use the same --secret-file on both sides",
        ));
    }
    if version != VERSION {
        return line.send(&Err::<(), _>(format!(
            "the worker runs millrace {VERSION}; use the same version on both sides"
        )));
    }
    line.send(&Ok::<_, ()>(()))?;
    Session::new(security, anchor).serve(&line.into_pipe(WORKER_SILENCE_MAX)?)
}

/// What a worker keeps for one runner.
struct Session<'s> {
    security: &'s SecuritySettings,
    anchor: ClockAnchor,
    /// Whether the runner has started this process.
    is_trusted: bool,
    nodes: HostedNodes,
    clients: Local,
    observer: Observer,
}

impl<'s> Session<'s> {
    fn new(security: &'s SecuritySettings, anchor: ClockAnchor) -> Self {
        let (nodes, clients, observer) = Default::default();
        Self { security, anchor, is_trusted: false, nodes, clients, observer }
    }

    fn serve(mut self, pipe: &Pipe) -> io::Result<()> {
        let failed = |error: io::Error| ClientError::invalid(error.to_string());
        loop {
            let message: Message<Request, NodeRequest> =
                serde_json::from_slice(&pipe.receive(&|| true)?)?;
            pipe.send(match message {
                Message::Version => response(Ok(VERSION)),
                Message::Load(request) => self.handle(request),
                _ if !self.is_trusted => return Err(io::ErrorKind::PermissionDenied.into()),
                Message::Put(to) => response(store(&to, &pipe.receive(&|| true)?).map_err(failed)),
                Message::Node(request) => response(self.nodes.serve(request).map_err(failed)),
            }?);
        }
    }

    fn handle(&mut self, request: Request) -> serde_json::Result<Vec<u8>> {
        match request {
            Request::Time => response(Ok(self.anchor.ns_at(Instant::now()))),
            Request::Prepare(mut job, place) => {
                let checked =
                    add_credentials(&mut job, self.security).and_then(|()| job.scenario.validate());
                response(checked.and_then(|()| self.clients.prepare(&job, place)))
            }
            Request::Start { at_ns } => response(self.clients.start(self.anchor.instant(at_ns))),
            Request::Read => response(self.clients.read()),
            Request::Stop => response(self.clients.stop()),
            Request::Status => response(self.status()),
            Request::Checkpoint => response(self.clients.checkpoint()),
            Request::Finish => response(self.clients.finish()),
            Request::AwaitIdleDisks(disks, scenario) => {
                let disks = disks.with_directories(self.nodes.log_directories());
                response(disks.wait(&scenario, &|| true))
            }
            Request::Observe(mut brokers) => {
                let found = Found::among(&mut brokers);
                self.observer = Observer::new(&found.pids, self.nodes.among(&found.pids));
                response(Ok((found.facts(), brokers)))
            }
            Request::StartTimers { delay, warmup } => {
                self.observer.start_timers(Clock::new(Instant::now() + delay), warmup, &[]);
                response(Ok(()))
            }
            Request::Sample(at) => {
                let clients = self.status().ok().map(|it| it.usage);
                response(Ok(self.observer.sample(at, clients)))
            }
            Request::BacklogCounters(all) => response(Ok(self.observer.backlog_counters(all))),
            Request::StopTimers => response(Ok(self.observer.stop_timers())),
        }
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

/// The security protocol of a job that has TLS or SASL.
fn protocol_of(job: &Job) -> Option<String> {
    let both = [job.scenario.producer_security(), job.scenario.consumer_security()];
    both.iter().find(|it| it.is_secured())?.get(PROTOCOL).map(str::to_owned)
}

pub(super) fn without_credentials(job: &Job) -> Job {
    let mut settings = SecuritySettings::default();
    if let Some(protocol) = protocol_of(job) {
        settings.set_if_known(PROTOCOL, &protocol);
    }
    Job { scenario: job.scenario.with_security(&settings), ..job.clone() }
}

fn add_credentials(job: &mut Job, own: &SecuritySettings) -> Result<()> {
    let Some(protocol) = protocol_of(job) else { return Ok(()) };
    if !own.get(PROTOCOL).is_some_and(|it| it.eq_ignore_ascii_case(&protocol)) {
        return Err(ClientError::invalid(format!(
            "credentials are not sent to workers; start this worker with a --command-config file \
             that has {PROTOCOL}={protocol}"
        )));
    }
    job.scenario = job.scenario.with_security(own);
    Ok(())
}

/// The handshake on a socket, in lines of JSON that every version understands.
pub(super) struct Greeting(BufReader<TcpStream>);

impl Greeting {
    pub fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(GREETING_TIMEOUT))?;
        socket.set_write_timeout(Some(GREETING_TIMEOUT))?;
        Ok(Self(BufReader::new(socket)))
    }

    pub fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.get_mut().write_all((serde_json::to_string(message)? + "\n").as_bytes())
    }

    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut bytes = Vec::new();
        self.0.by_ref().take(GREETING_BYTES).read_until(b'\n', &mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    pub fn into_pipe(self, silence_max: Duration) -> io::Result<Pipe> {
        let output = Output(self.0.get_ref().try_clone()?);
        Pipe::new(Box::new(self.0), Box::new(output), Arc::default(), silence_max)
    }
}

/// Closes the connection when it is dropped, although the reader still has the socket.
struct Output(TcpStream);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        let _closed_already = self.0.shutdown(Shutdown::Both);
    }
}

#[cfg(test)]
mod tests {
    use millrace_net::sink::{self, SinkOptions};

    use super::*;
    use crate::run::{measurement::load, remote::Remote};

    const HOUR_NS: i64 = 3_600_000_000_000;

    fn worker(ahead_ns: i64, secret: &str) -> Result<Remote> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let mut anchor = ClockAnchor::wall();
        anchor.ns += ahead_ns;
        thread::spawn(move || {
            work_for(listener.accept()?.0, "right", &SecuritySettings::default(), anchor)
        });
        Remote::connect(&address, secret)
    }

    #[test]
    fn workers_whose_clocks_are_hours_apart_measure_on_one() {
        let sink = sink::start(
            0,
            SinkOptions { partitions: 1, keeps_records: true, ..SinkOptions::default() },
        );
        let scenario = Workload { warmup_s: 0, duration_s: 1, ..Workload::default() };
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
    fn a_runner_with_the_first_protocol_is_told_the_version() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut runner = Greeting::new(TcpStream::connect(listener.local_addr()?)?)?;
        runner.send(&("0.4.0", "right"))?;
        work_for(listener.accept()?.0, "right", &SecuritySettings::default(), ClockAnchor::wall())?;
        let response: std::result::Result<(), String> = runner.receive()?;
        assert!(response.is_err_and(|it| it.contains(VERSION)));
        Ok(())
    }

    #[test]
    fn a_stranger_is_refused() {
        let refusal = worker(0, "wrong").err().expect("refused").to_string();
        assert!(refusal.contains("--secret-file"), "{refusal}");
    }
}
