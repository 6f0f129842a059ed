//! Two threads per broker: one that sends requests without waiting, one that takes the answers.
//!
//! Owns the connection. A batch is always in exactly one place: a queue, this thread, or the list
//! of requests in flight, which the receiving thread empties when the connection ends.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use millrace_base::io::buf::Chain;

use super::{
    accumulator::Verdict,
    batch::{Appended, Batch},
    control::spawn,
    request::{Contents, PRODUCE_VERSION_CAP, ProduceOutcome, Request, invalid_response, places},
    state::{Shared, Work},
};
use crate::{
    config::Acks,
    error::{ClientError, Kind, Result},
    link::{Link, Reader, Writer, is_sasl_response},
    wire::ApiKey,
};

/// Requests in order; `None` once the connection has ended.
type InFlight = Arc<Mutex<Option<VecDeque<Request>>>>;

struct Connection {
    writer: Writer,
    in_flight: InFlight,
    /// Passed on by the receiving thread.
    sasl_responses: Receiver<Chain>,
    receiver: Option<JoinHandle<()>>,
}

/// Sends to `node` until the producer stops.
pub(crate) fn run(shared: &Arc<Shared>, node: i32) {
    let mut connection: Option<Connection> = None;
    let mut scratch = Vec::new();
    loop {
        match shared.next_work(node) {
            Work::Stop => return,
            // The receiver then takes the requests in flight back.
            Work::Overdue => drop(connection.take()),
            Work::Send(batches) => {
                if let Some(ended) = connection.take_if(|it| it.has_ended()) {
                    drop(ended);
                }
                if connection.is_none() {
                    match open(shared, node) {
                        Ok(opened) => connection = Some(opened),
                        Err(error) => {
                            unsent(shared, node, batches, &error);
                            continue;
                        }
                    }
                }
                let Some(open) = &mut connection else { continue };
                if let Err(error) = open.renew_session(shared) {
                    connection = None;
                    unsent(shared, node, batches, &error);
                } else if !send(shared, node, open, batches, &mut scratch) {
                    connection = None;
                }
            }
        }
    }
}

fn unsent(shared: &Shared, node: i32, batches: Vec<Batch>, error: &ClientError) {
    let outcome = |batch| (batch, Verdict::Unsent(error.clone()));
    shared.settle(node, batches.into_iter().map(outcome).collect());
}

fn open(shared: &Arc<Shared>, node: i32) -> Result<Connection> {
    let address = shared.lock().nodes.get(&node).map(|node| node.address.clone());
    let address = address
        .ok_or_else(|| ClientError::new(Kind::Unreachable, "the broker left the cluster"))?;
    let (writer, reader) =
        Link::open_secured(&address, &shared.config.client, &shared.security)?.split();
    let in_flight: InFlight = Arc::new(Mutex::new(Some(VecDeque::new())));
    let (theirs, of) = (in_flight.clone(), shared.clone());
    let (sasl, sasl_responses) = mpsc::sync_channel(1);
    let receiver =
        spawn(format!("producer-recv-{node}"), move || receive(&of, node, reader, &theirs, &sasl))?;
    Ok(Connection { writer, in_flight, sasl_responses, receiver: Some(receiver) })
}

impl Connection {
    /// Lists a request that is about to be sent; gives its batches back when it is too late.
    fn expect(&self, request: Request) -> std::result::Result<(), Vec<Batch>> {
        match self.in_flight.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            Some(waiting) => {
                waiting.push_back(request);
                Ok(())
            }
            None => Err(request.batches),
        }
    }

    /// Re-authenticates if that is due. The requests in flight get their responses first.
    fn renew_session(&mut self, shared: &Shared) -> Result<()> {
        if !self.writer.must_reauthenticate() {
            return Ok(());
        }
        let timeout = Duration::from_millis(shared.config.client.request_timeout_ms);
        self.writer.authenticate(&mut |writer, request| {
            writer.write(request)?;
            self.sasl_responses.recv_timeout(timeout).map_err(|error| match error {
                RecvTimeoutError::Timeout => {
                    ClientError::new(Kind::TimedOut, "re-authentication timed out")
                }
                RecvTimeoutError::Disconnected => {
                    ClientError::new(Kind::Unreachable, "the broker closed the connection")
                }
            })
        })
    }

    fn has_ended(&self) -> bool {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner).is_none()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.writer.shutdown();
        if let Some(receiver) = self.receiver.take() {
            // A receiver that panicked has said so on standard error.
            let _ = receiver.join();
        }
    }
}

/// Encodes and sends one request; false when the connection is of no use any more.
fn send(
    shared: &Shared,
    node: i32,
    connection: &mut Connection,
    mut batches: Vec<Batch>,
    scratch: &mut Vec<u8>,
) -> bool {
    let places = places(&shared.lock().queues, &batches);
    let contents = match Contents::of(&places, &mut batches, &shared.config, scratch) {
        Ok(contents) => contents,
        Err(error) => {
            let outcome = |batch| (batch, Verdict::Refused(error.clone()));
            shared.settle(node, batches.into_iter().map(outcome).collect());
            return true;
        }
    };
    let now = Instant::now();
    batches.iter_mut().for_each(|batch| batch.sent = Some(now));
    let mut request = contents.request(&shared.config);
    let mut version_cap = PRODUCE_VERSION_CAP;
    if let Some(transactional) = &shared.transactional {
        request.transactional_id = Some(transactional.id.as_str().into());
        version_cap = transactional.produce_version_cap;
    }
    if shared.config.acks == Acks::None {
        let sent = connection.writer.send(&request, version_cap);
        let verdict = match &sent {
            Ok(_) => Verdict::Appended(Appended::UNKNOWN_OFFSET),
            Err(error) => Verdict::Lost(error.clone()),
        };
        let outcome = |batch| (batch, verdict.clone());
        shared.settle(node, batches.into_iter().map(outcome).collect());
        return sent.is_ok();
    }
    let (id, version) = match connection.writer.next(ApiKey::Produce, version_cap) {
        Ok(next) => next,
        Err(error) => {
            let outcome = |batch| (batch, Verdict::Refused(error.clone()));
            shared.settle(node, batches.into_iter().map(outcome).collect());
            return false;
        }
    };
    // Before the bytes leave, so that the answer finds its request.
    if let Err(batches) = connection.expect(Request { id, version, batches }) {
        let error = ClientError::new(Kind::Unreachable, "the broker closed the connection");
        unsent(shared, node, batches, &error);
        return false;
    }
    // After a failure the connection is dropped, and the receiver gives the request back.
    let is_sent = connection.writer.send_as(id, version, &request).is_ok();
    shared.lock().note_written(node, Instant::now());
    is_sent
}

/// Takes answers until the connection ends, then gives back what is unanswered.
fn receive(
    shared: &Shared,
    node: i32,
    mut reader: Reader,
    in_flight: &InFlight,
    sasl: &SyncSender<Chain>,
) {
    let error = loop {
        match receive_one(shared, node, &mut reader, in_flight, sasl) {
            Ok(()) => {}
            Err(error) => break error,
        }
    };
    let left = in_flight.lock().unwrap_or_else(PoisonError::into_inner).take();
    for request in left.into_iter().flatten() {
        let outcome = |batch| (batch, Verdict::Lost(error.clone()));
        shared.settle(node, request.batches.into_iter().map(outcome).collect());
    }
}

fn receive_one(
    shared: &Shared,
    node: i32,
    reader: &mut Reader,
    in_flight: &InFlight,
    sasl: &SyncSender<Chain>,
) -> Result<()> {
    let frame = reader.receive(None)?;
    if is_sasl_response(&frame) {
        return sasl.try_send(frame).map_err(|_| invalid_response("unexpected SASL response"));
    }
    let mut guard = in_flight.lock().unwrap_or_else(PoisonError::into_inner);
    let waiting = guard.as_mut().ok_or_else(|| invalid_response("the connection is closed"))?;
    let mut answer = ProduceOutcome::take(node, &frame, waiting)?;
    drop(guard);
    let mut state = shared.lock();
    state.throttle(node, answer.throttle_time_ms);
    state.hints.extend(answer.hints.drain(..));
    let outcomes = answer.outcomes(&state.queues);
    drop(state);
    shared.settle(node, outcomes);
    Ok(())
}
