//! Forgets the producers of a log that have been silent for `producer.id.expiration.ms`.
//!
//! A replay or a copy of a log also meets producers that have expired long ago. Only the timestamps
//! of their records show that. Clients choose those, so they count only if memory is nearly full,
//! and the log then refuses what may be a retry of those producers.

use std::rc::Rc;

use crate::{
    batch::Header,
    error::Error,
    io::Env,
    limits::PRODUCER_BUCKETS_PER_TURN,
    log::{producers::Silence, state::Shared},
};

/// Counts the producers after an append or a recovery. If they are about to fill the memory, it
/// does not wait for the next retention check.
pub(crate) fn note_growth<E: Env>(shared: &Rc<Shared<E>>) {
    shared.count_producers();
    if shared.volume.producer_budget().take_expiry_due(&shared.counted_producers) {
        let (log, now_ms) = (shared.clone(), shared.volume.guarded_wall_ms());
        shared.env.spawn(async move { expire(&log, now_ms).await });
    }
}

/// The error for a batch that may be an evicted producer's retry. A log reports its first one.
pub(super) fn refuse_retry<E: Env>(shared: &Shared<E>, header: &Header) -> Error {
    if shared.counted_producers.note_refused_retry() {
        crate::notice!(
            "millrace: {}: refusing old records of producer {}, which may be stored already; the \
             state of such producers was evicted near millrace.producer.state.bytes; restart the \
             producer or wait for producer.id.expiration.ms, and raise that limit",
            shared.name,
            header.producer_id.0
        );
    }
    Error::at_limit("the batch may be the retry of an evicted producer")
}

/// Other tasks run in between if the log has many producers.
pub(crate) async fn expire<E: Env>(shared: &Shared<E>, now_ms: i64) {
    let (expiration_ms, mut end) = {
        let state = shared.state.borrow();
        (state.settings.producer_id_expiration_ms, state.producers.buckets())
    };
    let now_ms = now_ms + shared.volume.clock_jump().accepted_ms(expiration_ms);
    let counts_timestamps =
        shared.volume.producer_budget().is_nearly_full(&shared.counted_producers);
    if !counts_timestamps && now_ms < shared.counted_producers.first_expiry_ms(expiration_ms) {
        return shared.count_producers();
    }
    let mut since_ms = now_ms.min(shared.volume.guarded_wall_ms());
    let silence = Silence { now_ms, expiration_ms, counts_timestamps };
    loop {
        // A map that shrinks moves its entries to earlier buckets, so this goes backwards.
        let start = end.saturating_sub(PRODUCER_BUCKETS_PER_TURN);
        since_ms = since_ms.min(shared.state.borrow_mut().producers.expire(start..end, silence));
        shared.count_producers();
        if start == 0 {
            shared.counted_producers.set_silent_since(since_ms);
            return shared.counted_producers.note_expiry();
        }
        end = start;
        shared.env.yield_now().await;
    }
}
