//! One connection: bytes in, frames cut, requests run, answers out in request order.
//!
//! Owns the order of a connection: Produce takes its place in each log as it arrives and may wait
//! for the disk while later ones arrive. Requests to coordinators do the same among themselves
//! (`overlap`), and everything else runs in turn. A Fetch stops waiting when another response is
//! due (`held_fetch`). Knows neither files nor partitions. Whatever a client sends, the worst that
//! happens is that its own connection closes.

mod admission;
mod budget;
mod controller;
mod counts;
mod frames;
mod held_fetch;
mod login;
mod memory;
pub(crate) mod moves;
mod overlap;
mod overload;
mod probe;
mod reader;
pub(crate) mod rebalance;
mod receive;
mod slow_client;
mod socket_buffer;
pub(crate) mod sweep;
#[cfg(test)]
mod tests;
mod unsent_records;
mod usage;
mod wait;
mod writer;

use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::{BTreeMap, VecDeque},
    fmt, io,
    pin::pin,
    rc::{Rc, Weak},
    time::Duration,
};

use millrace_engine::{
    io::{
        Clock,
        buf::{Chain, Pool, TailBuf},
        net::Stream,
        runtime::MemoryScale,
    },
    shard::{message::Arrival, semaphore::Semaphore, signal::Signal},
};

use self::{
    admission::{Admitted, Producer, Producers},
    budget::{RequestBudget, Reservation},
    counts::Place,
    frames::Frames,
    memory::MemoryUse,
    moves::Moving,
    overlap::Overlapping,
    probe::Probe,
    slow_client::RequestRate,
    socket_buffer::{SocketBuffer, SocketGrowth},
    unsent_records::UnsentRecords,
    usage::Usage,
    wait::{Wait, pause_reading},
};
pub(crate) use self::{controller::ControllerConnections, counts::ConnectionCounts, reader::serve};
use crate::{
    handler::{self, Broker, Peer, ProduceTimeout, QuotaCharge, produce},
    limits,
    recorder::Seat,
    security::{Admission, Ticket, tls::Transport},
    wire::{ApiKey, Cursor, DecodeError, InvalidRequest, RequestHeader},
};

/// A request whose answer is due after those before it.
enum Work {
    /// Appended or on its way to its owners; the answer follows when the acks rule holds.
    Produce(produce::Started),
    /// The same for the batches of a mirror.
    Mirror(produce::mirrored::Started),
    /// Still to be run; the frame is a copy outside the receive buffers.
    Run(Chain),
    /// Running in a task of its own.
    Overlapping(Overlapping),
}

/// Work in its place in the connection's order.
struct Queued {
    work: Work,
    /// Memory that it takes until it is answered, in bytes.
    bytes: usize,
    api: ApiKey,
    /// When its last bytes were read, on the monotonic clock.
    received_ns: u64,
}

/// What the reading and the writing task of a connection share.
struct Shared {
    /// Its key in the list of its shard's connections.
    number: u64,
    broker: Rc<Broker>,
    /// All connections of the shard, this one among them.
    connections: Rc<Connections>,
    stream: Stream,
    peer: Peer,
    /// Set after a TLS handshake.
    tls: OnceCell<Transport>,
    /// Held until the client has authenticated.
    ticket: RefCell<Option<Rc<Ticket>>>,
    queue: RefCell<VecDeque<Queued>>,
    /// Fired by the reader when there is work, or when there will be no more.
    came: Signal,
    /// Fired by the writer when work is done.
    done: Signal,
    /// Requests read and not yet answered.
    open: Cell<usize>,
    /// Those of them that are [`Work::Overlapping`].
    overlapping: Cell<usize>,
    /// When its consumer last validated a position, on the monotonic clock.
    validated_ns: Cell<Option<u64>>,
    /// Set by the reader at the end of input and by the writer when sending failed.
    closing: Cell<bool>,
    /// Fired together with `closing`.
    closed: Signal,
    /// Fired to make the reader look up: to close, or to let go of shared receive buffers.
    nudge: Signal,
    /// Whether the reader waits, and reads nothing.
    wait: Wait,
    /// When bytes came last, on the monotonic clock.
    heard_ns: Cell<u64>,
    /// The timeout of the Produce request whose response is next.
    produce_timeout: ProduceTimeout,
    /// The received bytes that the reader holds, since the first of them.
    begun: MemoryUse,
    /// Of those, the whole request that it is starting.
    starting_bytes: Cell<usize>,
    /// The memory of the current request, if that has arrived under overload.
    reservation: RefCell<Option<Reservation>>,
    request_rate: RequestRate,
    socket_buffer: SocketBuffer,
    probe: Probe,
    producer: Producer,
    /// Memory of the requests that are read and not yet answered, since there were none.
    queued: MemoryUse,
    /// Of that, what the one takes that has no place in the queue yet, in bytes.
    taking_bytes: Cell<usize>,
    /// Memory of an answer that the client has not taken, since it last read.
    unsent: MemoryUse,
    /// Of that, what lies outside the pools.
    unsent_own: MemoryUse,
    unsent_records: UnsentRecords,
    /// The last value of [`Stream::send_progress`].
    send_progress: Cell<u32>,
    usage: Usage,
    moving: Moving,
}

impl Shared {
    /// Ends it once what it is owed is sent, but for what only reads and is not done yet. Looks at
    /// no other connection.
    fn close(&self) {
        self.closing.set(true);
        self.begun(0);
        self.closed.fire();
        self.came.fire();
        self.done.fire();
        self.nudge.fire();
    }

    async fn send(&self, plain: &Chain) -> io::Result<()> {
        match self.tls.get() {
            None => self.stream.send(plain).await,
            Some(tls) => Box::pin(tls.send(&self.stream, plain)).await.inspect_err(|error| {
                error.get_ref().inspect(|cause| self.end_for_tls(cause));
            }),
        }
    }

    /// Logs a TLS error, and ends the connection with its alert.
    fn end_for_tls(&self, cause: &dyn fmt::Display) {
        if !self.closing.get() {
            let now_ns = self.broker.shard.env().monotonic_ns();
            self.broker.recorder.tls_failed(self.peer.address, now_ns, cause);
        }
        self.end();
    }

    /// Closes without waiting for answers to be taken.
    fn end(&self) {
        self.close();
        if !self.moving.has_left() {
            self.tls.get().inspect(|tls| tls.close(&self.stream));
            self.stream.shutdown();
        }
    }
}

/// The connections that one shard serves.
pub(crate) struct Connections {
    broker: Rc<Broker>,
    /// How the bounds on the sums below shrink under a memory limit.
    memory_scale: MemoryScale,
    /// The connections of all shards.
    counts: ConnectionCounts,
    /// Those that have not authenticated yet.
    admission: Rc<Admission>,
    /// Those that live.
    list: RefCell<BTreeMap<u64, Weak<Shared>>>,
    /// The number of the connection that came last.
    last: Cell<u64>,
    /// The requests that they have started.
    requests: Cell<u64>,
    /// Bytes of begun frames that they hold together.
    begun_bytes: Cell<usize>,
    budget: RequestBudget,
    producers: Producers,
    socket_growth: Rc<SocketGrowth>,
    /// Memory of requests that are not yet answered, together.
    queued_bytes: Cell<usize>,
    /// Large requests take turns to wait for that memory.
    queue_turn: Semaphore,
    /// When one of them last found enough.
    queue_moved_ns: Cell<u64>,
    /// Memory of answers that their clients have not taken, together.
    unsent_bytes: Cell<usize>,
    /// Of that, what lies outside the pools.
    unsent_own_bytes: Cell<usize>,
    /// Readers that wait.
    waiting: Cell<usize>,
    /// Fetches that are running.
    held_fetches: Cell<usize>,
}

impl Connections {
    /// No connections yet, on one of the shards that share `counts`.
    pub(crate) fn new(
        broker: Rc<Broker>,
        memory_scale: MemoryScale,
        counts: ConnectionCounts,
    ) -> Rc<Self> {
        Rc::new(Self {
            counts,
            admission: Admission::new(
                memory_scale.apply(limits::UNAUTHENTICATED_BYTES_PER_SHARD),
                Duration::from_millis(broker.config.security.authentication_timeout_ms),
            ),
            socket_growth: SocketGrowth::new(
                memory_scale.apply(limits::SOCKET_GROWTH_BYTES_PER_SHARD),
                &broker.config,
            ),
            producers: Producers::new(&broker),
            broker,
            memory_scale,
            list: RefCell::default(),
            last: Cell::new(0),
            requests: Cell::new(0),
            begun_bytes: Cell::new(0),
            budget: RequestBudget::new(memory_scale),
            queued_bytes: Cell::new(0),
            queue_turn: Semaphore::new(1),
            queue_moved_ns: Cell::new(0),
            unsent_bytes: Cell::new(0),
            unsent_own_bytes: Cell::new(0),
            waiting: Cell::new(0),
            held_fetches: Cell::new(0),
        })
    }

    /// A place for a new connection, or `None` if all shards together have `limit` of them.
    pub(crate) fn take_place(&self, limit: usize) -> Option<Place> {
        self.counts.take_of_node(limit)
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.list.borrow().len()
    }

    /// Whether some connection is still owed answers.
    pub(crate) fn is_busy(&self) -> bool {
        !self.list.borrow().is_empty()
    }

    fn next_number(&self) -> u64 {
        self.last.update(|last| last + 1);
        self.last.get()
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.connections.list.borrow_mut().remove(&self.number);
        self.broker.recorder.disconnected(self.peer.listener);
    }
}

impl Shared {
    fn new(connections: &Rc<Connections>, arrival: Arrival, seat: Option<Seat>) -> Rc<Self> {
        connections.broker.recorder.connected(arrival.listener);
        let peer = connections.broker.new_peer(arrival.listener, arrival.accepted.peer());
        let stream = Stream::attach(arrival.accepted);
        let shared = Self::of(connections, stream, peer, Usage::new(seat), Probe::default());
        shared.socket_buffer.start(&shared.stream);
        shared
    }

    fn of(
        connections: &Rc<Connections>,
        stream: Stream,
        peer: Peer,
        usage: Usage,
        probe: Probe,
    ) -> Rc<Self> {
        let broker = connections.broker.clone();
        let now_ns = broker.shard.env().monotonic_ns();
        let number = connections.next_number();
        let socket_buffer = SocketBuffer::new(connections.socket_growth.clone());
        let shared = Rc::new(Self {
            number,
            peer,
            broker,
            connections: connections.clone(),
            stream,
            tls: OnceCell::new(),
            ticket: RefCell::default(),
            queue: RefCell::default(),
            came: Signal::default(),
            done: Signal::default(),
            open: Cell::new(0),
            overlapping: Cell::new(0),
            validated_ns: Cell::new(None),
            closing: Cell::new(false),
            closed: Signal::default(),
            nudge: Signal::default(),
            wait: Wait::default(),
            heard_ns: Cell::new(now_ns),
            produce_timeout: ProduceTimeout::default(),
            begun: MemoryUse::default(),
            starting_bytes: Cell::new(0),
            reservation: RefCell::default(),
            request_rate: RequestRate::default(),
            socket_buffer,
            probe,
            producer: Producer::default(),
            queued: MemoryUse::default(),
            taking_bytes: Cell::new(0),
            unsent: MemoryUse::default(),
            unsent_records: UnsentRecords::default(),
            send_progress: Cell::new(0),
            unsent_own: MemoryUse::default(),
            usage,
            moving: Moving::default(),
        });
        connections.list.borrow_mut().insert(number, Rc::downgrade(&shared));
        shared
    }
}

/// Starts one request, and waits until the next may start; `false` when the connection is to be
/// closed. `frames` holds what came behind it.
async fn take(shared: &Rc<Shared>, frames: &mut Frames, frame: Chain) -> bool {
    let frame_bytes = frame.len();
    shared.starting_bytes.set(frame_bytes);
    shared.connections.producers.take_turn(shared.broker.shard.env(), frame_bytes).await;
    let started = pause_reading(shared, frames, pin!(start(shared, frame))).await;
    shared.release_request();
    let Some((kind, queued)) = started else { return false };
    let overlaps = matches!(queued.work, Work::Overlapping(_));
    if !shared.enqueue(queued) {
        return false;
    }
    if overlaps {
        pause_reading(shared, frames, overlap::placed(shared)).await;
    }
    let may_pipeline = match kind {
        _ if overlaps => !shared.connections.is_queue_short(),
        handler::Kind::Produce => !shared.connections.is_queue_short(),
        handler::Kind::Fetch | handler::Kind::Member => {
            frame_bytes <= limits::WAITING_REQUEST_BYTES
        }
        handler::Kind::Plain => false,
    };
    let open_max = if may_pipeline { limits::REQUESTS_OPEN_PER_CONNECTION } else { 1 };
    pause_reading(shared, frames, wait_for(shared, || shared.open.get() < open_max)).await
        && !shared.peer.login.has_failed()
}

/// Hands a Produce request to its partitions, or prepares any other request for the queue.
async fn start(shared: &Rc<Shared>, mut frame: Chain) -> Option<(handler::Kind, Queued)> {
    let (broker, peer) = (&shared.broker, &shared.peer);
    let (row, header) = header_of(shared, &frame)?;
    let (api, frame_bytes, received_ns) = (header.key, frame.len(), shared.heard_ns.get());
    shared.usage.count_request(&header, frame_bytes, received_ns);
    shared.connections.requests.update(|count| count + 1);
    shared.moving.note_request(row.kind);
    // The frame may have waited in the buffer, so the time of its arrival does not count.
    peer.admits(api, broker.shard.env()).then_some(())?;
    // The first request of a connection comes before the kernel has grown its buffer.
    if matches!(api, ApiKey::ApiVersions | ApiKey::Produce) {
        let burst_bytes = QuotaCharge::producer_burst(broker, peer, &header);
        let is_charged = !api.is_mirror_request(header.version);
        shared.socket_buffer.set_quota(&shared.stream, burst_bytes.filter(|_| is_charged));
    }
    let keeps = |bytes| shared.takes(bytes);
    let (bytes, work) = match row.kind {
        handler::Kind::Produce if api.is_mirror_request(header.version) => {
            await_overlapping(shared, &mut frame).await;
            let admitted = admission::admit(shared, &mut frame).await;
            let mut started =
                Box::pin(produce::mirrored::start(broker, peer, frame, keeps)).await?;
            admitted.map(Admitted::handed_over).into_iter().for_each(|it| started.hold(it));
            (started.held_bytes(), Work::Mirror(started))
        }
        // What was sent before it is answered, or waits as it may: a Produce or a Fetch.
        handler::Kind::Produce => {
            let quota = QuotaCharge::of(broker, peer, &header);
            await_overlapping(shared, &mut frame).await;
            let admitted = admission::admit(shared, &mut frame).await;
            if shared.closing.get()
                || (shared.probe.take_due() && Box::pin(probe::has_left(shared, &frame)).await)
            {
                return None;
            }
            let start = pin!(produce::start(broker, peer, frame, keeps));
            let mut started = quota.measure(broker.shard.env(), start).await?;
            admitted.map(Admitted::handed_over).into_iter().for_each(|it| started.hold(broker, it));
            let told_ms = quota.produced(broker, peer, frame_bytes, started.is_answered());
            started.tell_throttle_time(told_ms);
            (started.held_bytes(), Work::Produce(started))
        }
        // Requests that wait their turn leave the shared receive buffers.
        handler::Kind::Fetch | handler::Kind::Member | handler::Kind::Plain => {
            shared.probe.take_due();
            let copy = moved_out(broker.shard.pool(), frame);
            let bytes = copy.pinned_bytes().max(frame_bytes * row.memory_factor);
            let is_large = bytes > limits::UNRESERVED_REQUEST_BYTES;
            if is_large {
                Box::pin(shared.wait_for_queue(bytes)).await;
            }
            if row.kind != handler::Kind::Plain {
                peer.is_crowding.set(is_large && shared.connections.is_queue_crowded());
            }
            match overlap::is_possible(shared, api, frame_bytes) {
                true => (bytes, Work::Overlapping(overlap::start(shared, api, copy))),
                false => (bytes, Work::Run(copy)),
            }
        }
    };
    Some((row.kind, Queued { work, bytes, api, received_ns }))
}

/// Lets a Produce request wait for the requests to coordinators before it, such as the one that
/// adds its partition to a transaction. It holds no receive buffers meanwhile.
async fn await_overlapping(shared: &Rc<Shared>, frame: &mut Chain) {
    if shared.overlapping.get() > 0 {
        let waiting = async {
            *frame = produce::moved_out(shared.broker.shard.env(), std::mem::take(frame)).await;
            overlap::answered(shared).await;
        };
        Box::pin(waiting).await;
    }
}

/// The header of a request and the row of its API. A request without them is logged.
fn header_of<'a>(
    shared: &Shared,
    frame: &'a Chain,
) -> Option<(&'static handler::Row, RequestHeader<'a>)> {
    let found = RequestHeader::read(&mut Cursor::new(frame)).and_then(|header| {
        let row = handler::row_of(header.key).ok_or(DecodeError::UnknownApi(header.key.code()))?;
        Ok((row, header))
    });
    let invalid = |error| InvalidRequest::of_frame(frame, error);
    found.map_err(|error| shared.broker.report_invalid(&shared.peer, &invalid(error))).ok()
}

/// A copy of a request outside the shared receive buffers. Most are small and find a small buffer
/// in the pool; what finds none without the pool's reserve takes memory for itself.
fn moved_out(pool: &Pool, frame: Chain) -> Chain {
    let pooled = pool.leaves_reserve(frame.len()).then(|| pool.take(frame.len())).flatten();
    let fitting = pooled.filter(|buffer| buffer.spare() >= frame.len());
    let mut copy = fitting.unwrap_or_else(|| TailBuf::unpooled(frame.len()));
    copy.append_all(&frame);
    Chain::from(copy.freeze())
}

/// Waits for the writer until `holds`; `false` when the connection closes meanwhile.
async fn wait_for(shared: &Rc<Shared>, holds: impl Fn() -> bool) -> bool {
    while !holds() {
        if shared.closing.get() {
            return false;
        }
        shared.done.rearm();
        shared.done.wait().await;
    }
    !shared.closing.get()
}
