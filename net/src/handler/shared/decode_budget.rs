//! The memory budget for the decoded requests of one shard.
//!
//! A request decodes to many times its size, and stays in memory while its handler waits for the
//! metadata writer, another shard or a disk. A request that does not fit the budget waits, still
//! encoded, and is not rejected. Small requests have their own queue, so that large requests behind
//! a stalled disk do not block Metadata requests.

use millrace_engine::{
    io::runtime::MemoryScale,
    shard::semaphore::{Permit, Semaphore},
};

use crate::limits;

/// The budgets for small and for large requests.
pub(crate) struct DecodedRequests {
    small: Semaphore,
    large: Semaphore,
}

impl Default for DecodedRequests {
    fn default() -> Self {
        Self::scaled(MemoryScale::default())
    }
}

impl DecodedRequests {
    /// The budgets of a shard under a memory limit.
    pub(crate) fn scaled(scale: MemoryScale) -> Self {
        Self {
            small: Semaphore::new(scale.apply(limits::DECODED_SMALL_BYTES_PER_SHARD)),
            large: Semaphore::new(scale.apply(limits::DECODED_LARGE_BYTES_PER_SHARD)),
        }
    }

    /// Waits until `bytes` fit the budget, after earlier requests of the same size class.
    pub(crate) async fn reserve(&self, bytes: usize) -> Permit {
        let is_small = bytes <= limits::DECODED_SMALL_BYTES;
        let semaphore = if is_small { &self.small } else { &self.large };
        semaphore.acquire(bytes).await
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    fn at_once(requests: &DecodedRequests, bytes: usize) -> Option<Permit> {
        match pin!(requests.reserve(bytes)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    /// One line for all: with a large one first in it, nobody found the leaders any more.
    #[test]
    fn large_requests_that_wait_hold_up_no_small_one() {
        const LARGE: usize = limits::DECODED_LARGE_BYTES_PER_SHARD / 2;
        const SMALL: usize = limits::DECODED_SMALL_BYTES;
        let requests = DecodedRequests::default();
        let large = [LARGE; 2].map(|bytes| at_once(&requests, bytes).expect("within the bound"));
        let mut first = pin!(requests.reserve(LARGE));
        let mut context = Context::from_waker(Waker::noop());
        assert!(first.as_mut().poll(&mut context).is_pending());
        assert!(at_once(&requests, SMALL + 1).is_none(), "it is a large one, and not its turn");
        let most = limits::DECODED_SMALL_BYTES_PER_SHARD / SMALL;
        let small = |_| at_once(&requests, SMALL).expect("within the bound of small ones");
        let small: Vec<_> = (0..most).map(small).collect();
        assert!(at_once(&requests, 1).is_none(), "they are bounded as well");
        drop(large);
        assert!(first.as_mut().poll(&mut context).is_ready(), "nor do small ones hold it up");
        drop(small);
    }
}
