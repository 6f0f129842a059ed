//! Holds large Produce requests back, so that a backlog waits in its producer.
//! `docs/design/overload.md` has the design.
//!
//! A connection whose request waits starts no other, so its order never changes.

use std::{cell::Cell, future::poll_fn, rc::Rc, task::Poll};

pub(super) use millrace_engine::shard::admission::Admitted;
use millrace_engine::{
    io::{Clock, Spawn, buf::Chain, race, runtime::RealEnv},
    shard::{
        admission::{ConnectionWindow, ProduceWindow},
        semaphore::Semaphore,
    },
};

use super::Shared;
use crate::{
    handler::{Broker, produce},
    limits,
    recorder::{Bottleneck, Recorder},
};

/// What the producers of one shard share.
pub(super) struct Producers {
    window: Rc<ProduceWindow>,
    turn: Semaphore,
    /// The bytes of the requests that have started in the current turn.
    turn_bytes: Cell<usize>,
}

/// One connection's part.
#[derive(Default)]
pub(super) struct Producer {
    window: Rc<ConnectionWindow>,
    /// When its last wait ended, unless that was long before its last request.
    waited_ns: Cell<Option<u64>>,
}

impl Producers {
    pub(super) fn new(broker: &Broker) -> Self {
        let (env, buffer_bytes) = (broker.shard.env().clone(), broker.shard.pool().budget_bytes());
        let window =
            ProduceWindow::new(buffer_bytes / limits::ADMITTED_SHARE, move || env.monotonic_ns());
        Self { window, turn: Semaphore::new(1), turn_bytes: Cell::new(0) }
    }

    pub(super) fn sweep(&self, recorder: &Recorder) {
        recorder.admits(self.window.limit_bytes());
        self.window.write_off_if_stalled();
    }

    /// Waits until the core may work on a request of `bytes`. A small request needs several rounds
    /// of the executor, so a round must not have the large requests of all connections.
    pub(super) async fn take_turn(&self, env: &RealEnv, bytes: usize) {
        if bytes <= limits::UNRESERVED_REQUEST_BYTES {
            return;
        }
        if self.turn_bytes.get() >= limits::PRODUCE_TURN_BYTES {
            let _turn = self.turn.acquire_fairly(1, bytes).await;
            env.yield_now().await;
            self.turn_bytes.set(0);
        }
        self.turn_bytes.update(|sum| sum + bytes);
    }
}

impl Producer {
    /// Whether the connection has had to wait recently.
    pub(super) fn is_held_back(&self) -> bool {
        self.waited_ns.get().is_some()
    }
}

/// Waits until the request in `frame` may start, or until the connection or the shard ends. A small
/// request is not counted.
pub(super) async fn admit(shared: &Shared, frame: &mut Chain) -> Option<Admitted> {
    let Producer { window, waited_ns } = &shared.producer;
    if let Some(waited) = waited_ns.get()
        && shared.broker.shard.env().monotonic_ns() > waited + limits::HELD_BACK_NS
    {
        waited_ns.set(None);
        shared.socket_buffer.hold_back(&shared.stream, None);
    }
    if frame.len() <= limits::UNRESERVED_REQUEST_BYTES {
        return None;
    }
    match shared.connections.producers.window.try_enter(window, frame.len()) {
        None => Box::pin(wait(shared, frame)).await,
        admitted => admitted,
    }
}

async fn wait(shared: &Shared, frame: &mut Chain) -> Option<Admitted> {
    let (Producer { window, waited_ns }, shard) = (&shared.producer, &shared.broker.shard);
    let (env, producers) = (shard.env(), &shared.connections.producers);
    let since_ns = env.monotonic_ns();
    waited_ns.set(Some(since_ns));
    shared.socket_buffer.hold_back(&shared.stream, Some(window.bytes() + frame.len()));
    *frame = produce::moved_out(env, std::mem::take(frame)).await;
    // Each of these changes nudges the reader, which polls this again.
    let has_ended = || shared.closing.get() || shard.is_stopping();
    let ended = poll_fn(|_| if has_ended() { Poll::Ready(()) } else { Poll::Pending });
    let admitted = race(producers.window.enter(window, frame.len()), ended).await;
    let now_ns = env.monotonic_ns();
    waited_ns.set(Some(now_ns));
    shared.broker.recorder.waited(Bottleneck::Disk, now_ns - since_ns);
    shared.probe.note_wait(now_ns - since_ns, limits::PROBE_AFTER_WAIT);
    admitted
}
