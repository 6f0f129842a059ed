//! Memory of the requests of one shard that are decoded and not yet answered.
//!
//! Owns who waits in which line. A few bytes decode to many, and stay while a handler waits for the
//! metadata writer, for other shards or for a disk: without a bound some hundred connections could
//! take all memory. Who finds no room waits, still encoded, and is not refused. Small requests have
//! a line of their own: large ones that a stuck disk holds up do not keep clients from finding
//! their leaders.

use millrace_engine::io::runtime::MemoryScale;

use super::room::{Reserved, Room};
use crate::limits;

/// What those requests hold together.
pub struct DecodedRequests {
    small: Room,
    large: Room,
}

impl Default for DecodedRequests {
    fn default() -> Self {
        Self::scaled(MemoryScale::default())
    }
}

impl DecodedRequests {
    /// The budgets of a shard under a memory limit.
    #[must_use]
    pub fn scaled(scale: MemoryScale) -> Self {
        Self {
            small: Room::new(scale.apply(limits::DECODED_SMALL_BYTES_PER_SHARD)),
            large: Room::new(scale.apply(limits::DECODED_LARGE_BYTES_PER_SHARD)),
        }
    }

    /// Reserves `bytes` of memory as soon as there is room and those in the same line who asked
    /// before have theirs. A large request alone may be of any size: its frame was admitted.
    pub async fn reserve(&self, bytes: usize) -> Reserved {
        let is_small = bytes <= limits::DECODED_SMALL_BYTES;
        let room = if is_small { &self.small } else { &self.large };
        room.reserve(bytes).await
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    fn at_once(requests: &DecodedRequests, bytes: usize) -> Option<Reserved> {
        match pin!(requests.reserve(bytes)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reserved) => Some(reserved),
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
