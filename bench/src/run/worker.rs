//! Both ends of the connection to a worker, which is a client set in another process.
//!
//! Requests and responses are lines of JSON, after a handshake with a shared secret. Nothing is
//! encrypted. The runner reads the worker's clock many times, and the fastest exchange bounds the
//! offset to half its round trip (Cristian, 1989). A load ends when its runner disconnects, and a
//! failed worker ends the run.
//!
//! Of the security settings, only the protocol is sent. A worker has credentials of its own.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    error::{ClientError, Result},
    security::{PROTOCOL, SecuritySettings},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    client_set::{ClientResults, ClientSet, Local, Status},
    clock_anchor::ClockAnchor,
    job::{Job, SetPosition},
};
use crate::{latency::microseconds, result::WorkerClock};

/// Both ends are to be the same program: what travels are its own structures.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Longest line of a stranger, and of who has said the secret, in bytes.
const GREETING_BYTES: u64 = 4 << 10;
const LINE_BYTES: u64 = 4 << 30;

/// The request timeout, and the timeout of requests that may have to build a driver.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const BUILD_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Readings of a worker's clock, before a load and after it.
const READINGS: usize = 32;

#[derive(Serialize, Deserialize)]
enum Request {
    Time,
    Prepare(Box<Job>, SetPosition),
    Start { at_ns: i64 },
    Read,
    Stop,
    Status,
    Finish,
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
    let mut line = Line::new(socket)?;
    let (version, said): (String, String) = line.receive(GREETING_BYTES, REQUEST_TIMEOUT)?;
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
    line.answer(Ok(()))?;
    let mut client_set = Local::default();
    loop {
        match line.receive(LINE_BYTES, BUILD_TIMEOUT)? {
            Request::Time => line.answer(Ok(anchor.ns_at(Instant::now()))),
            Request::Prepare(mut job, place) => {
                let checked =
                    add_credentials(&mut job, security).and_then(|()| job.scenario.validate());
                line.answer(checked.and_then(|()| client_set.prepare(&job, place)))
            }
            Request::Start { at_ns } => line.answer(client_set.start(anchor.instant(at_ns))),
            Request::Read => line.answer(client_set.read()),
            Request::Stop => line.answer(client_set.stop()),
            Request::Status => line.answer(client_set.status()),
            Request::Finish => line.answer(client_set.finish()),
        }?;
    }
}

/// The security protocol of a job that has TLS or SASL.
fn protocol_of(job: &Job) -> Option<String> {
    let both = [job.scenario.producer_security(), job.scenario.consumer_security()];
    both.iter().find(|it| it.is_secured())?.get(PROTOCOL).map(str::to_owned)
}

fn without_credentials(job: &Job) -> Job {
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

struct Line(BufReader<TcpStream>);

impl Line {
    fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_write_timeout(Some(REQUEST_TIMEOUT))?;
        Ok(Self(BufReader::new(socket)))
    }

    fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.get_mut().write_all((serde_json::to_string(message)? + "\n").as_bytes())
    }

    fn answer(&mut self, result: Result<impl Serialize>) -> io::Result<()> {
        self.send(&result.map_err(|error| error.to_string()))
    }

    fn receive<T: DeserializeOwned>(&mut self, cap_bytes: u64, timeout: Duration) -> io::Result<T> {
        self.0.get_ref().set_read_timeout(Some(timeout))?;
        let mut bytes = Vec::new();
        self.0.by_ref().take(cap_bytes).read_until(b'\n', &mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }
}

/// A worker, as its runner sees it.
pub(super) struct Remote {
    line: Line,
    /// Its clock as read before the load, and how far that reading may be off.
    reading: (ClockAnchor, Duration),
    clock: WorkerClock,
}

impl Remote {
    /// Greets the worker at `address`; fails when there is none, or it refuses.
    pub fn connect(address: &str, secret: &str) -> Result<Self> {
        let line = TcpStream::connect(address).and_then(Line::new).map_err(|error| {
            ClientError::invalid(format!(
                "cannot connect to worker {address}: {error}; start `millrace bench worker` there"
            ))
        })?;
        let clock = WorkerClock { worker: address.to_owned(), ..WorkerClock::default() };
        let mut remote = Self { line, reading: (ClockAnchor::wall(), Duration::ZERO), clock };
        remote.call::<()>(&(VERSION, secret), REQUEST_TIMEOUT)?;
        Ok(remote)
    }

    fn call<T: DeserializeOwned>(
        &mut self,
        request: &impl Serialize,
        timeout: Duration,
    ) -> Result<T> {
        let name = || format!("worker {}", self.clock.worker);
        let answer = self.line.send(request).and_then(|()| self.line.receive(LINE_BYTES, timeout));
        if answer.is_err() {
            // A late answer would be taken for the next, and each further order would wait again.
            let _down_already = self.line.0.get_ref().shutdown(Shutdown::Both);
        }
        let answer: std::result::Result<T, String> =
            answer.map_err(|error| ClientError::from_io(&name(), &error))?;
        answer.map_err(|reason| ClientError::invalid(reason).during(&name()))
    }

    fn read_clock(&mut self) -> Result<(ClockAnchor, Duration)> {
        let mut best = (self.reading.0, Duration::MAX);
        for _ in 0..READINGS {
            let asked = Instant::now();
            let ns = self.call(&Request::Time, REQUEST_TIMEOUT)?;
            let error = asked.elapsed() / 2;
            if error < best.1 {
                best = (ClockAnchor { at: asked + error, ns }, error);
            }
        }
        Ok(best)
    }
}

impl ClientSet for Remote {
    fn prepare(&mut self, job: &Job, place: SetPosition) -> Result<Option<String>> {
        let client =
            self.call(&Request::Prepare(Box::new(without_credentials(job)), place), BUILD_TIMEOUT)?;
        self.reading = self.read_clock()?;
        Ok(client)
    }

    fn start(&mut self, at: Instant) -> Result<()> {
        self.call(&Request::Start { at_ns: self.reading.0.ns_at(at) }, REQUEST_TIMEOUT)
    }

    fn read(&mut self) -> Result<()> {
        self.call(&Request::Read, REQUEST_TIMEOUT)
    }

    fn stop(&mut self) -> Result<()> {
        self.call(&Request::Stop, REQUEST_TIMEOUT)
    }

    fn status(&mut self) -> Result<Status> {
        self.call(&Request::Status, REQUEST_TIMEOUT)
    }

    fn finish(&mut self) -> Result<ClientResults> {
        let results = self.call(&Request::Finish, BUILD_TIMEOUT)?;
        let ((before, error), (after, later_error)) = (self.reading, self.read_clock()?);
        let drift = Duration::from_nanos(after.ns.abs_diff(before.ns_at(after.at)));
        self.clock.offset_us =
            after.ns.saturating_sub(ClockAnchor::wall().ns_at(after.at)) as f64 / 1e3;
        self.clock.error_us = self.clock.error_us.max(microseconds(error.max(later_error + drift)));
        Ok(results)
    }

    fn clock(&self) -> Option<WorkerClock> {
        Some(self.clock.clone())
    }
}

#[cfg(test)]
mod tests {
    use millrace_net::sink::{self, SinkOptions};

    use super::*;
    use crate::{run::measurement::load, scenario::Workload};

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
    fn a_stranger_is_refused() {
        let refusal = worker(0, "wrong").err().expect("refused").to_string();
        assert!(refusal.contains("--secret-file"), "{refusal}");
    }
}
