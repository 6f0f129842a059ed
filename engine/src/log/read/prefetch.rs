//! The background tasks that read ahead for sequential readers, and that expire idle streams.
//!
//! `state/volume/read_ahead.rs` holds the streams and decides what to read next. If a read fails
//! here, the error is dropped, and the reader gets it when it reads those bytes itself.

use std::{rc::Rc, time::Duration};

use futures_util::future::join_all;
use smallvec::SmallVec;

use crate::{
    io::{DiskFile, Env},
    limits::READ_AHEAD_IDLE_MS,
    log::state::{
        FileOf, Shared,
        volume::{Volume, read_ahead::ReadPosition},
    },
};

/// Remembers where a read of at most `max_bytes` ended. Reads ahead from there if the reader
/// `is_sequential`.
pub(crate) fn follow<E: Env>(
    shared: &Rc<Shared<E>>,
    file: Rc<FileOf<E>>,
    read: ReadPosition,
    max_bytes: usize,
    is_sequential: bool,
) {
    let streams = shared.volume.read_ahead();
    let id = streams.remember(shared, read, max_bytes, is_sequential);
    if is_sequential {
        shared.env.spawn_background_unboxed(fill(shared.clone(), file, id));
    }
    if streams.try_start_expiry() {
        shared.env.spawn_background(expire_rounds(shared.volume.clone()));
    }
}

/// Reads all pieces of the stream's window at once, as far as there is memory for them.
async fn fill<E: Env>(shared: Rc<Shared<E>>, file: Rc<FileOf<E>>, id: u64) {
    let (streams, file) = (shared.volume.read_ahead(), &file);
    let (mut reads, mut after) = (SmallVec::<[_; 8]>::new(), None);
    while let Some((at, length)) = streams.next_piece(&shared, id, after) {
        reads.push(async move { (at, file.read_at(at, length).await) });
        after = Some(at + length as u64);
    }
    for (at, piece) in join_all(reads).await {
        streams.put(id, at, piece.ok());
    }
}

/// Drops the streams whose readers have not come back, until none is left.
async fn expire_rounds<E: Env>(volume: Volume<E>) {
    let env = volume.env();
    loop {
        env.sleep(Duration::from_millis(READ_AHEAD_IDLE_MS)).await;
        if !volume.read_ahead().expire(env.monotonic_ns()) {
            return;
        }
    }
}
