//! Reads a range of a file with as many requests in flight as the device's scheduler allows.

use std::{ops::Range, rc::Rc};

use crate::{
    io::{
        DiskFile, Env,
        buf::Pool,
        scheduler::{Grant, IoClass, Request},
    },
    limits::{PARALLEL_READ_BYTES, READ_CHUNK_BYTES},
    log::state::{
        FileOf, Shared,
        pieces::{Pieces, Reading, Span, Submitter},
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
    let count = shared.volume.read_ahead().piece_count();
    if let Some(submitter) = pieces.extend(range, class, most, count) {
        let (volume, pool, file) = (shared.volume.clone(), shared.pool.clone(), file.clone());
        shared.env.spawn_unboxed(Source { volume, pool, file }.submit(submitter));
    }
}

/// What a task needs to read pieces.
struct Source<E: Env> {
    volume: Volume<E>,
    pool: Pool,
    file: Rc<FileOf<E>>,
}

impl<E: Env> Source<E> {
    /// Queues one piece at a time, so that a short read never waits for all of a long one. Each
    /// piece but the last gets a task of its own.
    async fn submit(self, submitter: Submitter) {
        let (env, scheduler) = (self.volume.env(), self.volume.disk().scheduler());
        while let Some(span) = submitter.next() {
            let grant = scheduler.admit_unboxed(Request::read(span.class, span.length), env).await;
            let Some(piece) = submitter.start(span) else { continue };
            if submitter.next().is_none() {
                drop(submitter);
                // The earlier pieces go first, so that the device sees them in order.
                env.yield_now().await;
                return self.read(piece, grant).await;
            }
            let (volume, pool, file) = (self.volume.clone(), self.pool.clone(), self.file.clone());
            env.spawn_unboxed(Self { volume, pool, file }.read(piece, grant));
        }
    }

    async fn read(self, piece: Reading, grant: Grant) {
        if !self.pool.leaves_reserve(READ_CHUNK_BYTES) {
            return piece.end(None);
        }
        let Span { at, length, .. } = piece.span();
        let read =
            self.volume.disk().scheduler().run(Some(grant), || self.file.read_at(at, length));
        piece.end(read.await.ok());
    }
}
