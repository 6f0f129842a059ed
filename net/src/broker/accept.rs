//! Shard 0 accepts every connection, and gives it to the least busy shard of the node that it
//! arrived at.
//!
//! A failed accept is logged and retried. Clients wait in the listen backlog meanwhile.
//!
//! If an address exceeds its connection rate quota, its connection is accepted, ignored for a while
//! and then closed (KIP-612), so reconnecting at once gains nothing.

use std::{
    cell::{Cell, RefCell},
    io,
    rc::Rc,
    time::Duration,
};

use millrace_engine::{
    io::{
        Env,
        net::{self, Accepted, Listener},
        race,
    },
    shard::{Shard, message::Arrival},
};

use super::balance::Balancer;
use crate::{
    limits,
    recorder::{Recorder, Refusal},
};

/// A `max.connection.creation.rate`, as the time up to which the rate is used. Clones share it.
#[derive(Clone, Default)]
pub(super) struct CreationRate(Rc<Cell<Duration>>);

impl CreationRate {
    /// Counts a connection, and returns how long it must wait. One second's worth need not wait.
    fn delay(&self, per_second: u32, now: Duration) -> Duration {
        let second = Duration::from_secs(1);
        self.0.set(self.0.get().max(now) + second / per_second.max(1));
        self.0.get().saturating_sub(now + second)
    }
}

/// Accepts on one listener until the shard stops. The first rate is that of the whole broker.
pub(super) async fn run<E: Env>(
    shard: Shard<E>,
    listener: Listener,
    index: usize,
    balancer: Rc<RefCell<Balancer>>,
    [rate, listener_rate]: [CreationRate; 2],
    recorder: Rc<Recorder>,
) {
    let mut told_ns = None;
    let throttled = Rc::<Cell<usize>>::default();
    while let Some(accepted) = race(listener.accept(), shard.stopped()).await {
        match accepted {
            Ok(accepted) => {
                let address = accepted.peer().ip();
                let wait_ms = shard.connect(address);
                if wait_ms > 0 {
                    recorder.refused(Refusal::RateQuota, address, shard.env().monotonic_ns());
                    close_after_delay(&shard, accepted, wait_ms, &throttled);
                    continue;
                }
                let now = Duration::from_nanos(shard.env().monotonic_ns());
                let config = shard.image().config().clone();
                let own = config.listener_creation_rate(&config.listeners[index]);
                let own = own.map_or(Duration::ZERO, |it| listener_rate.delay(it, now));
                let delay = rate.delay(config.connection_limits().per_second, now).max(own);
                if !delay.is_zero() {
                    shard.env().sleep(delay).await;
                }
                let to = balancer
                    .borrow_mut()
                    .pick(shard.env().monotonic_ns(), || shard.env().next_u64());
                shard.give_connection(to, Arrival { accepted, listener: index });
            }
            Err(error) => {
                let now_ns = shard.env().monotonic_ns();
                if is_due(told_ns, now_ns) {
                    told_ns = Some(now_ns);
                    millrace_engine::notice!("millrace: {}", failure_message(&error));
                }
                shard.env().sleep(limits::ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Ignores a connection for `wait_ms` and then closes it. Closes it at once if too many are
/// waiting.
fn close_after_delay<E: Env>(
    shard: &Shard<E>,
    accepted: Accepted,
    wait_ms: u32,
    count: &Rc<Cell<usize>>,
) {
    if count.get() >= limits::THROTTLED_CONNECTIONS_MAX {
        return;
    }
    count.set(count.get() + 1);
    let (waiting, count) = (shard.clone(), count.clone());
    shard.env().spawn(async move {
        let wait = Duration::from_millis(wait_ms.into());
        race(waiting.env().sleep(wait), waiting.stopped()).await;
        drop(accepted);
        count.set(count.get() - 1);
    });
}

/// Whether a failure is told, when the last one was told at `told_ns`.
fn is_due(told_ns: Option<u64>, now_ns: u64) -> bool {
    let quiet_ns = limits::ACCEPT_REPORT_INTERVAL.as_nanos();
    told_ns.is_none_or(|told_ns| u128::from(now_ns.saturating_sub(told_ns)) >= quiet_ns)
}

/// The log line for a failed accept.
fn failure_message(error: &io::Error) -> String {
    format!(
        "cannot accept connections, so new clients wait; open connections are still served: \
         {error}; {}",
        net::remedy(error)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_told_once_in_a_while_and_in_one_line() {
        let interval_ns = u64::try_from(limits::ACCEPT_REPORT_INTERVAL.as_nanos()).expect("short");
        assert!(is_due(None, 0) && !is_due(Some(5), 5 + interval_ns - 1));
        assert!(is_due(Some(5), 5 + interval_ns));
        let line = failure_message(&io::ErrorKind::OutOfMemory.into());
        assert!(!line.contains('\n') && line.ends_with("; the broker will retry"), "{line}");
    }
}
