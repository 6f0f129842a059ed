//! Reads a range of a file with as many requests in flight as the device's scheduler allows.

use std::{ops::Range, rc::Rc};

use crate::{
    io::{
        DiskFile, Env,
        scheduler::{IoClass, Request},
    },
    limits::{PARALLEL_READ_BYTES, READ_CHUNK_BYTES},
    log::state::{
        FileOf, Shared,
        pieces::{Pieces, Span},
        volume::{
            Volume,
            read_jobs::{ReadJob, Work},
        },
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
        let (file, pool, work) = (file.clone(), shared.pool.clone(), Work::Submit(submitter));
        dispatch(&shared.volume, ReadJob { file, pool, work });
    }
}

fn dispatch<E: Env>(volume: &Volume<E>, job: ReadJob<E>) {
    if let Some(job) = volume.read_ahead().jobs().offer(job) {
        volume.env().spawn_unboxed(run(volume.clone(), job));
    }
}

async fn run<E: Env>(volume: Volume<E>, first: ReadJob<E>) {
    let mut next = Some(first);
    while let Some(job) = next {
        work_on(&volume, job).await;
        next = volume.read_ahead().jobs().next().await;
    }
}

async fn work_on<E: Env>(volume: &Volume<E>, job: ReadJob<E>) {
    let (ReadJob { file, pool, work }, scheduler) = (job, volume.disk().scheduler());
    match work {
        // One piece is queued at a time, so that a short read never waits for all of a long one.
        Work::Submit(submitter) => {
            while let Some(span) = submitter.next() {
                let request = Request::read(span.class, span.length);
                let grant = scheduler.admit_unboxed(request, volume.env()).await;
                let Some(piece) = submitter.start(span) else { continue };
                let (file, pool, work) = (file.clone(), pool.clone(), Work::Read(piece, grant));
                dispatch(volume, ReadJob { file, pool, work });
            }
        }
        Work::Read(piece, _) if !pool.leaves_reserve(READ_CHUNK_BYTES) => piece.end(None),
        Work::Read(piece, grant) => {
            let Span { at, length, .. } = piece.span();
            piece.end(scheduler.run(Some(grant), || file.read_at(at, length)).await.ok());
        }
    }
}
