//! Reads a range of a file with as many requests in flight as the device's scheduler allows.

use std::{
    ops::Range,
    rc::{Rc, Weak},
};

use crate::{
    io::{
        DiskFile, Env,
        buf::Pool,
        scheduler::{IoClass, Request},
    },
    limits::{PARALLEL_READ_BYTES, READ_CHUNK_BYTES},
    log::state::{
        FileOf, Shared,
        pieces::{Piece, Pieces},
        volume::Volume,
    },
};

/// Starts to read the part of `wanted` that lies after `pieces`, as far as buffers are free.
pub(crate) fn start<E: Env>(
    shared: &Shared<E>,
    file: &Rc<FileOf<E>>,
    class: IoClass,
    pieces: &mut Pieces,
    wanted: Range<u64>,
) {
    let end = wanted.end.min(wanted.start + PARALLEL_READ_BYTES as u64);
    let range = pieces.end().unwrap_or(wanted.start)..end;
    let fits = |count: &usize| shared.pool.leaves_reserve(count * READ_CHUNK_BYTES);
    let most = (1..=PARALLEL_READ_BYTES / READ_CHUNK_BYTES).take_while(fits).count();
    let added = pieces.extend(range, most, shared.volume.read_ahead().piece_count());
    if !added.is_empty() {
        let (volume, pool) = (shared.volume.clone(), shared.pool.clone());
        shared.env.spawn(submit(volume, pool, file.clone(), class, added));
    }
}

/// Queues one piece at a time, so that a short read never waits for all of a long one.
async fn submit<E: Env>(
    volume: Volume<E>,
    pool: Pool,
    file: Rc<FileOf<E>>,
    class: IoClass,
    pieces: Vec<Weak<Piece>>,
) {
    for piece in pieces {
        let Some((at, length)) = piece.upgrade().map(|piece| piece.span()) else { continue };
        let grant = volume.disk().scheduler().admit(Request::read(class, length)).await;
        let (own, pool, file) = (volume.clone(), pool.clone(), file.clone());
        volume.env().spawn(async move {
            let Some(piece) = piece.upgrade() else { return };
            if !pool.leaves_reserve(READ_CHUNK_BYTES) {
                return piece.end(None);
            }
            let read = own.disk().scheduler().run(Some(grant), || file.read_at(at, length));
            piece.end(read.await.ok());
        });
    }
}
