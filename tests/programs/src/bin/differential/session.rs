//! One broker's side of the script: it is asked, and what it answers is written down by the name of
//! the call.
//!
//! Speaks by way of `kafka-wire` alone, so that no mistake of our own codec can hide here, and does
//! not know whose broker it is. A connection that ends, and an answer that does not come or cannot
//! be read, is an answer like any other; the next call has a new connection.

use std::{
    fmt::Debug,
    io::{self, ErrorKind},
    marker::PhantomData,
    net::SocketAddr,
    thread,
    time::{Duration, Instant},
};

use kafka_wire::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeClientQuotasRequest,
    IncrementalAlterConfigsRequest, KafkaMessage, KafkaRequest, OutboundFrameLimits,
    RequestResponsePair,
    alter_client_quotas_request::{EntityData as Entity, EntryData as Entry, OpData as Change},
    describe_client_quotas_request::ComponentData as Part,
    encode_request, response_header_version_for,
};
use kafka_wire_core::{
    ApiKey, ApiVersion, Bytes, BytesMut, DecodeError, DecodeLimits, Decoder, KafkaDecode,
};
use millrace_tests::wire::Connection;

use crate::{filled::filled, masks::masked, value::Value};

/// No request of the script is longer.
const FRAME_CAP_BYTES: usize = 16 << 20;

/// How long an answer is waited for that is to come to be.
const PATIENCE: Duration = Duration::from_secs(10);

/// Between two looks whether it has.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// APIs that change what Kafka's brokers hear of afterwards.
const CHANGES: [ApiKey; 7] = [
    AlterClientQuotasRequest::API_KEY,
    AlterConfigsRequest::API_KEY,
    AlterPartitionReassignmentsRequest::API_KEY,
    CreatePartitionsRequest::API_KEY,
    CreateTopicsRequest::API_KEY,
    DeleteTopicsRequest::API_KEY,
    IncrementalAlterConfigsRequest::API_KEY,
];

/// What one call was answered.
#[derive(Debug)]
pub(crate) struct Answer {
    /// Its area, what it is for, and its version, such as `topics/create nothing v7`.
    pub call: String,
    /// The answer without what differs by nature.
    pub value: Value,
}

/// An answer, or what came in its place.
type Said<A> = Result<A, Value>;

/// A request on its way over a connection of its own.
pub(crate) struct Pending<R> {
    link: Option<io::Result<Connection>>,
    /// In which the answer is read.
    version: i16,
    request: PhantomData<R>,
}

/// The script's side of one broker.
pub(crate) struct Session {
    /// Where it listens. In a rehearsal nobody does: requests are written, and answers are empty.
    address: Option<SocketAddr>,
    link: Option<Connection>,
    correlation_id: i32,
    area: &'static str,
    answers: Vec<Answer>,
    /// How often it was seen that all changes had come.
    settled: i32,
}

impl Session {
    /// With the broker at that address, or a rehearsal.
    pub(crate) fn new(address: Option<SocketAddr>) -> Self {
        let (link, answers) = (None, Vec::new());
        Self { address, link, correlation_id: 0, area: "", answers, settled: 0 }
    }

    /// The broker's port, or 0 in a rehearsal.
    pub(crate) fn port(&self) -> u16 {
        self.address.map_or(0, |address| address.port())
    }

    /// Goes on to another area of the script.
    pub(crate) fn enter(&mut self, area: &'static str) {
        self.area = area;
    }

    /// All that was answered, in order.
    pub(crate) fn answers(self) -> Vec<Answer> {
        self.answers
    }

    /// Asks in that version and writes the answer down; an empty one where there is none.
    ///
    /// # Panics
    /// The version cannot say what the request does, which a rehearsal finds.
    pub(crate) fn call<R>(&mut self, name: &str, version: i16, request: &R) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        self.call_until(name, version, request, |_| true)
    }

    /// As [`Session::call`], again and again until the answer is the one that is waited for. Only
    /// the last one is written down.
    pub(crate) fn call_until<R>(
        &mut self,
        name: &str,
        version: i16,
        request: &R,
        is_awaited: impl Fn(&R::Response) -> bool,
    ) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        let said = self.until(version, request, is_awaited);
        self.note::<R>(name, version, said)
    }

    /// As [`Session::call`], for what only leads to the next call and is not compared.
    pub(crate) fn ask<R>(&mut self, version: i16, request: &R) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        self.ask_until(version, request, |_| true)
    }

    /// As [`Session::call_until`], not compared either.
    pub(crate) fn ask_until<R>(
        &mut self,
        version: i16,
        request: &R,
        is_awaited: impl Fn(&R::Response) -> bool,
    ) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        self.until(version, request, is_awaited).unwrap_or_default()
    }

    /// Sends a request that has no answer, over the connection of the next call.
    pub(crate) fn tell<R: KafkaRequest>(&mut self, version: i16, request: &R) {
        let frame = self.frame(version, request);
        if let Some(address) = self.address {
            self.link = sent(self.link.take(), address, &frame).ok();
        }
    }

    /// Sends a request that may wait for what is called meanwhile.
    pub(crate) fn begin<R: KafkaRequest>(&mut self, version: i16, request: &R) -> Pending<R> {
        let frame = self.frame(version, request);
        self.begin_as(version, &frame)
    }

    /// Sends bytes that no client would; `version` is that of the answer, if one comes.
    pub(crate) fn begin_as<R>(&mut self, version: i16, frame: &[u8]) -> Pending<R> {
        let link = self.address.map(|address| sent(None, address, frame));
        Pending { link, version, request: PhantomData }
    }

    /// Waits for the answer to what was begun and writes it down.
    pub(crate) fn finish<R>(&mut self, name: &str, pending: Pending<R>) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        let said = match pending.link {
            None => Ok(R::Response::default()),
            Some(Ok(mut link)) => receive::<R>(&mut link, pending.version),
            Some(Err(error)) => Err(failure(&error)),
        };
        self.note::<R>(name, pending.version, said)
    }

    fn note<R>(&mut self, name: &str, version: i16, said: Said<R::Response>) -> R::Response
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        let message = <R::Response as KafkaMessage>::NAME;
        let (value, answer) = match said {
            Ok(answer) => (masked(message, Value::of(&answer)), answer),
            Err(failure) => (failure, R::Response::default()),
        };
        let call = format!("{}/{name} v{version}", self.area);
        self.answers.push(Answer { call, value });
        answer
    }

    fn until<R>(
        &mut self,
        version: i16,
        request: &R,
        is_awaited: impl Fn(&R::Response) -> bool,
    ) -> Said<R::Response>
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let said = self.exchange(version, request);
            let is_last = match &said {
                Ok(answer) => self.address.is_none() || is_awaited(answer),
                Err(_) => true,
            };
            if is_last || Instant::now() >= deadline {
                if CHANGES.contains(&R::API_KEY) {
                    self.settle();
                }
                return said;
            }
            thread::sleep(LOOK_AGAIN);
        }
    }

    /// Waits until the broker acts on all changes so far.
    ///
    /// Kafka's controller answers once a change is written, and its brokers take it up afterwards,
    /// one image after the other. What was changed before a quota that is known is known as well,
    /// and in use once the next image is known.
    pub(crate) fn settle(&mut self) {
        if self.address.is_none() {
            return;
        }
        for _ in 0..2 {
            self.settled += 1;
            let rate = f64::from(self.settled);
            let (kind, name) = ("client-id", "settled");
            let entity =
                filled!(Entity { entity_type: kind.into(), entity_name: Some(name.into()) });
            let change = filled!(Change { key: "producer_byte_rate".into(), value: rate });
            let entry = filled!(Entry { entity: vec![entity], ops: vec![change] });
            let _ = self.exchange(1, &filled!(AlterClientQuotasRequest { entries: vec![entry] }));
            let part = filled!(Part { entity_type: kind.into(), match_: Some(name.into()) });
            let question =
                filled!(DescribeClientQuotasRequest { components: vec![part], strict: true });
            self.ask_until(1, &question, |answer| {
                let entries = answer.entries.iter().flatten();
                entries.flat_map(|entry| &entry.values).any(|value| value.value >= rate)
            });
        }
    }

    fn exchange<R>(&mut self, version: i16, request: &R) -> Said<R::Response>
    where
        R: RequestResponsePair<Response: Default + Debug>,
    {
        let frame = self.frame(version, request);
        let Some(address) = self.address else { return Ok(R::Response::default()) };
        let mut link = sent(self.link.take(), address, &frame).map_err(|error| failure(&error))?;
        let answer = receive::<R>(&mut link, version)?;
        self.link = Some(link);
        Ok(answer)
    }

    fn frame<R: KafkaRequest>(&mut self, version: i16, request: &R) -> BytesMut {
        self.correlation_id += 1;
        let (id, client_id) = (self.correlation_id, Some("differential".into()));
        let mut frame = BytesMut::new();
        let limits = OutboundFrameLimits::new(FRAME_CAP_BYTES);
        let version = ApiVersion::new(version);
        let written = encode_request(&mut frame, id, client_id, request, version, limits);
        if let Err(error) = written {
            panic!("{}: {error}", R::NAME);
        }
        frame
    }
}

/// The connection, or a new one, with the frame on its way.
fn sent(link: Option<Connection>, address: SocketAddr, frame: &[u8]) -> io::Result<Connection> {
    let mut link = match link {
        Some(link) => link,
        None => Connection::open(address)?,
    };
    link.send_raw(frame)?;
    Ok(link)
}

fn receive<R: RequestResponsePair>(link: &mut Connection, version: i16) -> Said<R::Response> {
    let (_, answer) = link.receive().map_err(|error| failure(&error))?;
    let read = read::<R>(answer, ApiVersion::new(version));
    read.map_err(|error| Value::Word(format!("cannot be read: {error}")))
}

/// Reads an answer from behind its correlation id.
fn read<R: RequestResponsePair>(
    answer: Vec<u8>,
    version: ApiVersion,
) -> Result<R::Response, DecodeError> {
    let mut decoder = Decoder::new(Bytes::from(answer), DecodeLimits::default())?;
    if response_header_version_for::<R>(version).is_ok_and(|header| header > 0) {
        decoder.read_tagged_fields()?;
    }
    let answer = <R::Response as KafkaDecode>::decode(&mut decoder, version)?;
    decoder.finish()?;
    Ok(answer)
}

fn failure(error: &io::Error) -> Value {
    let text = match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "no answer".to_owned(),
        ErrorKind::UnexpectedEof
        | ErrorKind::BrokenPipe
        | ErrorKind::ConnectionAborted
        | ErrorKind::ConnectionReset => "the connection ends".to_owned(),
        _ => error.to_string(),
    };
    Value::Word(text)
}
