//! A follower shard's side of one replication link. It connects for as long as it has
//! subscriptions or calls about transactions, and sends their messages in one frame per round.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use super::{calls::Calls, subscription::Subscription, window};
use crate::{
    batch::Header,
    io::{
        Env,
        buf::{Chain, Slice},
        link::{Destination, Link},
        net::BufferKind,
        race,
    },
    limits::{
        PEER_CONNECT_TIMEOUT, PEER_FRAME_RECORD_BYTES, PEER_IDLE_MS, PEER_RECONNECT_PAUSE,
        REPLICATION_READ_BYTES, REPLICATION_WINDOW_BYTES,
    },
    peer::{
        frame::{self, FrameError, FrameReader},
        replication::{ToFollower, ToLeader},
    },
    shard::{
        Shard,
        sync::{join::Slot, signal::Signal},
        values::produce::Permit,
    },
};

/// The interval of the empty frames with which both sides show that they are there.
const KEEPALIVE_MS: u64 = PEER_IDLE_MS / 5;

/// The leader times its queue by the credit, so only less than this waits for an acknowledgement.
const PROMPT_CREDIT_BYTES: usize = PEER_FRAME_RECORD_BYTES / 2;

/// See the module.
pub(super) struct Upstream<E: Env> {
    subscriptions: RefCell<BTreeMap<u64, Rc<Subscription<E>>>>,
    ready: RefCell<Vec<Rc<Subscription<E>>>>,
    unsubscribed: RefCell<Vec<u64>>,
    calls: RefCell<Calls>,
    /// Record bytes that have been appended or dropped since the last frame.
    credit: Cell<usize>,
    /// The bytes by which the window of the current connection was enlarged.
    granted: Cell<usize>,
    /// The time since the last byte came, since the last whole frame, since the last keepalive, and
    /// without a subscription.
    silent_ms: Cell<u64>,
    frameless_ms: Cell<u64>,
    keepalive_ms: Cell<u64>,
    unused_ms: Cell<u64>,
    /// The leader must hear that a long frame is still arriving. Credit of no bytes says that.
    owes_progress: Cell<bool>,
    has_work: Signal,
    /// Ends the current connection.
    must_close: Signal,
}

impl<E: Env> Upstream<E> {
    /// Begins to connect to the shard with this number at this address.
    pub(super) fn start(shard: &Shard<E>, (address, number): (String, u16)) -> Rc<Self> {
        let upstream = Rc::new(Self {
            subscriptions: RefCell::default(),
            ready: RefCell::default(),
            unsubscribed: RefCell::default(),
            calls: RefCell::default(),
            credit: Cell::new(0),
            granted: Cell::new(0),
            silent_ms: Cell::new(0),
            frameless_ms: Cell::new(0),
            keepalive_ms: Cell::new(0),
            unused_ms: Cell::new(0),
            owes_progress: Cell::new(false),
            has_work: Signal::default(),
            must_close: Signal::default(),
        });
        let (running, owner) = (upstream.clone(), shard.clone());
        shard.env().spawn(async move { running.run(&owner, &address, number).await });
        upstream
    }

    pub(super) fn add(&self, session: u64, subscription: Rc<Subscription<E>>) {
        let other = self.subscriptions.borrow_mut().insert(session, subscription);
        assert!(other.is_none(), "a session number is used once");
    }

    /// Ends a subscription that had not appended `dropped_bytes`.
    pub(super) fn remove(&self, session: u64, dropped_bytes: usize) {
        self.subscriptions.borrow_mut().remove(&session);
        self.unsubscribed.borrow_mut().push(session);
        self.return_credit(dropped_bytes);
        self.has_work.fire();
    }

    pub(super) fn queue(&self, subscription: Rc<Subscription<E>>) {
        self.ready.borrow_mut().push(subscription);
        self.has_work.fire();
    }

    /// Sends an encoded request. The slot is dropped if the connection breaks.
    pub(super) fn call(&self, request: Vec<u8>, slot: Slot<super::calls::Response>) {
        self.unused_ms.set(0);
        self.calls.borrow_mut().add(request, slot);
        self.has_work.fire();
    }

    /// Small amounts go with the next acknowledgement.
    pub(super) fn return_credit(&self, bytes: usize) {
        self.credit.set(self.credit.get() + bytes);
        if self.credit.get() >= PROMPT_CREDIT_BYTES {
            self.has_work.fire();
        }
    }

    /// Lets time pass. Returns whether the link is still needed.
    pub(super) fn tick(&self, elapsed_ms: u64, timeout_ms: u64) -> bool {
        let subscriptions = self.subscriptions.borrow();
        let is_unused = subscriptions.is_empty() && self.calls.borrow().is_empty();
        self.unused_ms.set(if is_unused { self.unused_ms.get() + elapsed_ms } else { 0 });
        if self.silent_ms.get() == 0 && self.frameless_ms.get() > elapsed_ms {
            self.owes_progress.set(true);
        }
        for timer in [&self.silent_ms, &self.frameless_ms, &self.keepalive_ms] {
            timer.update(|ms| ms + elapsed_ms);
        }
        if self.keepalive_ms.get() >= KEEPALIVE_MS || self.owes_progress.get() {
            self.has_work.fire();
        }
        if self.silent_ms.get() > timeout_ms || !self.is_needed() {
            self.must_close.fire();
        }
        self.is_needed()
    }

    /// For how long the current frame has been arriving, if it has taken more than a tick.
    pub(super) fn long_frame_ms(&self) -> Option<u64> {
        Some(self.frameless_ms.get()).filter(|ms| *ms > self.silent_ms.get())
    }

    fn is_needed(&self) -> bool {
        self.unused_ms.get() < KEEPALIVE_MS
    }

    async fn run(&self, shard: &Shard<E>, address: &str, number: u16) {
        let (network, env) = (&shard.replicator().options.network, shard.env());
        let is_at_address = |node| {
            shard
                .image()
                .broker(crate::types::NodeId(node))
                .is_some_and(|it| it.peer_address == address)
        };
        let mut log_at_ns = None;
        while self.is_needed() {
            let connecting = network.connect(address, Destination::Shard(number));
            let limit = PEER_CONNECT_TIMEOUT + network.login_timeout();
            let reason = match race(connecting, env.sleep(limit)).await {
                Some(Ok(link)) if link.node().is_none_or(is_at_address) => {
                    self.converse(shard, address, link).await;
                    None
                }
                Some(Ok(_)) => Some("another node has answered".to_owned()),
                Some(Err(error)) => Some(error.to_string()),
                None => Some(format!("no answer within {} ms", limit.as_millis())),
            };
            // A leader that has died is replaced before this is logged.
            let (now_ns, delay_ns) = (env.monotonic_ns(), PEER_IDLE_MS * 1_000_000);
            log_at_ns = reason.as_ref().and(log_at_ns.or(Some(now_ns + delay_ns)));
            if let Some(reason) = reason.filter(|_| log_at_ns <= Some(now_ns)) {
                crate::notice!("millrace: cannot open a replication link to {address}: {reason}");
                log_at_ns = Some(u64::MAX);
            }
            self.unsubscribed.take();
            self.calls.borrow_mut().abandon();
            env.sleep(PEER_RECONNECT_PAUSE).await;
        }
    }

    /// Sizes the window and the receive buffer of a new connection.
    fn open_window(&self, shard: &Shard<E>, link: &dyn Link) {
        let (image, upstreams) = (shard.image(), shard.replicator().upstreams.borrow());
        // Brokers that lead nothing yet will need their part later.
        let links = upstreams.len().max(image.brokers().count().saturating_sub(1));
        let granted = upstreams.values().map(|it| it.granted.get()).sum();
        let extra = window::grant(link.round_trip(), shard.pool().budget_bytes(), links, granted);
        self.granted.set(extra);
        self.credit.set(extra);
        let bytes = match image.config().socket_buffers().replica_receive_bytes {
            Some(bytes) => BufferKind::Receive.for_setting(bytes),
            None if extra > 0 => BufferKind::Receive.for_window(REPLICATION_WINDOW_BYTES + extra),
            None => None,
        };
        if let Some((socket, bytes)) = link.socket().zip(bytes) {
            socket.set_buffer(BufferKind::Receive, bytes);
        }
    }

    async fn converse(&self, shard: &Shard<E>, address: &str, link: Rc<dyn Link>) {
        self.silent_ms.set(0);
        self.frameless_ms.set(0);
        self.open_window(shard, &*link);
        self.must_close.rearm();
        let sending = async {
            if self.is_needed() {
                race(self.send(shard, &*link), self.must_close.wait()).await;
            }
        };
        let error = race(self.receive(shard, link.clone()), sending).await;
        if let Some(error) = error.filter(|error| *error != FrameError::Closed) {
            crate::notice!("millrace: closing the replication link to {address}: {error}");
        } else if self.must_close.is_fired() && self.is_needed() {
            crate::notice!(
                "millrace: closing the replication link to {address}: nothing has arrived for \
                 {} ms",
                self.silent_ms.get()
            );
        }
        link.close();
        self.granted.set(0);
        let subscriptions = self.subscriptions.borrow().clone();
        subscriptions.values().for_each(Subscription::disconnect);
    }

    async fn send(&self, shard: &Shard<E>, link: &dyn Link) {
        loop {
            self.has_work.wait().await;
            self.has_work.rearm();
            let ended = self.unsubscribed.take().into_iter();
            let mut messages: Vec<_> =
                ended.map(|session| ToLeader::Unsubscribe { session }).collect();
            for subscription in self.ready.take() {
                messages.extend(subscription.impairment_report(shard));
                if let Some(message) = subscription.take_turn(shard) {
                    messages.push(message);
                    messages.extend(subscription.withdrawal(shard));
                }
            }
            if self.owes_progress.take() {
                messages.push(ToLeader::Credit { bytes: 0 });
            }
            if self.credit.get() >= if messages.is_empty() { PROMPT_CREDIT_BYTES } else { 1 } {
                let bytes = u32::try_from(self.credit.take()).unwrap_or(u32::MAX);
                messages.push(ToLeader::Credit { bytes });
            }
            let requests = self.calls.borrow_mut().take_unsent(&mut messages);
            if self.calls.borrow().has_unsent() {
                self.has_work.fire();
            }
            let mut payload = Chain::new();
            if !requests.is_empty() {
                payload.push(Slice::copy_of(&requests));
            }
            let keepalive = (self.keepalive_ms.get() >= KEEPALIVE_MS).then(|| {
                self.keepalive_ms.set(0);
                Vec::new()
            });
            for header in Some(messages).filter(|it| !it.is_empty()).into_iter().chain(keepalive) {
                if link.send(&frame::encode(&header, &std::mem::take(&mut payload))).await.is_err()
                {
                    return;
                }
            }
        }
    }

    async fn receive(&self, shard: &Shard<E>, link: Rc<dyn Link>) -> FrameError {
        let (mut reader, mut turn_bytes) = (FrameReader::new(link), 0);
        loop {
            let (messages, payload) =
                match reader.next::<Vec<ToFollower>>(|| self.silent_ms.set(0)).await {
                    Ok(frame) => frame,
                    Err(error) => return error,
                };
            self.frameless_ms.set(0);
            let mut at = 0;
            for message in messages {
                if let ToFollower::Reply { call, number, coordinator_epoch, failure } = message {
                    let permit = Permit { number, coordinator_epoch };
                    self.calls.borrow_mut().finish(call, failure, permit.encode());
                    continue;
                }
                if let ToFollower::Response { call, bytes, failure } = message {
                    let range = at..at + bytes as usize;
                    if range.end > payload.len() {
                        return FrameError::Corrupt;
                    }
                    at = range.end;
                    self.return_credit(range.len());
                    self.calls.borrow_mut().finish(call, failure, payload.sub(range).to_vec());
                    continue;
                }
                let Some((session, batches)) = checked(message, &payload, at) else {
                    return FrameError::Corrupt;
                };
                at += batches.len();
                let subscription = self.subscriptions.borrow().get(&session).cloned();
                subscription.iter().for_each(|it| it.refresh_role(shard));
                match subscription.filter(|it| !it.has_ended()) {
                    Some(subscription) => subscription.take(shard, message, batches),
                    None => self.return_credit(batches.len()),
                }
            }
            drop(payload);
            // While a follower catches up, the next frame has often arrived already.
            turn_bytes += at;
            if turn_bytes >= REPLICATION_READ_BYTES / 2 {
                turn_bytes = 0;
                shard.env().yield_now().await;
            }
        }
    }
}

/// The session of a message and its batches, which start at byte `at` of the payload. `None` unless
/// they are whole and its offsets are in range.
fn checked(message: ToFollower, payload: &Chain, at: usize) -> Option<(u64, Chain)> {
    let (session, bytes, offset) = match message {
        ToFollower::Accepted { session, compacted_end } => (session, 0, compacted_end),
        ToFollower::Truncate { session, log_start, .. }
        | ToFollower::Restart { session, log_start } => (session, 0, log_start),
        ToFollower::Records { session, bytes, log_start, .. } => {
            (session, bytes as usize, log_start)
        }
        ToFollower::InSyncSince { session, .. } => (session, 0, 0),
        ToFollower::Reply { .. } | ToFollower::Response { .. } => return None,
    };
    let is_in_range = crate::limits::SEGMENT_BASES.contains(&offset) && at + bytes <= payload.len();
    let batches = is_in_range.then(|| payload.sub(at..at + bytes))?;
    let mut end = 0;
    while end < bytes {
        end += Header::from_chain(&batches, end).filter(Header::is_plausible)?.size_bytes();
    }
    (end == bytes).then_some((session, batches))
}
