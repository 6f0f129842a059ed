//! The parts that one shard has queued in a journal, until they are acknowledged.
//!
//! Their writes complete in any order. A part counts only when all earlier ones of its shard are
//! written too, because a replay drops it otherwise.

use std::{collections::VecDeque, rc::Rc, sync::Arc};

use crate::{
    io::{Env, buf::Chain, scheduler::Grant},
    log::{
        format::journal::{Order, entry_bytes},
        state::{
            FileOf, Shared,
            segment::Segment,
            tasks::journaled::JournalKind,
            volume::{
                Volume,
                journal::{
                    Journal,
                    ledger::{Room, file_of},
                    write_queue::{Part, SharedEntry},
                },
            },
        },
        write::flush,
    },
    planted::{Bug, is_planted},
    types::Offset,
};

struct Pending {
    generation: u64,
    sequence: u32,
    /// The number of its entries with batches.
    appends: usize,
    /// The journal's turn at the device, if it has bulk topics.
    grant: Option<Grant>,
    is_written: bool,
}

/// An entry with so many `bytes` of batches, which reach up to the offset `end`.
struct Append<E: Env> {
    log: Rc<Shared<E>>,
    end: Offset,
    bytes: usize,
}

/// See the module.
pub(super) struct Parts<E: Env> {
    /// The entries of the next part, and how many of them have batches.
    entries: Vec<SharedEntry>,
    new_appends: usize,
    pending: VecDeque<Pending>,
    appends: VecDeque<Append<E>>,
    /// For each file: its generation, and the order of this shard's newest part in it.
    newest: [(u64, Order); 2],
    /// The generation of the newest part with batches.
    append_generation: u64,
    submitted: u64,
}

impl<E: Env> Parts<E> {
    pub(super) fn new() -> Self {
        let (entries, pending, appends, newest) = Default::default();
        Self {
            entries,
            new_appends: 0,
            pending,
            appends,
            newest,
            append_generation: 0,
            submitted: 0,
        }
    }

    /// The number of parts so far.
    pub(super) fn submitted(&self) -> u64 {
        self.submitted
    }

    /// The number of those that have been acknowledged.
    pub(super) fn acknowledged(&self) -> u64 {
        self.submitted - self.pending.len() as u64
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// What the parts of bulk topics that are not written yet take of the scheduler's window.
    pub(super) fn granted_bytes(&self) -> u64 {
        self.pending.iter().filter_map(|it| it.grant.as_ref()).map(Grant::bytes).sum()
    }

    /// The generation of the appends that have not been acknowledged, if there are any.
    pub(super) fn unwritten_generation(&self) -> Option<u64> {
        (!self.appends.is_empty()).then_some(self.append_generation)
    }

    /// Adds the `bytes` at `position` of a log's `segment` to the next part. They reach to its end.
    pub(super) fn add(
        &mut self,
        log: &Rc<Shared<E>>,
        segment: &Segment<FileOf<E>>,
        position: u32,
        bytes: Chain,
    ) {
        assert!(!bytes.is_empty(), "an entry without batches would revoke the earlier ones");
        self.appends.push_back(Append { log: log.clone(), end: segment.end, bytes: bytes.len() });
        self.new_appends += 1;
        let (order, directory) = (Order::default(), log.name.clone());
        self.entries.push(SharedEntry { order, directory, base: segment.base, position, bytes });
    }

    /// Queues a part of entries without batches, each with a directory and a base offset. Returns
    /// whether `generation` has had room for it.
    pub(super) fn submit_empty(
        &mut self,
        journal: &Journal<E>,
        generation: u64,
        entries: impl Iterator<Item = (Arc<str>, Offset)> + Clone,
    ) -> bool {
        let bytes = entries.clone().map(|(directory, _)| entry_bytes(&directory, 0)).sum();
        let Some(room) = journal.ledger(|it| it.reserve_in(generation, bytes)) else {
            return false;
        };
        for (directory, base) in entries {
            let (order, bytes) = (Order::default(), Chain::new());
            self.entries.push(SharedEntry { order, directory, base, position: 0, bytes });
        }
        self.submit(journal, room, 0, None)
    }

    /// Queues the next part in `room`. So many `logs` are new in its generation. Returns whether it
    /// has entries.
    pub(super) fn submit(
        &mut self,
        journal: &Journal<E>,
        room: Room,
        logs: usize,
        grant: Option<Grant>,
    ) -> bool {
        let (generation, has_entries) = (room.generation, !self.entries.is_empty());
        let newest = &mut self.newest[file_of(generation)];
        if newest.0 != generation {
            *newest = (generation, Order::default());
        }
        newest.1.shard = journal.shard();
        newest.1.sequence += u32::from(has_entries);
        let (order, appends) = (newest.1, std::mem::take(&mut self.new_appends));
        self.entries.iter_mut().for_each(|entry| entry.order = order);
        journal.ledger(|ledger| ledger.submit(room, order, &mut self.entries, logs));
        self.entries.clear();
        if appends > 0 {
            self.append_generation = generation;
        }
        if has_entries {
            let sequence = order.sequence;
            self.pending.push_back(Pending {
                generation,
                sequence,
                appends,
                grant,
                is_written: false,
            });
            self.submitted += 1;
        }
        has_entries
    }

    /// Notes the `written` parts, and acknowledges those that no earlier one holds back.
    pub(super) fn acknowledge(&mut self, volume: &Volume<E>, kind: JournalKind, written: &[Part]) {
        for part in written {
            let key = (part.generation, part.order.sequence);
            let at = self.pending.iter().position(|it| (it.generation, it.sequence) == key);
            let at = at.expect("a part is written once");
            self.pending[at].is_written = true;
            if let Some(grant) = self.pending[at].grant.take() {
                grant.complete(volume.env().monotonic_ns(), volume.planning().plan().latency_ns());
            }
            if is_planted(Bug::AcknowledgeOutOfOrder) {
                let before: usize = self.pending.range(..at).map(|it| it.appends).sum();
                let own = self.appends.range(before..before + self.pending[at].appends);
                own.for_each(|append| acknowledge(&append.log, kind, append.end));
            }
        }
        while let Some(part) = self.pending.pop_front_if(|it| it.is_written) {
            let (generation, newest) = &mut self.newest[file_of(part.generation)];
            if *generation == part.generation {
                newest.acknowledged = part.sequence;
            }
            for Append { log, end, bytes } in self.appends.drain(..part.appends) {
                volume.disk().metering().writes().journaled_bytes.add(bytes as u64);
                acknowledge(&log, kind, end);
            }
        }
    }
}

fn acknowledge<E: Env>(log: &Rc<Shared<E>>, kind: JournalKind, end: Offset) {
    let offsets = {
        let mut state = log.state.borrow_mut();
        // `flush.messages` may have become 1 meanwhile, and then a flush has been requested.
        let suffices = kind == JournalKind::Synced || !state.settings.flushes_every_message();
        if state.status.has_failed() || !suffices {
            return;
        }
        state.offsets.acknowledge(end);
        log.flow.note_commit();
        state.offsets
    };
    flush::schedule(log);
    log.notify_listener(&offsets);
}
