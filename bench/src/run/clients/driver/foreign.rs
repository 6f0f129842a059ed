//! A producer or consumer in a driver's process, by the protocol of `bench/drivers/README.md`.

use std::{
    io::{self, BufRead, BufReader, BufWriter, Read, Write},
    net::{Shutdown, TcpStream},
    thread,
    time::Duration,
};

use millrace_client::error::{ClientError, Kind, Result};

use super::{
    Consuming, Equipment, Process, Producing,
    settings::{Settings, add_security, consumer_settings, producer_settings},
};
use crate::{
    latency::nanoseconds,
    payload::Stamp,
    quantity,
    recording::{Requests, Way},
    run::{
        clients::{consumers::Arrival, producers::Share},
        clock::{Clock, anchor::ClockAnchor},
        job::{Job, groups, layout::TopicPart},
    },
    scenario::Mode,
};

const FAILED: u64 = 2;
const DELIVERED: u64 = 3;
const DONE: u64 = 4;
const ERROR: u64 = 5;
const SETTINGS: u64 = 6;
const REQUESTS: u64 = 7;

/// As much as a driver writes at once.
const BUFFER_BYTES: usize = 64 << 10;

/// How often a silent producer checks for cancellation, and the timeout for any other read.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The connection to it; dropping that ends a consumer.
pub(crate) struct Client {
    name: String,
    run: u32,
    /// The number of the topic that a consumer reads.
    topic: usize,
    events: BufReader<TcpStream>,
    has_started: bool,
    /// What a producer says that its settings are.
    settings: Settings,
}

impl Client {
    /// Has producer `number` connect.
    pub(crate) fn producer(with: Equipment<'_>, process: &Process, number: u32) -> Result<Self> {
        let (job, scenario) = (with.job, &with.job.scenario);
        let stamp = Stamp { producer: number, sequence: 0, due: Duration::ZERO }.encode(job.run);
        let end = if scenario.mode == Mode::Saturate { scenario.end() } else { Duration::ZERO };
        let own = [
            (".stamp", u128::from_be_bytes(stamp) >> 64),
            (".keys", scenario.keys.into()),
            (".spin", scenario.pacer.spin().as_nanos()),
            (".saturate", end.as_nanos()),
        ];
        let mut settings = producer_settings(scenario)?;
        add_security(scenario.driver, &scenario.producer_security(), &mut settings)?;
        settings.extend(own.map(|(name, value)| (name.to_owned(), value.to_string())));
        let [topic] = job.topics_of(number)[..] else { return Err(several_topics()) };
        Self::connect(with, process, topic, settings)
    }

    /// Has a consumer of these partitions, from these offsets on, connect.
    pub(crate) fn consumer(
        with: Equipment<'_>,
        process: &Process,
        subscription: usize,
        parts: &[TopicPart],
    ) -> Result<Self> {
        let job = with.job;
        let [TopicPart { number, name, starts }] = parts else { return Err(several_topics()) };
        let places: Vec<_> = starts.iter().map(|(index, at)| format!("{index}:{at}")).collect();
        let mut settings = consumer_settings(&job.scenario)?;
        add_security(job.scenario.driver, &job.scenario.consumer_security(), &mut settings)?;
        settings.insert(".assign".to_owned(), places.join(","));
        settings.insert(".work".to_owned(), (job.scenario.consumer_work_us * 1_000).to_string());
        if job.scenario.joins_groups() {
            let when = if job.joins_first() { "first" } else { "late" };
            settings.insert(".join".to_owned(), when.to_owned());
            settings.insert("group.id".to_owned(), groups::name(job, subscription));
        }
        let mut client = Self::connect(with, process, name, settings)?;
        client.topic = *number;
        Ok(client)
    }

    fn connect(
        with: Equipment<'_>,
        process: &Process,
        topic: &str,
        mut settings: Settings,
    ) -> Result<Self> {
        let job: &Job = with.job;
        if with.records.has_stamp_header() {
            settings.insert(".stamp-header".to_owned(), String::new());
        }
        settings.insert(".topic".to_owned(), topic.to_owned());
        settings.insert("bootstrap.servers".to_owned(), job.servers.clone());
        let events =
            BufReader::with_capacity(BUFFER_BYTES, process.open_client(&settings).map_err(gone)?);
        let mut client = Self {
            name: process.client.clone(),
            run: job.run,
            topic: 0,
            events,
            has_started: false,
            settings: Settings::new(),
        };
        client.events.get_ref().set_read_timeout(Some(READ_TIMEOUT)).map_err(gone)?;
        while client.event()?[0] == SETTINGS {
            let line = client.text()?;
            let Some((name, value)) = line.split_once('=') else { continue };
            let value = quantity::acks(value)
                .ok()
                .filter(|_| name == "acks")
                .unwrap_or_else(|| value.to_owned());
            client.settings.insert(name.to_owned(), value);
        }
        Ok(client)
    }

    /// Tells it when the load starts, unless it knows.
    fn start(&mut self, clock: Clock) -> Result<()> {
        if std::mem::replace(&mut self.has_started, true) {
            return Ok(());
        }
        let start_ns = ClockAnchor::wall().ns_at(clock.start());
        self.events.get_ref().write_all(&start_ns.to_be_bytes()).map_err(gone)
    }

    /// Waits a moment for one.
    fn has_event(&mut self) -> io::Result<bool> {
        if !self.events.buffer().is_empty() {
            return Ok(true);
        }
        self.events.get_ref().set_read_timeout(Some(CANCEL_CHECK_INTERVAL))?;
        let failure = self.events.fill_buf().err().map(|error| error.kind());
        self.events.get_ref().set_read_timeout(Some(READ_TIMEOUT))?;
        Ok(!matches!(failure, Some(io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)))
    }

    fn event(&mut self) -> Result<[u64; 6]> {
        let mut words = [[0; 8]; 6];
        self.events.read_exact(words.as_flattened_mut()).map_err(gone)?;
        match words.map(u64::from_be_bytes) {
            [ERROR, ..] => Err(ClientError::invalid(self.text()?).during(&self.name)),
            event => Ok(event),
        }
    }

    fn text(&mut self) -> Result<String> {
        let mut line = String::new();
        self.events.read_line(&mut line).map_err(gone)?;
        Ok(line.trim_end().to_owned())
    }

    fn read_results(&mut self, share: &mut Share<'_>) -> Result<()> {
        let mut told = 0;
        loop {
            share.go_on()?;
            if !self.has_event().map_err(gone)? {
                continue;
            }
            let [kind, words @ ..] = self.event()?;
            if kind == REQUESTS {
                share.handed.requests = Requests::new(words);
                continue;
            }
            let [sequence, times @ ..] = words;
            if kind == DONE {
                let text =
                    format!("{} reported results for only {told} of {sequence} records", self.name);
                return if told == sequence {
                    Ok(())
                } else {
                    Err(ClientError::new(Kind::Protocol, text))
                };
            }
            let failure = (kind == FAILED).then(|| self.text()).transpose()?;
            let [due, handed, accepted, acknowledged] = times.map(Duration::from_nanos);
            let way = Way { due, handed, accepted, closed: accepted, sent: accepted, acknowledged };
            let stamp = Stamp { producer: share.number, sequence, due };
            share.note([(stamp, way, 1)], failure.as_deref());
            told += 1;
        }
    }
}

impl Producing for Client {
    fn client(&self) -> String {
        self.name.clone()
    }

    fn produce(&mut self, share: &mut Share<'_>) -> Result<()> {
        share.handed.settings.clone_from(&self.settings);
        self.start(share.clock)?;
        let (socket, job) = (self.events.get_ref().try_clone().map_err(gone)?, share.job);
        thread::scope(|scope| {
            if job.scenario.mode == Mode::Paced {
                let instants = job.arrivals.of_producer(share.number);
                // Where this fails, so does the reading of events.
                scope.spawn(|| send_schedule(&socket, instants));
            }
            let taken = self.read_results(share);
            let _down_already = socket.shutdown(Shutdown::Both);
            taken
        })
    }
}

impl Consuming for Client {
    fn leave(&mut self, clock: Clock, arrivals: &mut Vec<Arrival>) {
        if self.start(clock).is_ok() && self.events.get_ref().write_all(&[0; 8]).is_ok() {
            // The driver closes the connection once it has left.
            while self.poll(clock, arrivals).is_ok() {}
        }
    }

    fn poll(&mut self, clock: Clock, arrivals: &mut Vec<Arrival>) -> Result<()> {
        self.start(clock)?;
        let [DELIVERED, place, first, second, key, at_ns] = self.event()? else { return Ok(()) };
        let head = [first, second].map(u64::to_be_bytes);
        arrivals.extend(Stamp::read(self.run, head.as_flattened()).map(|stamp| Arrival {
            topic: self.topic,
            partition: i32::try_from(place >> 32).unwrap_or(0),
            stamp,
            key: (key != u64::MAX).then_some(key),
            bytes: usize::try_from(place & u64::from(u32::MAX)).unwrap_or(0),
            readable: None,
            delivered: Duration::from_nanos(at_ns),
        }));
        Ok(())
    }
}

impl Drop for Client {
    /// Waits until a consumer has left, or it would fetch from a topic that is being deleted. The
    /// socket of a producer is shut by now.
    fn drop(&mut self) {
        if self.has_started && self.events.get_ref().write_all(&[0; 8]).is_ok() {
            let _gone_either_way = io::copy(&mut self.events, &mut io::sink());
        }
    }
}

/// As far ahead as the socket takes it.
fn send_schedule(socket: &TcpStream, instants: impl Iterator<Item = Duration>) -> io::Result<()> {
    let mut out = BufWriter::new(socket);
    for due in instants {
        out.write_all(&nanoseconds(due).to_be_bytes())?;
    }
    out.flush()?;
    socket.shutdown(Shutdown::Write)
}

fn several_topics() -> ClientError {
    ClientError::invalid("only the native driver lets a client use several topics")
}

fn gone(error: io::Error) -> ClientError {
    ClientError::from_io("the driver process", &error)
}
