//! Submits commands to the metadata writer, and waits for them until the timeout of the request.

use std::{sync::atomic::Ordering, time::Duration};

use millrace_engine::{
    io::{Clock, oneshot, race},
    meta::{Command, Feature, FeatureUpdate, Outcome, Refusal, UpgradeType, writer::Submission},
    shard::semaphore::Semaphore,
    types::MirrorChange,
};

use super::{Broker, fan_out::in_order, quota_charge::QuotaCharge};
use crate::limits::{STARTUP_POLL, TOPICS_CHANGED_AT_ONCE};

/// What became of a command, and the version of the image that this rests on.
type Carried = (Result<Outcome, Refusal>, u64);

/// Has the metadata writer carry out `command`; completes when every shard has applied it. A
/// refusal as well comes only when all have applied what it rests on: who is told that a topic
/// exists finds it.
pub(in crate::handler) async fn submit(
    broker: &Broker,
    command: Command,
) -> Result<Outcome, Refusal> {
    let (outcome, version) = carry_out(broker, command, None).await;
    // The shards of a sick node may wait for their disks.
    if !broker.is_sick() {
        broker.shard.applied_everywhere(version).await;
    }
    outcome
}

/// Raises the protocol level of an upgraded cluster for its first share group or streams group.
pub(in crate::handler) async fn enable_fixed_features(broker: &Broker) {
    if broker.image().has_fixed_features() {
        return;
    }
    let [(name, level), ..] = Feature::FIXED;
    let update = FeatureUpdate { feature: name.into(), level, upgrade_type: UpgradeType::Upgrade };
    let command = Command::UpdateFeatures { updates: vec![update], validate_only: false };
    let _the_image_shows_the_result = Box::pin(submit(broker, command)).await;
}

/// As [`submit`], but not for longer than the client waits. As in Kafka, REQUEST_TIMED_OUT is the
/// answer then: what is under way goes on, and what waits for the writer is not done any more.
pub(in crate::handler) async fn submit_within(
    broker: &Broker,
    command: Command,
    deadline: Deadline,
) -> Result<Outcome, Refusal> {
    let left = deadline.left(broker);
    if left.is_zero() {
        return Err(Refusal::Busy(
            "The request timed out before the change started; nothing was changed.".into(),
        ));
    }
    let applied = |version| broker.shard.applied_everywhere(version);
    let carried = carry_out(broker, command, Some(deadline.at_ns));
    in_time(carried, applied, broker.shard.env().sleep(left)).await
}

/// As [`submit_within`], for a command that places replicas. If it needs brokers that are still
/// starting, it waits for them, because clients do not retry that refusal.
pub(in crate::handler) async fn submit_placement(
    broker: &Broker,
    command: Command,
    deadline: Deadline,
) -> Result<Outcome, Refusal> {
    use Refusal::{InvalidReplicaAssignment, InvalidReplicationFactor};
    while broker.expects_brokers() {
        let version = broker.image().version();
        let outcome = submit_within(broker, command.clone(), deadline).await;
        if !matches!(outcome, Err(InvalidReplicationFactor(_) | InvalidReplicaAssignment(_))) {
            return outcome;
        }
        while broker.image().version() == version && broker.expects_brokers() {
            if deadline.left(broker).is_zero() {
                return outcome;
            }
            broker.shard.env().sleep(STARTUP_POLL).await;
        }
    }
    submit_within(broker, command, deadline).await
}

/// As [`submit_within`], for changes of mirrored topics. Without any, it only waits until this
/// node has the latest metadata.
pub(in crate::handler) async fn change_mirrors(
    broker: &Broker,
    changes: Vec<(String, MirrorChange)>,
    deadline: Deadline,
) -> Result<(), Refusal> {
    let applied = |version| broker.shard.applied_everywhere(version);
    let carried = carry_out(broker, Command::ChangeMirrors(changes), Some(deadline.at_ns));
    in_time(carried, applied, broker.shard.env().sleep(deadline.left(broker))).await.map(drop)
}

/// Runs `change` for each topic or other resource of a request, and returns the results in that
/// order.
///
/// Every commit costs an fsync, so several changes share one. A mutation quota must be charged for
/// one topic before it is checked for the next.
pub(in crate::handler) async fn change_each<T, F: Future>(
    broker: &Broker,
    quota: &QuotaCharge,
    topics: impl IntoIterator<Item = T>,
    change: impl FnMut(T) -> F,
) -> Vec<F::Output> {
    let at_once = if quota.mutations.has_quota() { 1 } else { TOPICS_CHANGED_AT_ONCE };
    // A request can always queue one command. The others need a permit of the shard, so that a few
    // long requests cannot fill the writer's queue.
    let own = &Semaphore::new(1);
    // No change overtakes one that waits for its permit.
    let in_turn = &Semaphore::new(1);
    let changes = topics.into_iter().map(change).map(async |change| {
        let turn = in_turn.acquire(1).await;
        let _permit = match broker.changing.try_acquire(1) {
            Some(permit) => permit,
            None => own.acquire(1).await,
        };
        drop(turn);
        change.await
    });
    in_order(changes, at_once).await
}

/// What `carried` comes to once `applied` completes for the version that it rests on, unless `end`
/// completes before.
async fn in_time<A: Future<Output = ()>>(
    carried: impl Future<Output = Carried>,
    applied: impl FnOnce(u64) -> A,
    end: impl Future<Output = ()>,
) -> Result<Outcome, Refusal> {
    let mut known = None;
    let done = async {
        let (outcome, version) = carried.await;
        known = Some(outcome);
        applied(version).await;
    };
    let is_done = race(done, end).await.is_some();
    match known {
        // A refusal is all that there will be.
        Some(outcome) if is_done || outcome.is_err() => outcome,
        _ => Err(Refusal::Busy("The request timed out; the change may still be applied.".into())),
    }
}

/// As [`submit`], without waiting for the shards to apply the command.
pub(super) async fn carry_out(
    broker: &Broker,
    command: Command,
    deadline_ns: Option<u64>,
) -> Carried {
    while command.needs_default_replicas() && broker.awaits_default_replicas() {
        broker.shard.env().sleep(STARTUP_POLL).await;
    }
    let (sender, receiver) = oneshot::channel();
    let published = broker.published.clone();
    // Images are published before their command is answered, so the version read here holds it.
    let done = move |outcome| sender.send((outcome, published.load(Ordering::Acquire)));
    broker.meta.enqueue(Submission::new(command, deadline_ns, Box::new(done)));
    let stopping = |_| (Err(Refusal::Stopping("The broker is shutting down.".into())), 0);
    receiver.await.unwrap_or_else(stopping)
}

/// When a client stops waiting, on the monotonic clock: `timeout.ms` of its request.
#[derive(Clone, Copy)]
pub(in crate::handler) struct Deadline {
    at_ns: u64,
}

impl Deadline {
    /// So many milliseconds from now; at once for a negative number.
    pub(in crate::handler) fn after(broker: &Broker, timeout_ms: i32) -> Self {
        let timeout_ms = u64::try_from(timeout_ms).unwrap_or(0);
        Self { at_ns: broker.shard.env().monotonic_ns() + timeout_ms * 1_000_000 }
    }

    /// How much time there is until then.
    pub(in crate::handler) fn left(self, broker: &Broker) -> Duration {
        Duration::from_nanos(self.at_ns.saturating_sub(broker.shard.env().monotonic_ns()))
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::{pending, ready},
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use millrace_engine::types::ProducerId;

    use super::*;

    /// Completes at once or never.
    async fn when(is_ready: bool) {
        if !is_ready {
            pending().await
        }
    }

    /// The answer, for futures that complete at once or never.
    fn answer(
        carried: impl Future<Output = Carried>,
        is_applied: bool,
        is_over: bool,
    ) -> Option<Result<Outcome, Refusal>> {
        let answer = pin!(in_time(carried, |_| when(is_applied), when(is_over)));
        match answer.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(answer) => Some(answer),
            Poll::Pending => None,
        }
    }

    fn carried(outcome: Result<Outcome, Refusal>) -> impl Future<Output = Carried> {
        ready((outcome, 7))
    }

    /// Only the wait for the shards was cut short; that for the writer, and its disk, was not.
    #[test]
    fn the_end_of_the_time_ends_every_wait() {
        assert_eq!(answer(pending(), false, false), None);
        assert!(matches!(answer(pending(), false, true), Some(Err(Refusal::Busy(_)))));
        let made = || Ok(Outcome::ProducerIds { first: ProducerId(0), count: 1000 });
        assert_eq!(answer(carried(made()), false, false), None);
        assert!(matches!(answer(carried(made()), false, true), Some(Err(Refusal::Busy(_)))));
        assert_eq!(answer(carried(made()), true, true), Some(made()));
    }

    #[test]
    fn a_refusal_that_is_known_is_told() {
        let refusal = || Refusal::UnknownTopic("none".into());
        assert_eq!(answer(carried(Err(refusal())), false, false), None);
        assert_eq!(answer(carried(Err(refusal())), false, true), Some(Err(refusal())));
    }
}
