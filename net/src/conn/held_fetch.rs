//! Ends the wait of a Fetch or a ShareFetch when its client needs the connection.
//!
//! A consumer has one fetch in flight to each broker. While that waits for a quiet partition, the
//! consumer can neither get another response on the connection nor add a partition to its fetch.

use std::{
    future::poll_fn,
    pin::pin,
    task::{Context, Poll},
    time::Duration,
};

use millrace_engine::io::{Clock, race};

use super::{Connections, Queued, Shared, Work};
use crate::{limits, wire::ApiKey};

/// Runs a fetch, and makes it stop waiting for records if that is due.
pub(super) async fn run<T>(shared: &Shared, fetch: impl Future<Output = T>) -> T {
    let (wait_end, held) = (&shared.peer.order.wait_end, &shared.connections.held_fetches);
    let mut fetch = pin!(fetch);
    wait_end.rearm();
    held.update(|count| count + 1);
    let is_due = async { _ = race(followed(shared), short_wait_over(shared)).await };
    let done = race(fetch.as_mut(), is_due).await;
    held.update(|count| count - 1);
    if let Some(done) = done {
        return done;
    }
    wait_end.fire();
    fetch.await
}

/// Has the held fetches look at their waits again whenever this node becomes a leader.
pub(super) async fn follow_leaderships(connections: &Connections) {
    loop {
        connections.broker.handovers().next_gain().await;
        connections.living().for_each(|it| it.came.fire());
    }
}

/// Completes when the response of a later request waits for this one.
async fn followed(shared: &Shared) {
    loop {
        shared.came.rearm();
        let is_ready = |context: &mut Context<'_>| {
            let has_any = shared.queue.borrow().iter().any(|it| is_held_up(it, context));
            if has_any { Poll::Ready(()) } else { Poll::Pending }
        };
        if race(poll_fn(is_ready), shared.came.wait()).await.is_some() {
            return;
        }
    }
}

fn is_held_up(queued: &Queued, context: &mut Context<'_>) -> bool {
    match &queued.work {
        // Its records may be those that the fetch waits for.
        Work::Produce(it) => it.is_answered() && pin!(it.settled()).poll(context).is_ready(),
        // A client with a fetch for each partition would end each one with the next, for ever.
        _ => !matches!(queued.api, ApiKey::Fetch | ApiKey::ShareFetch),
    }
}

/// Completes after a short wait if the consumer may be about to add a partition. [`followed`] wakes
/// the task when that changes.
async fn short_wait_over(shared: &Shared) {
    let env = shared.broker.shard.env();
    let wait = poll_fn(|_| {
        let since_ns = shared.broker.handovers().gained_ns().max(shared.validated_ns.get());
        let since = since_ns.map(|it| Duration::from_nanos(env.monotonic_ns() - it));
        let held = shared.connections.held_fetches.get();
        since.and_then(|it| short_wait(it, held)).map_or(Poll::Pending, Poll::Ready)
    });
    let wait = wait.await;
    Box::pin(env.sleep(wait)).await;
}

/// The wait is half of the time `since` the change. A consumer therefore pauses at most half again
/// as long as it needs to find its new leader, and all others repeat only a dozen fetches.
fn short_wait(since: Duration, held: usize) -> Option<Duration> {
    let spread = limits::SHORT_FETCH_SPACING.saturating_mul(held.try_into().unwrap_or(u32::MAX));
    (since < limits::SHORT_FETCHES_FOR)
        .then(|| (since / 2).max(limits::SHORT_FETCH_WAIT_MIN).max(spread))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_waits_cost_few_fetches_and_fewer_in_a_crowd() {
        let fetches = |held| {
            let next = |since: &Duration| Some(*since + short_wait(*since, held)?);
            std::iter::successors(Some(Duration::ZERO), next).count() - 1
        };
        assert_eq!([1, 1_000, 10_000].map(fetches), [14, 6, 1]);
    }
}
