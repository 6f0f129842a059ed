//! Charges a request to the quotas of its client, and throttles a client that exceeds one.
//!
//! As in Kafka since 2.0, the response is sent at once with the throttle time, and the connection
//! is then muted for that time. A client without quotas costs no accounting and no clock read. The
//! shard keeps the rates.

use std::{
    cell::Cell,
    future::{Future, poll_fn},
    pin::Pin,
    time::Duration,
};

use millrace_engine::{
    io::{Clock, race, runtime::RealEnv},
    quota::{Account, Key},
};

use super::{Broker, Peer, mutation_quota::Mutations};
use crate::{
    recorder::Throttled,
    wire::{ApiKey, RequestHeader},
};

/// The longest throttle time for `request_percentage`: one quota window, as in Kafka.
fn longest_for_time_ms(broker: &Broker) -> u32 {
    broker.config.quotas.window_size_seconds.saturating_mul(1_000)
}

/// Until when a connection is throttled, on the monotonic clock. 0 means not throttled.
#[derive(Clone, Debug, Default)]
pub(crate) struct Throttle {
    /// No more requests are read until then.
    unread_until_ns: Cell<u64>,
    /// Requests that were read, except Produce, do not start until then.
    unanswered_until_ns: Cell<u64>,
}

impl Throttle {
    /// Mutes the connection after a Produce. Earlier requests have started already.
    fn read_nothing(&self, broker: &Broker, delay_ms: u32) {
        let until_ns = broker.shard.env().monotonic_ns() + u64::from(delay_ms) * 1_000_000;
        self.unread_until_ns.set(until_ns.max(self.unread_until_ns.get()));
    }

    /// Mutes the connection, and also delays the requests that were read already.
    fn answer_nothing(&self, broker: &Broker, delay_ms: u32) {
        self.read_nothing(broker, delay_ms);
        self.unanswered_until_ns.set(self.unread_until_ns.get());
    }

    /// Whether the connection is not to be read now, or was not until a moment ago.
    pub(crate) fn is_unread(&self) -> bool {
        self.unread_until_ns.get() > 0
    }

    /// Waits until the connection may be read again, or the broker stops.
    pub(crate) async fn until_read(&self, broker: &Broker) {
        wait(&self.unread_until_ns, broker).await;
    }

    /// Waits until its next request may be begun, or the broker stops.
    pub(crate) async fn until_answered(&self, broker: &Broker) {
        wait(&self.unanswered_until_ns, broker).await;
    }
}

async fn wait(until_ns: &Cell<u64>, broker: &Broker) {
    while until_ns.get() > 0 && !broker.shard.is_stopping() {
        let env = broker.shard.env();
        let left_ns = until_ns.get().saturating_sub(env.monotonic_ns());
        if left_ns == 0 {
            until_ns.set(0);
            return;
        }
        race(env.sleep(Duration::from_nanos(left_ns)), broker.shard.stopped()).await;
    }
}

/// Whether and for how long a Fetch is throttled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ThrottleDecision {
    /// The throttle time for the response.
    pub(crate) throttle_time_ms: i32,
    /// Whether an empty response replaces the records, which are then not charged.
    pub(crate) is_held_back: bool,
}

/// The quotas that one request is charged to.
pub(crate) struct QuotaCharge {
    /// The quota for the bytes of a Produce request or a Fetch response.
    bytes: Option<Account>,
    /// The quota for CPU time on this shard.
    time: Option<Account>,
    /// The CPU time up to `since_ns`.
    spent_ns: Cell<u64>,
    /// When the current poll started.
    since_ns: Cell<u64>,
    /// The quota for created and deleted partitions.
    pub(in crate::handler) mutations: Mutations,
}

impl QuotaCharge {
    /// Looks up the quotas of the request with this header.
    pub(crate) fn of(broker: &Broker, peer: &Peer, header: &RequestHeader<'_>) -> Self {
        let client_id = header.client_id.as_deref().unwrap_or_default();
        let account = |key| broker.shard.account(key, peer.user(), client_id);
        Self {
            bytes: match header.key {
                ApiKey::Produce => account(Key::ProducerByteRate),
                ApiKey::Fetch | ApiKey::ShareFetch => account(Key::ConsumerByteRate),
                _ => None,
            },
            // Before its login, a client could use up the quota of any client ID.
            time: if peer.login.needs_sasl() { None } else { account(Key::RequestPercentage) },
            spent_ns: Cell::new(0),
            since_ns: Cell::new(0),
            mutations: Mutations::of(broker, peer, header),
        }
    }

    /// The most that the client with this header may produce at once, if it has a quota for that.
    pub(crate) fn producer_burst(
        broker: &Broker,
        peer: &Peer,
        header: &RequestHeader<'_>,
    ) -> Option<usize> {
        let client_id = header.client_id.as_deref().unwrap_or_default();
        let account = broker.shard.account(Key::ProducerByteRate, peer.user(), client_id)?;
        Some(whole(broker.shard.burst(&account)))
    }

    /// Runs `work`, and measures its CPU time if the client has a quota for it.
    pub(crate) async fn measure<F: Future + ?Sized>(
        &self,
        env: &RealEnv,
        mut work: Pin<&mut F>,
    ) -> F::Output {
        poll_fn(|context| {
            if self.time.is_none() {
                return work.as_mut().poll(context);
            }
            self.since_ns.set(env.monotonic_ns());
            let polled = work.as_mut().poll(context);
            self.spent_ns.set(self.spent_ns(env));
            polled
        })
        .await
    }

    /// The time so far, while the request is worked on.
    fn spent_ns(&self, env: &RealEnv) -> u64 {
        let now_ns = env.monotonic_ns();
        self.spent_ns.get() + now_ns.saturating_sub(self.since_ns.replace(now_ns))
    }

    /// Charges the CPU time so far. Returns the throttle time in milliseconds.
    fn charge_time(&self, broker: &Broker) -> u32 {
        let Some(account) = &self.time else { return 0 };
        let spent_ns = self.spent_ns(broker.shard.env());
        self.spent_ns.set(0);
        let percent = Duration::from_nanos(spent_ns).as_secs_f64() * 100.0;
        broker.shard.charge(account, percent).min(longest_for_time_ms(broker))
    }

    /// Charges a Produce request of `bytes`. Returns the throttle time in milliseconds. As in
    /// Kafka, a request with `acks=0` is charged for its bytes only.
    pub(crate) fn produced(
        &self,
        broker: &Broker,
        peer: &Peer,
        bytes: usize,
        is_answered: bool,
    ) -> i32 {
        let of_bytes =
            self.bytes.as_ref().map_or(0, |account| broker.shard.charge(account, number(bytes)));
        let of_time = if is_answered { self.charge_time(broker) } else { 0 };
        let delay_ms = of_bytes.max(of_time);
        if delay_ms > 0 {
            peer.throttle.read_nothing(broker, delay_ms);
            broker.recorder.throttled(Throttled::Produce, delay_ms);
        }
        told(delay_ms)
    }

    /// Charges a Fetch response of `bytes`, or decides that it is replaced by an empty one.
    pub(crate) fn fetched(&self, broker: &Broker, peer: &Peer, bytes: usize) -> ThrottleDecision {
        let (shard, amount) = (&broker.shard, number(bytes));
        let of_time = self.charge_time(broker);
        let of_bytes = self.bytes.as_ref().map_or(0, |account| shard.estimate(account, amount));
        let delay_ms = of_time.max(of_bytes);
        // A batch larger than what the quota ever lets through at once would never get there. It
        // goes once the client is within its quota without it, and is waited for afterwards.
        let is_due =
            |account: &Account| amount > shard.burst(account) && shard.estimate(account, 0.0) == 0;
        let is_held_back =
            delay_ms > 0 && (of_time > 0 || !self.bytes.as_ref().is_some_and(is_due));
        if let Some(account) = self.bytes.as_ref().filter(|_| !is_held_back) {
            shard.charge(account, amount);
        }
        if delay_ms > 0 {
            peer.throttle.answer_nothing(broker, delay_ms);
            broker.recorder.throttled(Throttled::Fetch, delay_ms);
        }
        ThrottleDecision { throttle_time_ms: told(delay_ms), is_held_back }
    }

    /// Charges a ShareFetch response of `bytes`, and returns the throttle time in milliseconds. The
    /// response is never held back, because its records are locked.
    pub(in crate::handler) fn delivered(&self, broker: &Broker, peer: &Peer, bytes: usize) -> i32 {
        let of_bytes = self.bytes.as_ref().map_or(0, |it| broker.shard.charge(it, number(bytes)));
        let delay_ms = of_bytes.max(self.charge_time(broker));
        if delay_ms > 0 {
            peer.throttle.answer_nothing(broker, delay_ms);
            broker.recorder.throttled(Throttled::Fetch, delay_ms);
        }
        told(delay_ms)
    }

    /// Whether the client is over its quota for bytes before this request is charged.
    pub(in crate::handler) fn is_exceeded(&self, broker: &Broker) -> bool {
        self.bytes.as_ref().is_some_and(|account| broker.shard.estimate(account, 0.0) > 0)
    }

    /// The largest Fetch response that the quota can ever allow at once.
    pub(crate) fn most_bytes(&self, broker: &Broker) -> usize {
        let burst = self.bytes.as_ref().map(|account| broker.shard.burst(account));
        burst.map_or(usize::MAX, whole)
    }

    /// Charges any other request. Returns the throttle time in milliseconds.
    pub(crate) fn answered(&self, broker: &Broker, peer: &Peer) -> i32 {
        let delay_ms = self.charge_time(broker).max(self.mutations.delay_ms(broker));
        if delay_ms > 0 {
            peer.throttle.answer_nothing(broker, delay_ms);
            broker.recorder.throttled(Throttled::Other, delay_ms);
        }
        told(delay_ms)
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
fn whole(number: f64) -> usize {
    number as usize
}

fn number(bytes: usize) -> f64 {
    bytes as f64
}

fn told(delay_ms: u32) -> i32 {
    i32::try_from(delay_ms).unwrap_or(i32::MAX)
}
