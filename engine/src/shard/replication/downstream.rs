//! A leader shard's side of one replication link.
//!
//! One task sends all that the feeds of the link have, in one frame per round. Reads from disk run
//! beside it, one at a time and throttled, so a follower that catches up does not delay the tail.
//! The follower's credit bounds what is in flight. A subscription that this shard cannot serve yet
//! waits, because the follower may have heard of an election first.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    rc::Rc,
    time::Duration,
};

use super::{
    calls::{Incoming, Response},
    feed::Feed,
    hosted,
    missing_start::lacked_by_both,
};
use crate::{
    error::Kind,
    io::{
        Env,
        buf::{Chain, Slice},
        link::Link,
        race,
    },
    limits::{
        PARTITIONS_MAX, PEER_IDLE_MS, REPLICATION_READ_BYTES, REPLICATION_WINDOW_BYTES,
        TRANSACTION_REQUESTS_PER_LINK,
    },
    log::{ColdRead, Event},
    peer::{
        frame::{self, FrameError, FrameReader},
        replication::{IN_SYNC_SINCE_LEVEL, RESPONSE_LEVEL, Subscribe, ToFollower, ToLeader},
    },
    replica::{self, FollowerLog, LeaderLog, Verdict},
    shard::{
        Shard,
        failure::Failure,
        partition::{Partition, role::Outflow},
        sync::signal::Signal,
        values::produce::Permit,
    },
    types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicPartition},
};

/// See the module.
pub(super) struct Downstream<E: Env> {
    shard: Shard<E>,
    link: Rc<dyn Link>,
    feeds: RefCell<BTreeMap<u64, Rc<Feed<E>>>>,
    waiting: RefCell<BTreeMap<u64, Subscribe>>,
    ready: RefCell<VecDeque<Rc<Feed<E>>>>,
    cold: RefCell<VecDeque<(Rc<Feed<E>>, ColdRead)>>,
    /// The header and the payload of the next frame.
    frame: RefCell<(Vec<ToFollower>, Chain)>,
    /// Payload bytes for which the follower has not returned credit.
    in_flight: Cell<usize>,
    /// Whether the follower has sent an empty frame, which asks for a sign of life.
    owes_frame: Cell<bool>,
    /// Requests about transactions that are being served.
    calls: Cell<usize>,
    silent_ms: Cell<u64>,
    has_work: Signal,
    cold_changed: Event,
}

impl<E: Env> Downstream<E> {
    pub(super) fn new(shard: Shard<E>, link: Rc<dyn Link>) -> Rc<Self> {
        Rc::new(Self {
            shard,
            link,
            feeds: RefCell::default(),
            waiting: RefCell::default(),
            ready: RefCell::default(),
            cold: RefCell::default(),
            frame: RefCell::default(),
            in_flight: Cell::new(0),
            owes_frame: Cell::new(false),
            calls: Cell::new(0),
            silent_ms: Cell::new(0),
            has_work: Signal::default(),
            cold_changed: Event::default(),
        })
    }

    /// Serves the link until it ends.
    pub(super) async fn run(self: &Rc<Self>) {
        let sending =
            async { race(self.send(), Box::pin(self.read_disk())).await.unwrap_or_default() };
        if let Some(error) =
            race(self.receive(), sending).await.filter(|it| *it != FrameError::Closed)
        {
            crate::notice!("millrace: closing a follower's link: {error}");
        }
        self.link.close();
        self.feeds.take().values().for_each(Feed::unsubscribe);
    }

    pub(super) fn tick(self: &Rc<Self>, elapsed_ms: u64) {
        self.silent_ms.set(self.silent_ms.get() + elapsed_ms);
        if self.silent_ms.get() > PEER_IDLE_MS {
            self.link.close();
        }
        self.admit_waiting();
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
    }

    /// Adds a message to the next frame.
    pub(super) fn push(&self, message: ToFollower, batches: &Chain) {
        let (messages, payload) = &mut *self.frame.borrow_mut();
        messages.push(message);
        batches.slices().iter().for_each(|slice| payload.push(slice.clone()));
        self.in_flight.set(self.in_flight.get() + batches.len());
        self.has_work.fire();
    }

    async fn receive(self: &Rc<Self>) -> FrameError {
        let mut reader = FrameReader::new(self.link.clone());
        loop {
            let (messages, mut payload) = match reader.next::<Vec<ToLeader>>().await {
                Ok(frame) => frame,
                Err(error) => return error,
            };
            self.silent_ms.set(0);
            if messages.is_empty() {
                self.owes_frame.set(true);
                self.has_work.fire();
            }
            if !messages.into_iter().all(|message| self.take(message, &mut payload)) {
                return FrameError::Corrupt;
            }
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
                return feed(session)
                    .is_none_or(|it| it.acknowledge(Offset(ack_end), Offset(log_start)));
            }
            ToLeader::Call { call, bytes } => {
                return self.serve_call(call, bytes as usize, payload);
            }
            ToLeader::Credit { bytes } => {
                if self.in_flight.get() >= REPLICATION_WINDOW_BYTES / 2 {
                    self.has_work.fire();
                    self.cold_changed.notify();
                }
                self.in_flight.set(self.in_flight.get().saturating_sub(bytes as usize));
            }
        }
        true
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

    pub(super) fn admit_waiting(self: &Rc<Self>) {
        let mut waiting = self.waiting.take();
        waiting.retain(|_, request| !self.admit(request));
        self.waiting.replace(waiting);
    }

    /// The partition of a request, if this shard leads it in the follower's epoch.
    fn leading(&self, request: &Subscribe) -> Option<Rc<Partition<E>>> {
        let (topic, partition) = (TopicId(request.topic), PartitionIndex(request.partition));
        let partition = self.shard.find(TopicPartition { topic, partition })?;
        let is_follower =
            partition.ask_leader(|leader| leader.has_follower(NodeId(request.node)))?;
        // A node of a copied cluster has the follower's ID, but not its registration.
        let image = self.shard.replicator().image();
        image.broker(NodeId(request.node)).filter(|it| it.incarnation == request.incarnation)?;
        // Followers must not truncate to a log that has lost records.
        let is_whole = !partition.log().may_have_lost_its_end();
        (is_follower && is_whole && partition.epoch().0 == request.leader_epoch)
            .then_some(partition)
    }

    /// Whether a follower's records may differ from those before the leader's log start, and
    /// whether it must start again instead of deleting them. After an unclean election they may be
    /// the last copy, and a tiered follower would keep their producers and their open transactions.
    fn doubts(
        &self,
        partition: &Partition<E>,
        (node, follower): (NodeId, &FollowerLog),
        leader: &LeaderLog,
    ) -> (bool, bool) {
        let image = self.shard.replicator().image();
        let Some(state) = hosted(&image, partition.id) else { return (false, false) };
        let may_be_last_copy =
            state.unclean_epoch > Some(follower.last_epoch) && follower.start < leader.start;
        let may_differ = follower.start < follower.end
            && leader.start > Offset(0)
            && leader.shared_epoch.is_none_or(|(_, end)| end <= leader.start)
            && !state.is_electable(node);
        (
            may_differ,
            may_differ && (may_be_last_copy || partition.tier().remote_records().is_some()),
        )
    }

    /// Answers a subscription. Returns `false` if it must wait.
    fn admit(self: &Rc<Self>, request: &Subscribe) -> bool {
        assert!(self.link.may_be(request.node), "a follower subscribes only as itself");
        let Some(partition) = self.leading(request) else { return false };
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
        let (is_unverified, is_suspect) = self.doubts(&partition, (node, &follower), &leader);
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
            self.feeds.borrow_mut().insert(session, feed.clone());
            feed.request_turn();
        }
        true
    }

    async fn send(&self) {
        loop {
            self.has_work.wait().await;
            while self.in_flight.get() < REPLICATION_WINDOW_BYTES
                && self.frame.borrow().1.len() < REPLICATION_READ_BYTES
            {
                let Some(feed) = self.ready.borrow_mut().pop_front() else { break };
                if let Some(read) = feed.take_turn() {
                    self.cold.borrow_mut().push_back((feed, read));
                    self.cold_changed.notify();
                }
            }
            if self.ready.borrow().is_empty() || self.in_flight.get() >= REPLICATION_WINDOW_BYTES {
                self.has_work.rearm();
            }
            let (messages, payload) = self.frame.take();
            let is_due = self.owes_frame.take() || !messages.is_empty();
            if is_due && self.link.send(&frame::encode(&messages, &payload)).await.is_err() {
                return;
            }
        }
    }

    /// Reads for followers that are behind the tail. It leaves half of the credit to the others.
    async fn read_disk(&self) {
        loop {
            let has_credit = || self.in_flight.get() < REPLICATION_WINDOW_BYTES / 2;
            let next = || has_credit().then(|| self.cold.borrow_mut().pop_front())?;
            let (feed, read) = self.cold_changed.wait_for(next).await;
            let Some(partition) = feed.partition() else { continue };
            let batches = partition.log().read_cold(read).await.unwrap_or_else(|error| {
                if error.kind() == Kind::Corrupt {
                    self.shard.replicator().faults.report_damage(&partition, &error);
                }
                Chain::new()
            });
            feed.deliver(&batches);
            // The limit must not keep a follower behind producers that are faster.
            let is_gaining = feed.is_gaining(partition.log().offsets().log_end());
            if is_gaining && partition.ask_leader(|it| it.is_in_isr(feed.follower())) == Some(false)
            {
                let rate = self.shard.image().config().cluster.catch_up_bytes_per_second;
                let (env, rates) = (self.shard.env(), self.shard.inner.context.rates());
                let now_ns = env.monotonic_ns();
                let turn_ns =
                    rates.catch_up(feed.follower()).reserve(batches.len(), rate as f64, now_ns);
                env.sleep(Duration::from_nanos(turn_ns.end - now_ns)).await;
            }
        }
    }
}
