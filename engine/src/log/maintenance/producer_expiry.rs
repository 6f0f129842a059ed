//! Forgets the producers of a log that have been silent for `producer.id.expiration.ms`, or for
//! [`PRODUCER_RETRY_MS`] if memory is short.

use crate::{
    io::Env,
    limits::{PRODUCER_BUCKETS_PER_TURN, PRODUCER_RETRY_MS},
    log::state::Shared,
};

/// Other tasks run in between if the log has many producers.
pub(super) async fn expire<E: Env>(shared: &Shared<E>, now_ms: i64) {
    let (expiration_ms, mut end) = {
        let state = shared.state.borrow();
        let is_short = shared.volume.producer_budget().is_short(state.producers.len());
        let longest_ms = if is_short { PRODUCER_RETRY_MS } else { i64::MAX };
        (state.settings.producer_id_expiration_ms.min(longest_ms), state.producers.buckets())
    };
    let now_ms = now_ms + shared.volume.clock_jump().accepted_ms(expiration_ms);
    loop {
        // A map that shrinks moves its entries to earlier buckets, so this goes backwards.
        let start = end.saturating_sub(PRODUCER_BUCKETS_PER_TURN);
        shared.state.borrow_mut().producers.expire(start..end, now_ms, expiration_ms);
        shared.count_producers();
        if start == 0 {
            return;
        }
        end = start;
        shared.env.yield_now().await;
    }
}
