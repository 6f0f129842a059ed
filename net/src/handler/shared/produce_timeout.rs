//! The `timeout.ms` of a Produce request: how long its response waits for `acks`.

use std::cell::Cell;

use millrace_engine::{io::race, shard::signal::Signal};

/// The deadline of the Produce request that a connection is waiting for. The periodic sweep of all
/// connections checks it, so a request needs no timer.
#[derive(Default)]
pub(crate) struct ProduceTimeout {
    until_ns: Cell<Option<u64>>,
    is_over: Signal,
}

impl ProduceTimeout {
    /// Ends the wait if the deadline has passed at `now_ns`, on the monotonic clock.
    pub(crate) fn expire_if_due(&self, now_ns: u64) {
        if self.until_ns.get().is_some_and(|until_ns| until_ns <= now_ns) {
            self.is_over.fire();
        }
    }

    /// Waits for `answer`. `None` if a sweep finds that `until_ns` has passed.
    pub(in crate::handler) async fn wait(
        &self,
        answer: impl Future<Output = ()>,
        until_ns: u64,
    ) -> Option<()> {
        self.is_over.rearm();
        self.until_ns.set(Some(until_ns));
        let answered = race(answer, self.is_over.wait()).await;
        self.until_ns.set(None);
        answered
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::{pending, ready},
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    #[test]
    fn only_a_look_after_its_time_ends_a_wait() {
        let produce_timeout = ProduceTimeout::default();
        produce_timeout.expire_if_due(u64::MAX);
        let mut context = Context::from_waker(Waker::noop());
        let mut wait = pin!(produce_timeout.wait(pending(), 100));
        assert_eq!(wait.as_mut().poll(&mut context), Poll::Pending);
        produce_timeout.expire_if_due(99);
        assert_eq!(wait.as_mut().poll(&mut context), Poll::Pending);
        produce_timeout.expire_if_due(100);
        assert_eq!(wait.as_mut().poll(&mut context), Poll::Ready(None));
    }

    #[test]
    fn an_answer_that_came_counts_and_leaves_nothing_to_the_next() {
        let produce_timeout = ProduceTimeout::default();
        let mut context = Context::from_waker(Waker::noop());
        let answered = pin!(produce_timeout.wait(ready(()), 0)).poll(&mut context);
        assert_eq!(answered, Poll::Ready(Some(())));
        produce_timeout.expire_if_due(u64::MAX);
        let next = pin!(produce_timeout.wait(pending(), u64::MAX)).poll(&mut context);
        assert_eq!(next, Poll::Pending);
    }
}
