//! Moves a request out of the shared receive buffers before it waits.

use millrace_engine::io::{
    Spawn,
    buf::{Chain, TailBuf},
    runtime::RealEnv,
};

use crate::limits::MOVED_AT_A_TIME_BYTES;

/// Which memory holds the bytes of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FrameMemory {
    /// The shared receive buffers, at least in part.
    Shared,
    /// Memory outside the shard's buffers.
    Own,
}

impl FrameMemory {
    pub(super) fn of(frame: &Chain) -> Self {
        if frame.unpooled_bytes() == frame.pinned_bytes() { Self::Own } else { Self::Shared }
    }
}

/// The frame in memory of its own. Other tasks run between two pieces.
pub(super) async fn moved_out(env: &RealEnv, frame: Chain) -> Chain {
    if FrameMemory::of(&frame) == FrameMemory::Own {
        return frame;
    }
    let mut moved = Chain::new();
    let mut at = 0;
    while at < frame.len() {
        let end = frame.len().min(at + MOVED_AT_A_TIME_BYTES);
        let mut piece = TailBuf::unpooled(end - at);
        piece.append_all(&frame.sub(at..end));
        moved.push(piece.freeze());
        at = end;
        env.yield_now().await;
    }
    moved
}
