//! Writes a journal's records through this shard's ring, several at a time. A record has the
//! waiting entries of all shards.
//!
//! A failed write fails the disk, because the journal cannot go on after a gap.

use std::{
    cell::{Cell, RefCell},
    future::{pending, poll_fn},
    io,
    pin::pin,
    rc::Rc,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use futures_util::future::join_all;

use super::files;
use crate::{
    io::{Disk, Env, buf::TailBuf},
    limits::{JOURNAL_RECORD_BYTES, JOURNAL_WRITES_PER_SHARD},
    log::state::{
        tasks::journaled::JournalKind,
        volume::{
            Volume,
            journal::{
                JournalFile,
                ledger::file_of,
                write_queue::{Next, Record, SharedEntry},
            },
        },
    },
    planted::{Bug, is_planted},
};

/// A record of more than this size is worth a huge page.
const SMALL_RECORD_BYTES: usize = 64 << 10;

/// What the writers of one journal on one shard share.
pub(super) struct Records<E: Env> {
    volume: Volume<E>,
    kind: JournalKind,
    files: Vec<Rc<JournalFile<E>>>,
    /// The buffers that no write uses. The last one was used last, so the CPU's cache may have it.
    buffers: RefCell<Vec<TailBuf>>,
    /// The ledger may have a record to write.
    is_due: Cell<bool>,
    /// That was noted after the writers were last polled.
    is_woken: Cell<bool>,
}

impl<E: Env> Records<E> {
    /// The journal must be open.
    pub(super) fn new(volume: &Volume<E>, kind: JournalKind) -> Self {
        let (volume, files) = (volume.clone(), volume.journal(kind).files());
        let (buffers, is_due, is_woken) = Default::default();
        Self { volume, kind, files, buffers, is_due, is_woken }
    }

    /// Has a writer ask the ledger for a record. Only the journal's own task may call this.
    pub(super) fn wake(&self) {
        self.is_due.set(true);
        self.is_woken.set(true);
    }

    /// Runs the writers in the task of the `committer`, until that ends. An entry is then written,
    /// and a write acknowledged, without a wait for another round of the executor.
    pub(super) async fn run_with(&self, committer: impl Future<Output = ()>) {
        // A replay of records without padding ends at the first gap. The kernel reports a failed
        // write-back to only one sync of a descriptor, so the other ones would seem to succeed.
        let may_overlap = self.kind == JournalKind::Synced && self.volume.disk().is_direct();
        let count = if may_overlap { JOURNAL_WRITES_PER_SHARD } else { 1 };
        const { assert!(JOURNAL_WRITES_PER_SHARD <= 30, "`join_all` polls each of so few") };
        let mut writers = pin!(join_all((0..count).map(|_| self.run_writer())));
        let mut committer = pin!(committer);
        poll_fn(|context| {
            loop {
                let _never_ends = writers.as_mut().poll(context);
                let outcome = committer.as_mut().poll(context);
                if outcome.is_ready() || !self.is_woken.take() {
                    return outcome;
                }
            }
        })
        .await;
    }

    async fn run_writer(&self) {
        let mut record = Arc::default();
        loop {
            poll_fn(|_| if self.is_due.take() { Poll::Ready(()) } else { Poll::Pending }).await;
            if let Err(error) = self.write_all(&mut record).await {
                files::fail(&self.volume, self.kind, &error);
                return pending().await;
            }
        }
    }

    async fn write_all(&self, record: &mut Arc<Record>) -> io::Result<()> {
        let (env, journal) = (self.volume.env(), self.volume.journal(self.kind));
        loop {
            let now_ns = env.monotonic_ns();
            match journal.ledger(|it| it.next_write(journal.shard(), now_ns, record)) {
                Next::Rest => return Ok(()),
                Next::SleepUntil(until_ns) => {
                    env.sleep(Duration::from_nanos(until_ns - now_ns)).await
                }
                Next::Write { is_more } => {
                    if is_more {
                        self.wake();
                    }
                    self.write(record).await?;
                    let took_ns = env.monotonic_ns() - now_ns;
                    journal.ledger(|it| it.complete(journal.shard(), record, took_ns));
                    Record::clear(record);
                    journal.note_work();
                }
            }
        }
    }

    async fn write(&self, record: &Record) -> io::Result<()> {
        let bytes = record.header.stored_bytes(record.bytes);
        let mut buffer = self.take_buffer(bytes);
        record.header.encode_record(record.entries.iter().map(SharedEntry::borrowed), &mut buffer);
        let is_synced = self.kind == JournalKind::Synced && !is_planted(Bug::AcknowledgeAtWrite);
        let file = &self.files[file_of(record.generation)].file;
        file.write_journal(&[buffer.io_range(0..bytes)], record.position as u64, is_synced).await?;
        self.buffers.borrow_mut().push(buffer);
        Ok(())
    }

    fn take_buffer(&self, bytes: usize) -> TailBuf {
        let used = self.buffers.borrow_mut().pop().filter(|it| it.capacity() >= bytes);
        let mut buffer = used.unwrap_or_else(|| match self.kind {
            _ if bytes <= SMALL_RECORD_BYTES => TailBuf::unpooled(SMALL_RECORD_BYTES),
            // A huge page is one piece of memory for the device, and not one for each 4 KiB.
            JournalKind::Synced => TailBuf::zeros(JOURNAL_RECORD_BYTES),
            JournalKind::Cached => TailBuf::unpooled(JOURNAL_RECORD_BYTES),
        });
        buffer.clear();
        buffer
    }
}
