//! A leader shard's side of one replication link.
//!
//! One task sends all that the feeds of the link have, in one write per round. Reads from disk run
//! beside it. The follower's credit and the link's queue bound what is in flight. A subscription
//! that this shard cannot serve yet waits, because the follower may have heard of an election
//! first.
//!
//! Feeds wait in one lane for each urgency, so a bulk topic delays no light one, and a large
//! backlog delays neither commits nor a small backlog. A lane of backlogs sends only what the
//! follower *stores* in a short time. Credit still returns at the append, because commits need it
//! too.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    rc::Rc,
    time::Duration,
};

use super::{
    calls::{Incoming, Response},
    feed::{Feed, Urgency},
    impairments,
    link_queue::LinkQueue,
    missing_start::lacked_by_both,
    outgoing::Outgoing,
    subscribers::{doubts, leading},
    window::{Charge, Pending},
};
use crate::{
    batch::Header,
    error::Kind,
    io::{
        Env,
        buf::{Chain, Slice},
        link::Link,
        net::BufferKind,
        race,
        scheduler::IoClass,
    },
    limits::{
        LANE_READ_BYTES_PER_SECOND, LANE_READS_MAX, LINK_QUEUE_BYTES, LINK_SHORT_QUEUE_NS,
        PARTITIONS_MAX, RECENTLY_HEARD, REPLICAS_PER_TURN, REPLICATION_READ_BYTES,
        REPLICATION_WINDOW_BYTES, REPLICATION_WINDOW_BYTES_MAX, TRANSACTION_REQUESTS_PER_LINK,
    },
    log::ColdRead,
    peer::{
        frame::{FrameError, FrameReader},
        replication::{IN_SYNC_SINCE_LEVEL, RESPONSE_LEVEL, Subscribe, ToFollower, ToLeader},
    },
    replica::{self, FollowerLog, LeaderLog, Verdict},
    shard::{
        Shard, failure::Failure, partition::role::Outflow, sync::signal::Signal,
        values::produce::Permit,
    },
    types::{Impairment, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicPartition},
};

/// The feeds of one urgency.
struct Lane<E: Env> {
    turns: RefCell<VecDeque<Rc<Feed<E>>>>,
    cold: RefCell<VecDeque<(Rc<Feed<E>>, ColdRead)>>,
    /// Reads that are in progress, or in the pause that the rate limit puts after them.
    reads: Cell<usize>,
    pending: Rc<Pending>,
}

impl<E: Env> Lane<E> {
    fn new(buffer_bytes: usize) -> Self {
        let (turns, cold, reads) = Default::default();
        Self { turns, cold, reads, pending: Pending::new(buffer_bytes) }
    }

    fn is_empty(&self) -> bool {
        self.turns.borrow().is_empty() && self.cold.borrow().is_empty()
    }
}

/// See the module.
pub(super) struct Downstream<E: Env> {
    shard: Shard<E>,
    link: Rc<dyn Link>,
    feeds: RefCell<BTreeMap<u64, Rc<Feed<E>>>>,
    waiting: RefCell<BTreeMap<u64, Subscribe>>,
    /// Feeds that want a turn and are in no lane yet.
    ready: RefCell<VecDeque<Rc<Feed<E>>>>,
    lanes: [Lane<E>; 4],
    /// The size of the last read from disk, which is the estimate for the next one.
    read_bytes: Cell<usize>,
    /// The bytes that the follower lets be in flight.
    window: Cell<usize>,
    outgoing: RefCell<Outgoing>,
    in_flight: RefCell<LinkQueue>,
    /// Whether the follower has sent an empty frame, which asks for a sign of life.
    owes_frame: Cell<bool>,
    /// Whether a timer runs after which the link asks for its turn again.
    is_polling: Cell<bool>,
    /// Requests about transactions that are being served.
    calls: Cell<usize>,
    /// The time since a frame, or a part of a long one, has arrived.
    silent_ms: Cell<u64>,
    /// The time since credit has arrived for what is in flight.
    creditless_ms: Cell<u64>,
    has_work: Signal,
}

impl<E: Env> Downstream<E> {
    pub(super) fn new(shard: Shard<E>, link: Rc<dyn Link>) -> Rc<Self> {
        let buffer_bytes = shard.pool().budget_bytes();
        Rc::new(Self {
            shard,
            link,
            feeds: RefCell::default(),
            waiting: RefCell::default(),
            ready: RefCell::default(),
            lanes: std::array::from_fn(|_| Lane::new(buffer_bytes)),
            read_bytes: Cell::new(REPLICATION_WINDOW_BYTES),
            window: Cell::new(REPLICATION_WINDOW_BYTES),
            outgoing: RefCell::default(),
            in_flight: RefCell::new(LinkQueue::new()),
            owes_frame: Cell::new(false),
            is_polling: Cell::new(false),
            calls: Cell::new(0),
            silent_ms: Cell::new(0),
            creditless_ms: Cell::new(0),
            has_work: Signal::default(),
        })
    }

    /// Serves the link until it ends.
    pub(super) async fn run(self: &Rc<Self>) {
        if let Some(error) =
            race(self.receive(), self.send()).await.filter(|it| *it != FrameError::Closed)
        {
            crate::notice!("millrace: closing a follower's link: {error}");
        }
        self.link.close();
        self.waiting.take();
        self.in_flight.borrow_mut().share(Default::default());
        self.feeds.take().values().for_each(Feed::unsubscribe);
    }

    pub(super) fn tick(self: &Rc<Self>, elapsed_ms: u64, timeout_ms: u64) {
        self.silent_ms.update(|ms| ms + elapsed_ms);
        if self.silent_ms.get() > timeout_ms {
            let name = self.follower().map_or("a follower".into(), |it| format!("broker {}", it.0));
            crate::notice!(
                "millrace: closing the replication link from {name}: nothing has arrived for {} ms",
                self.silent_ms.take()
            );
            self.link.close();
        }
        // Up to 0.6.0, a follower with nothing to acknowledge keeps credit of under one read.
        let is_waiting = self.in_flight.borrow().bytes() > 0;
        self.creditless_ms.update(|ms| if is_waiting { ms + elapsed_ms } else { 0 });
        let is_stalled = self.creditless_ms.get() > timeout_ms / 4;
        if is_stalled {
            self.in_flight.borrow_mut().open_for_old_follower();
            self.resume();
        }
        // A wait for the other shards' links is not the follower's fault.
        let now = Duration::from_nanos(self.shard.env().monotonic_ns());
        let recent_ns = u64::try_from(now.saturating_sub(RECENTLY_HEARD).as_nanos()).unwrap_or(0);
        let waits_since_ns = self.in_flight.borrow_mut().tick(is_stalled, recent_ns);
        self.note_progress(waits_since_ns);
        self.admit_waiting();
        // The high watermark may have begun to wait for a feed with a backlog.
        for urgency in [Urgency::SmallBacklog, Urgency::LargeBacklog] {
            self.lane(urgency).turns.take().into_iter().for_each(|feed| self.queue(feed));
        }
    }

    fn follower(&self) -> Option<NodeId> {
        self.feeds.borrow().values().next().map(|feed| feed.follower())
    }

    fn lane(&self, urgency: Urgency) -> &Lane<E> {
        &self.lanes[urgency as usize]
    }

    /// Counts `bytes` of a backlog as pending in their lane. Also returns the time.
    pub(super) fn charge(&self, urgency: Urgency, bytes: usize) -> (Charge, u64) {
        (self.lane(urgency).pending.charge(bytes), self.shard.env().monotonic_ns())
    }

    /// Has the waiting feeds checked again, after something that limits them has changed.
    fn resume(&self) {
        if !self.lanes.iter().all(Lane::is_empty) {
            self.has_work.fire();
        }
    }

    /// Closes its link, unless that is `link`.
    pub(super) fn close_unless(&self, link: &Rc<dyn Link>) {
        if !Rc::ptr_eq(&self.link, link) {
            self.link.close();
        }
    }

    pub(super) fn queue(&self, feed: Rc<Feed<E>>) {
        self.ready.borrow_mut().push_back(feed);
        self.has_work.fire();
    }

    pub(super) fn forget(&self, session: u64) {
        self.feeds.borrow_mut().remove(&session);
        self.resume();
    }

    /// Adds a message to the next frame.
    pub(super) fn push(&self, message: ToFollower, payload: &Chain) {
        self.outgoing.borrow_mut().push(message, payload);
        self.in_flight.borrow_mut().add(payload.len(), false);
        self.has_work.fire();
    }

    /// See [`Outgoing::push_batches`].
    pub(super) fn push_batches(
        &self,
        batches: &Chain,
        urgency: Urgency,
        records: impl Fn(u32) -> ToFollower,
    ) -> Option<Header> {
        let in_flight = &mut *self.in_flight.borrow_mut();
        match urgency {
            Urgency::Light => in_flight.add_light(batches.len()),
            _ => in_flight.add(batches.len(), urgency.is_awaited()),
        }
        self.has_work.fire();
        self.outgoing.borrow_mut().push_batches(batches, records)
    }

    /// See [`LinkQueue::is_filled_by_producers`].
    pub(super) fn is_filled_by_producers(&self) -> bool {
        self.in_flight.borrow().is_filled_by_producers()
    }

    async fn receive(self: &Rc<Self>) -> FrameError {
        let (mut reader, mut subscribed) = (FrameReader::new(self.link.clone()), 0);
        loop {
            let (mut messages, mut payload) =
                match reader.next::<Vec<ToLeader>>(|| self.silent_ms.set(0)).await {
                    Ok(frame) => frame,
                    Err(error) => return error,
                };
            if messages.is_empty() {
                self.owes_frame.set(true);
                self.has_work.fire();
            }
            // A grant must not pass for the credit of records that this frame has asked for.
            messages.sort_by_key(|message| !matches!(message, ToLeader::Credit { .. }));
            for message in messages {
                // This is before a request, so that its withdrawal follows in the same turn.
                subscribed += usize::from(matches!(message, ToLeader::Subscribe(_)));
                if subscribed > REPLICAS_PER_TURN {
                    subscribed = 1;
                    self.shard.env().yield_now().await;
                }
                if !self.take(message, &mut payload) {
                    return FrameError::Corrupt;
                }
            }
            self.resume();
        }
    }

    /// Returns `false` if the message breaks the protocol.
    fn take(self: &Rc<Self>, message: ToLeader, payload: &mut Chain) -> bool {
        let feed = |session| self.feeds.borrow().get(&session).cloned();
        match message {
            ToLeader::Subscribe(request) if !self.link.may_be(request.node) => return false,
            ToLeader::Subscribe(request) => {
                let is_new = feed(request.session).is_none();
                if is_new && !self.admit(&request) {
                    self.waiting.borrow_mut().insert(request.session, request);
                }
                return is_new && self.waiting.borrow().len() <= PARTITIONS_MAX;
            }
            ToLeader::Unsubscribe { session } => {
                self.waiting.borrow_mut().remove(&session);
                if let Some(feed) = feed(session) {
                    // A follower on a full disk unsubscribes at once, to get only the offsets.
                    feed.deliver(&Chain::new());
                    feed.unsubscribe();
                }
            }
            ToLeader::Ack { session, ack_end, log_start } => {
                return feed(session).is_none_or(|it| {
                    it.acknowledge(Offset(ack_end), Offset(log_start), self.shard.env())
                });
            }
            ToLeader::Call { call, bytes } => {
                return self.serve_call(call, bytes as usize, payload);
            }
            ToLeader::Credit { bytes } => self.take_credit(bytes as usize),
            ToLeader::Impaired { node, .. } if !self.link.may_be(node) => return false,
            ToLeader::Impaired { topic, partition, node, is_stalled } => {
                let (topic, partition) = (TopicId(topic), PartitionIndex(partition));
                let it = if is_stalled { Impairment::Stalled } else { Impairment::Slow };
                impairments::note(
                    &self.shard,
                    TopicPartition { topic, partition },
                    NodeId(node),
                    it,
                );
            }
        }
        true
    }

    /// The follower makes progress, although it has stored nothing of this link since then.
    fn note_progress(&self, since_ns: Option<u64>) {
        if let Some((node, since_ns)) = self.follower().zip(since_ns) {
            let lag_ms = (self.shard.env().monotonic_ns() - since_ns) / 1_000_000;
            self.shard.replicator().pace.borrow_mut().note_progress(Some(node), lag_ms);
        }
    }

    /// Credit beyond what is in flight enlarges the window.
    fn take_credit(&self, bytes: usize) {
        self.creditless_ms.set(0);
        let granted = self.in_flight.borrow_mut().release(bytes, self.shard.env().monotonic_ns());
        if bytes == 0 {
            // The follower is still receiving a long frame.
            return self.note_progress(self.in_flight.borrow().oldest_ns());
        }
        let window = (self.window.get() + granted).min(REPLICATION_WINDOW_BYTES_MAX);
        // The follower grants once. The listener has applied an explicit buffer size already.
        if self.window.replace(window) == REPLICATION_WINDOW_BYTES
            && window > REPLICATION_WINDOW_BYTES
            && self.shard.image().config().socket_buffers().send_bytes.is_none()
            && let Some(socket) = self.link.socket()
            && let Some(bytes) = BufferKind::Send.for_window(window)
        {
            socket.set_buffer(BufferKind::Send, bytes);
        }
    }

    /// Serves the request in the first `bytes` of `payload`, and takes them off. Returns `false` if
    /// it breaks the protocol.
    fn serve_call(self: &Rc<Self>, call: u64, bytes: usize, payload: &mut Chain) -> bool {
        if bytes > payload.len() || self.calls.get() >= TRANSACTION_REQUESTS_PER_LINK {
            return false;
        }
        let Some((target, request)) = Incoming::decode(&payload.sub(0..bytes).to_vec()) else {
            return false;
        };
        *payload = payload.sub(bytes..payload.len());
        self.calls.update(|calls| calls + 1);
        let link = self.clone();
        self.shard.env().spawn(async move {
            let is_transaction = matches!(request, Incoming::Transaction(_));
            let reply = link.shard.ask(link.shard.owner(target), request).await;
            let reply = reply.unwrap_or(Err(Failure::NotOwner));
            link.calls.update(|calls| calls - 1);
            if !is_transaction || link.shard.image().protocol_level() >= RESPONSE_LEVEL {
                return link.respond(call, reply);
            }
            let failure = Failure::code_of(&reply);
            let permit = reply.ok().and_then(|bytes| Permit::decode(&bytes));
            let Permit { number, coordinator_epoch } = permit.unwrap_or_default();
            let message = ToFollower::Reply { call, number, coordinator_epoch, failure };
            link.push(message, &Chain::new());
        });
        true
    }

    fn respond(&self, call: u64, response: Response) {
        let failure = Failure::code_of(&response);
        let payload = response.map_or_else(|_| Chain::new(), |it| Slice::copy_of(&it).into());
        let bytes = u32::try_from(payload.len()).expect("a response is small");
        self.push(ToFollower::Response { call, bytes, failure }, &payload);
    }

    /// Other tasks run in between if many can be admitted.
    pub(super) fn admit_waiting(self: &Rc<Self>) {
        let mut waiting = self.waiting.take();
        let admitted =
            waiting.extract_if(.., |_, it| self.admit(it)).take(REPLICAS_PER_TURN).count();
        self.waiting.replace(waiting);
        if admitted == REPLICAS_PER_TURN {
            let link = self.clone();
            self.shard.env().spawn(async move {
                link.shard.env().yield_now().await;
                link.admit_waiting();
            });
        }
    }

    /// Answers a subscription. Returns `false` if it must wait.
    fn admit(self: &Rc<Self>, request: &Subscribe) -> bool {
        assert!(self.link.may_be(request.node), "a follower subscribes only as itself");
        let Some(partition) = leading(&self.shard, request) else { return false };
        let (log, session, node) = (partition.log(), request.session, NodeId(request.node));
        let (start, end) = (Offset(request.log_start), Offset(request.log_end));
        let follower = FollowerLog {
            start,
            end,
            last_epoch: LeaderEpoch(request.last_epoch),
            copied_under: Offset(request.copied_under),
        };
        let leader = LeaderLog {
            start: log.offsets().log_start(),
            end: log.offsets().log_end(),
            compacted_end: log.compacted_end(),
            shared_epoch: log.epoch_end(follower.last_epoch),
            first_epoch_start: log.first_epoch_start(),
        };
        let (is_unverified, is_suspect) =
            doubts(&self.shard, &partition, (node, &follower), &leader);
        let verdict =
            if is_suspect { Verdict::Restart } else { replica::compare(follower, leader) };
        let log_start = leader.start.0;
        let answer = match verdict {
            Verdict::Continue => {
                ToFollower::Accepted { session, compacted_end: leader.compacted_end.0 }
            }
            Verdict::Restart => ToFollower::Restart { session, log_start },
            Verdict::Truncate(epoch, end) => {
                ToFollower::Truncate { session, epoch: epoch.0, end: end.0, log_start }
            }
        };
        let (replicator, image) = (self.shard.replicator(), self.shard.replicator().image());
        if !replicator.missing_starts.admits(&image, &partition, (node, &follower), verdict) {
            return false;
        }
        if let Some(LeaderEpoch(epoch)) = replicator.proofs.in_sync_since(partition.id)
            && image.protocol_level() >= IN_SYNC_SINCE_LEVEL
        {
            self.push(ToFollower::InSyncSince { session, epoch }, &Chain::new());
        }
        self.push(answer, &Chain::new());
        if verdict == Verdict::Continue {
            let unverified_end = is_unverified.then_some(leader.start);
            let lacked = lacked_by_both(&image, &partition, node, start);
            let feed = Feed::new(session, node, end, unverified_end, lacked, &partition, self);
            partition.update_leader(|leader, feeds| {
                feeds
                    .extract_if(.., |old| old.follower() == node)
                    .for_each(|old| old.supersede(&self.link));
                feeds.push(feed.clone());
                leader.subscribed(node, request.incarnation);
                feed.throttle(self.shard.replicator().rate(partition.id, node, leader), 0);
            });
            if self.follower().is_none() {
                self.in_flight.borrow_mut().share(self.shard.inner.context.rates().link_to(node));
            }
            self.feeds.borrow_mut().insert(session, feed.clone());
            feed.request_turn();
        }
        true
    }

    async fn send(self: &Rc<Self>) {
        let mut order = Urgency::ALL;
        loop {
            self.has_work.wait().await;
            for feed in self.ready.borrow_mut().drain(..) {
                if let Some(urgency) = feed.classify() {
                    self.lane(urgency).turns.borrow_mut().push_back(feed);
                }
            }
            // If credit is scarce, each lane gets it first in turn.
            let is_open = self.in_flight.borrow().bytes() < self.usable_bytes(Urgency::Bulk);
            order.into_iter().for_each(|urgency| self.serve_lane(urgency));
            if is_open {
                order.rotate_left(1);
            }
            if self.ready.borrow().is_empty() {
                self.has_work.rearm();
            }
            self.in_flight.borrow_mut().send(|| self.shard.env().monotonic_ns());
            let frames = self.outgoing.borrow_mut().take(self.owes_frame.take());
            if frames.len() >= REPLICATION_READ_BYTES {
                self.resume();
            }
            if !frames.is_empty() && self.link.send(&frames).await.is_err() {
                return;
            }
        }
    }

    /// Adds a lane's part to the next frame, and starts its reads. No read starts while the link is
    /// blocked, so a large window takes no more of this shard's buffers than a small one.
    fn serve_lane(self: &Rc<Self>, urgency: Urgency) {
        let (lane, window) = (self.lane(urgency), self.window.get());
        let in_flight = || self.in_flight.borrow().bytes();
        let until = in_flight() + REPLICATION_READ_BYTES;
        let turn_bytes = self.in_flight.borrow().turn_bytes();
        while in_flight() < self.usable_bytes(urgency).min(until)
            && (urgency.is_awaited() || lane.pending.has_room(window))
            && (urgency == Urgency::Light || (!lane.is_empty() && self.has_turn()))
        {
            if !lane.cold.borrow().is_empty() && self.may_read(urgency) {
                self.start_read(urgency);
                continue;
            }
            let Some(feed) = lane.turns.borrow_mut().pop_front() else { break };
            if let Some(read) = feed.take_turn(turn_bytes) {
                lane.cold.borrow_mut().push_back((feed, read));
            }
        }
    }

    /// Whether the other shards' links leave room. If not, the lanes are served again soon.
    fn has_turn(self: &Rc<Self>) -> bool {
        let has_turn = self.in_flight.borrow_mut().take_turn(|| self.shard.env().monotonic_ns());
        if !has_turn && !self.is_polling.replace(true) {
            let link = self.clone();
            self.shard.env().spawn(async move {
                link.shard.env().sleep(Duration::from_nanos(LINK_SHORT_QUEUE_NS)).await;
                link.is_polling.set(false);
                link.resume();
            });
        }
        has_turn
    }

    /// A lane sends while less than this is in flight.
    fn usable_bytes(&self, urgency: Urgency) -> usize {
        let in_flight = self.in_flight.borrow();
        match urgency == Urgency::Light && in_flight.lets_light_topics_pass() {
            true => self.window.get() + LINK_QUEUE_BYTES,
            false => self.window.get().min(in_flight.limit()),
        }
    }

    fn catch_up_rate(&self) -> u64 {
        self.shard.image().config().cluster.catch_up_bytes_per_second
    }

    /// Reads from disk leave a part of the credit to the tails.
    fn may_read(&self, urgency: Urgency) -> bool {
        let (lane, window) = (self.lane(urgency), self.window.get());
        let quarters = if urgency == Urgency::LargeBacklog { 2 } else { 3 };
        let reads = lane.reads.get();
        let may_add_one = || {
            let is_rate_enough = (reads as u64) < self.catch_up_rate() / LANE_READ_BYTES_PER_SECOND;
            reads < LANE_READS_MAX
                && reads * self.read_bytes.get() < self.in_flight.borrow().limit()
                && lane.pending.has_room(window)
                && (urgency.is_awaited() || is_rate_enough)
                && self.shard.pool().leaves_reserve((reads + 1) * self.read_bytes.get())
        };
        self.in_flight.borrow().bytes() < window / 4 * quarters && (reads == 0 || may_add_one())
    }

    fn start_read(self: &Rc<Self>, urgency: Urgency) {
        let (link, lane) = (self.clone(), self.lane(urgency));
        let Some((feed, read)) = lane.cold.borrow_mut().pop_front() else { return };
        let estimate = lane.pending.charge(self.read_bytes.get());
        assert!(lane.reads.get() < LANE_READS_MAX, "the reads of a lane are bounded");
        lane.reads.update(|reads| reads + 1);
        self.shard.env().spawn(Box::pin(async move {
            let pause = link.read_disk(&feed, read).await;
            drop(estimate);
            if let Some(pause) = pause {
                link.resume();
                link.shard.env().sleep(pause).await;
            }
            link.lane(urgency).reads.update(|reads| reads - 1);
            link.resume();
        }));
    }

    /// Reads for a follower that is behind the tail. Returns the pause that the rate limit needs.
    async fn read_disk(&self, feed: &Rc<Feed<E>>, read: ColdRead) -> Option<Duration> {
        let partition = feed.partition()?;
        let is_awaited = partition.ask_leader(|it| it.waits_for(feed.follower())) == Some(true);
        let read = read.in_class(if is_awaited { IoClass::UrgentRead } else { IoClass::CatchUp });
        let batches = partition.log().read_cold(read).await.unwrap_or_else(|error| {
            if error.kind() == Kind::Corrupt {
                self.shard.replicator().faults.report_damage(&partition, &error);
            }
            Chain::new()
        });
        self.read_bytes.set(batches.len().max(REPLICATION_READ_BYTES));
        feed.deliver(&batches);
        feed.partition()?;
        // The limit must not keep a follower behind producers that are faster.
        let is_gaining = feed.is_gaining(partition.log().offsets().log_end());
        if !is_gaining || partition.ask_leader(|it| it.waits_for(feed.follower()))? {
            return None;
        }
        let limit = self.shard.inner.context.rates().catch_up(feed.follower());
        let now_ns = self.shard.env().monotonic_ns();
        let turn_ns = limit.reserve(batches.len(), self.catch_up_rate() as f64, now_ns);
        Some(Duration::from_nanos(turn_ns.end - now_ns))
    }
}
