//! Moves a request out of the shared receive buffers before it waits.

use millrace_engine::io::{
    Spawn,
    buf::{Chain, TailBuf},
    runtime::RealEnv,
};

use crate::limits::{MOVED_AT_A_TIME_BYTES, MOVED_BUFFER_BYTES};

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

/// The frame in memory of its own. Its buffers are large, so that a decoder finds a batch in one
/// piece and need not copy it again. Other tasks run during the copy.
pub(crate) async fn moved_out(env: &RealEnv, frame: Chain) -> Chain {
    if FrameMemory::of(&frame) == FrameMemory::Own {
        return frame;
    }
    let mut moved = Chain::new();
    for start in (0..frame.len()).step_by(MOVED_BUFFER_BYTES) {
        let end = frame.len().min(start + MOVED_BUFFER_BYTES);
        let mut buffer = TailBuf::unpooled(end - start);
        for at in (start..end).step_by(MOVED_AT_A_TIME_BYTES) {
            buffer.append_all(&frame.sub(at..end.min(at + MOVED_AT_A_TIME_BYTES)));
            env.yield_now().await;
        }
        moved.push(buffer.freeze());
    }
    moved
}
