//! Answers in request order: the writing half of a connection.

use std::{pin::pin, rc::Rc};

use millrace_engine::io::{Clock, buf::Chain, race};

use super::{Queued, Shared, Work, held_fetch};
use crate::{handler, limits, wire::ApiKey};

/// Takes the connection's work in order, waits for each answer and sends it.
pub(super) async fn run(shared: Rc<Shared>) {
    while let Some(Queued { work, mut bytes, api, received_ns }) = next(&shared).await {
        let answered = answer(&shared, api, work, &mut bytes).await;
        shared.moving.set_responding(true);
        shared.answered(bytes);
        let sent = match answered {
            Some(Some(answer)) => send(&shared, api, answer).await,
            // Acks 0: nothing is sent, and nothing went wrong.
            Some(None) => true,
            None => false,
        };
        shared.moving.set_responding(false);
        shared.done.fire();
        if !sent {
            break;
        }
        if api == ApiKey::ShareFetch {
            shared.peer.share_sessions.note_sent();
        }
        shared.broker.recorder.answered(api, received_ns, shared.broker.shard.env());
    }
    shared.end();
    shared.abandon();
}

/// The next work; `None` when the reader is gone and all is done.
async fn next(shared: &Rc<Shared>) -> Option<Queued> {
    loop {
        if let Some(queued) = shared.queue.borrow_mut().pop_front() {
            return Some(queued);
        }
        if shared.closing.get() {
            return None;
        }
        shared.came.rearm();
        shared.came.wait().await;
    }
}

/// The answer of one request: `None` closes the connection, `Some(None)` sends nothing. What was
/// counted for the response is added to `bytes`.
async fn answer(
    shared: &Rc<Shared>,
    api: ApiKey,
    work: Work,
    bytes: &mut usize,
) -> Option<Option<Chain>> {
    match work {
        Work::Produce(started) => {
            started.finish(&shared.broker, &shared.peer, &shared.produce_timeout).await
        }
        Work::Mirror(started) => {
            Box::pin(started.finish(&shared.broker, &shared.produce_timeout)).await.map(Some)
        }
        Work::Run(frame) if matches!(api, ApiKey::Fetch | ApiKey::ShareFetch) => {
            held_fetch::run(shared, pin!(run_request(shared, api, &frame))).await.map(Some)
        }
        Work::Run(frame) => {
            if api == ApiKey::OffsetForLeaderEpoch {
                shared.validated_ns.set(Some(shared.broker.shard.env().monotonic_ns()));
            }
            run_request(shared, api, &frame).await.map(Some)
        }
        Work::Overlapping(task) => {
            let (response, counted_bytes) = task.wait().await.pop().flatten().unwrap_or_default();
            shared.overlapping.update(|count| count - 1);
            *bytes += counted_bytes;
            response.map(Some)
        }
    }
}

/// Runs a request other than Produce. `None` closes the connection.
pub(super) async fn run_request(shared: &Shared, api: ApiKey, frame: &Chain) -> Option<Chain> {
    let throttle = &shared.peer.throttle;
    race(throttle.until_answered(&shared.broker), shared.closed.wait()).await;
    // The SASL session may have ended while the request was queued.
    if !shared.peer.admits(api, shared.broker.shard.env()) {
        return None;
    }
    handler::run(&shared.broker, &shared.peer, frame, &shared.closed).await
}

/// Sends an answer piece by piece, and lets go of each that the client has taken.
async fn send(shared: &Rc<Shared>, api: ApiKey, answer: Chain) -> bool {
    let env = shared.broker.shard.env();
    let Some(mut left) = shared.probe.rest_of(answer) else { return false };
    shared.usage.count_response(left.len(), shared.heard_ns.get());
    if matches!(api, ApiKey::Fetch | ApiKey::ShareFetch) {
        left = shared.begin_records(left, env.monotonic_ns());
    }
    while !left.is_empty() {
        shared.unsent(&left, env.monotonic_ns());
        let count = left.len().min(limits::SEND_PIECE_BYTES);
        let sent = if count == left.len() {
            shared.send(&left).await
        } else {
            shared.send(&left.sub(0..count)).await
        };
        if sent.is_err() {
            break;
        }
        left = left.sub(count..left.len());
    }
    shared.holds_no_answer();
    left.is_empty()
}
