//! Scrubbing: rereads sealed segments slowly, to find corruption while a backup still exists and
//! before a consumer needs the records.
//!
//! It changes nothing except corrupt index files, which are rebuilt. It holds one buffer and leaves
//! the last quarter of the pool to others. A segment that cannot be read for lack of resources is
//! left to the next round.

use std::{io, rc::Rc, time::Duration};

use crate::{
    error::{Error, Kind, Result},
    io::{Env, rates::Traffic, scheduler::IoClass},
    limits::{READ_CHUNK_BYTES, SHORTAGE_PAUSE_MS},
    log::{
        format::{
            in_memory,
            scan::{DenseFrom, Scanner},
            seal_record::{SealRecord, load_indexes},
        },
        pacing::throttler::Throttler,
        read::{cold, unreadable},
        recovery::reindex,
        state::{FileOf, PathGuard, Shared},
    },
    types::Offset,
};

/// Reads the segments that are sealed now; returns the first corruption of each.
pub(crate) async fn scrub<E: Env>(shared: &Rc<Shared<E>>, bytes_per_second: f64) -> Vec<Error> {
    let sealed: Vec<_> = {
        let state = shared.state.borrow();
        let sealed = state.segments.iter().filter(|segment| segment.is_sealed());
        sealed.map(|it| (it.seal().expect("it is sealed"), it.generation)).collect()
    };
    let mut corruption = Vec::new();
    for (record, generation) in sealed {
        let throttler =
            Throttler::new(shared.volume.rate_limit(Traffic::Scrubbing), bytes_per_second);
        let mut scrub = Scrub { shared, record, generation, throttler, intact_end: record.base };
        let found = scrub.run().await.err();
        // The file of a segment that has gone is cut short under its readers.
        let counts = |it: &Error| {
            scrub.should_continue() && it.kind() != Kind::Retry && !it.is_resource_exhaustion()
        };
        if let Some(error) = found.filter(counts) {
            unreadable::note(shared, scrub.unreadable_at(&error), &error);
            corruption.push(error);
        }
    }
    corruption
}

/// That of one segment.
struct Scrub<'a, E: Env> {
    shared: &'a Rc<Shared<E>>,
    record: SealRecord,
    generation: u64,
    throttler: Throttler,
    /// The offset after the batches that were found intact.
    intact_end: Offset,
}

impl<E: Env> Scrub<'_, E> {
    fn should_continue(&self) -> bool {
        let has_ended = self.shared.state.borrow().status.has_ended();
        !has_ended && cold::is_current(self.shared, self.record.base, self.generation)
    }

    /// Corruption affects the first batch that is not intact, and any other error the whole file.
    fn unreadable_at(&self, error: &Error) -> Offset {
        let last = self.record.end.plus(-1);
        if error.kind() == Kind::Corrupt { self.intact_end.min(last) } else { last }
    }

    async fn run(&mut self) -> Result<()> {
        let (shared, base) = (self.shared, self.record.base);
        let failed = |error| cold::read_error(shared, base, &error);
        // Three files are opened, however small they are.
        if !self.pause(READ_CHUNK_BYTES).await {
            return Ok(());
        }
        let Some(file) = cold::open_file(shared, base).await? else { return Ok(()) };
        self.read(&file).await.map_err(failed)?;
        let Some(_paths) = PathGuard::begin(shared) else { return Ok(()) };
        if load_indexes(shared.disk(), &shared.dir, &self.record).await.map_err(failed)?.is_none() {
            reindex::note(shared, base);
        }
        Ok(())
    }

    async fn read(&mut self, file: &FileOf<E>) -> io::Result<()> {
        let SealRecord { base, end, size, .. } = self.record;
        let dense_from = DenseFrom(self.shared.state.borrow().dense_from);
        let mut scanner = Scanner::new(file.scheduled(IoClass::Background), size, base, dense_from)
            .up_to(Some(end));
        let mut paused_at = 0;
        while scanner.next().await?.is_some() {
            self.intact_end = scanner.end();
            let read_bytes = in_memory(scanner.position() - paused_at);
            if read_bytes >= READ_CHUNK_BYTES {
                paused_at = scanner.position();
                if !self.pause(read_bytes).await {
                    return Ok(());
                }
            }
        }
        assert!(scanner.end() <= end, "no batch counts that reaches the next segment");
        let is_whole = (scanner.position(), scanner.end()) == (size, end);
        if is_whole { Ok(()) } else { Err(scanner.flaw().await?) }
    }

    /// Waits for as long as so many bytes may take, and for buffers. Returns whether to go on.
    async fn pause(&mut self, bytes: usize) -> bool {
        let Shared { env, pool, .. } = &**self.shared;
        self.throttler.count(bytes, env.monotonic_ns());
        env.sleep(self.throttler.wait(env.monotonic_ns()).unwrap_or_default()).await;
        while self.should_continue() && !pool.leaves_reserve(READ_CHUNK_BYTES) {
            env.sleep(Duration::from_millis(SHORTAGE_PAUSE_MS)).await;
        }
        self.should_continue()
    }
}
