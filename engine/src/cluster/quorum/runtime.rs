//! The library's view of tasks, time and randomness. Its interface has only static functions, so
//! they find the node's runtime in a thread-local variable.

use std::{
    ops::{Add, AddAssign, Sub, SubAssign},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use openraft::{
    AsyncRuntime,
    async_runtime::{Oneshot, OneshotSender},
};
use rand::{SeedableRng, rngs::SmallRng};

use super::channels::{Channels, Closed, Lock, OnceReceiver};
use crate::{
    cluster::runtime::Runtime,
    io::{link::LocalFuture, race},
    limits::{QUORUM_RESPONSE_WAIT_MIN, VOTE_WAIT},
};

/// A point in the quorum's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(Duration);

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl openraft::Instant for Instant {
    fn now() -> Self {
        Self(Runtime::current().quorum_now())
    }
}

/// A future with a time limit.
pub(crate) struct Timeout<F> {
    work: Pin<Box<F>>,
    limit: LocalFuture<'static, ()>,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Closed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { work, limit } = &mut *self;
        std::pin::pin!(race(work, limit)).poll(context).map(|done| done.ok_or(Closed))
    }
}

/// See the module.
#[derive(Debug)]
pub(crate) struct RaftRuntime;

impl AsyncRuntime for RaftRuntime {
    type JoinError = Closed;
    type JoinHandle<T: 'static> = OnceReceiver<T>;
    type Sleep = LocalFuture<'static, ()>;
    type Instant = Instant;
    type TimeoutError = Closed;
    type Timeout<R, T: Future<Output = R>> = Timeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = Channels;
    type Watch = Channels;
    type Oneshot = Channels;
    type Mutex<T: 'static> = Lock<T>;

    fn spawn<T>(future: T) -> OnceReceiver<T::Output>
    where
        T: Future + 'static,
    {
        let ((sender, receiver), future) = (<Channels as Oneshot>::channel(), Box::pin(future));
        Runtime::current().spawn(async move { drop(sender.send(future.await)) });
        receiver
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Self::sleep_until(Instant(Runtime::current().quorum_now()) + duration)
    }

    fn sleep_until(deadline: Instant) -> Self::Sleep {
        let runtime = Runtime::current();
        Box::pin(async move {
            let left = || Some(deadline - Instant(runtime.quorum_now())).filter(|it| !it.is_zero());
            while let Some(left) = left() {
                runtime.sleep(left).await;
            }
        })
    }

    /// The library gives a heartbeat only one interval for its response. With a longer round trip,
    /// the leader would lose its lease and refuse every write. Its other timeouts are for votes
    /// and transfers, which wait for another member's disk.
    fn timeout<R, F: Future<Output = R>>(duration: Duration, future: F) -> Timeout<F> {
        let is_heartbeat = duration <= QUORUM_RESPONSE_WAIT_MIN;
        let duration =
            duration.max(if is_heartbeat { 2 * QUORUM_RESPONSE_WAIT_MIN } else { VOTE_WAIT });
        Timeout { work: Box::pin(future), limit: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: Instant, future: F) -> Timeout<F> {
        Timeout { work: Box::pin(future), limit: Self::sleep_until(deadline) }
    }

    /// A task that panics ends the process.
    fn is_panic(_error: &Closed) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(Runtime::current().random())
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _future: F) -> T {
        unreachable!("only the library's own tests start an executor")
    }
}
