//! The clients of one tiered partition: two consumers that read it from its start again and
//! again, and look-ups of offsets.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use millrace_engine::{
    io::fake::Random,
    meta::{Image, PartitionState},
    shard::{
        calls::Call,
        failure::Failure,
        reads::{FetchPartition, FetchRules, ReadSpec},
    },
    types::{NodeId, Offset, PartitionIndex, TopicPartition},
};

use super::book::{Book, HIDDEN};
use crate::{
    checker::{History, headers_of},
    load::{COMPACTED_TOPIC, PLAIN_TOPIC},
    machine::Machine,
};

/// Beyond all offsets.
const ALL: Offset = Offset(i64::MAX);

/// A machine that is asked, and what its response must have.
struct Target<'a> {
    machine: &'a Machine,
    id: TopicPartition,
    /// The leader epoch that the client knows, or -1.
    epoch: i32,
    /// It has all retained records before this offset.
    end: Offset,
    /// The batches before this offset never change.
    final_end: Offset,
}

impl Target<'_> {
    fn any_offset(&self, random: &mut Random) -> Option<Offset> {
        Some(Offset(random.bits().checked_rem(self.end.0.unsigned_abs())?.cast_signed()))
    }
}

pub(crate) struct Reader {
    topic: &'static str,
    index: PartitionIndex,
    /// Whether unclean elections may lose what the bucket does not have.
    is_lossy: bool,
    pub book: Rc<RefCell<Book>>,
    /// The next offsets of the `read_uncommitted` and of the `read_committed` consumer.
    positions: [Rc<Cell<Offset>>; 2],
}

impl Reader {
    pub(crate) fn new(
        (topic, index): (&'static str, i32),
        history: Rc<RefCell<History>>,
        is_lossy: bool,
    ) -> Self {
        let book = Rc::new(Book::new(history, topic == COMPACTED_TOPIC).into());
        Self { topic, index: PartitionIndex(index), is_lossy, book, positions: Default::default() }
    }

    pub(crate) fn state<'a>(
        &self,
        image: &'a Image,
    ) -> Option<(TopicPartition, &'a PartitionState)> {
        let (topic, partition) = (image.topic(self.topic)?, self.index);
        Some((TopicPartition { topic: topic.id, partition }, topic.partition(partition)?))
    }

    pub(crate) fn has_folder(&self, folder: &str) -> bool {
        folder.starts_with(self.topic) && folder.ends_with(&format!("/{}", self.index.0))
    }

    pub(crate) fn verdict(&self) -> Result<(), String> {
        let verdict = self.book.borrow().history().borrow().verdict();
        verdict.map_err(|text| format!("{}-{}: {text}", self.topic, self.index.0))
    }

    pub(crate) fn check_replicas(&self, image: &Image, machines: &[Machine]) {
        let (Some((id, state)), mut book) = (self.state(image), self.book.borrow_mut()) else {
            return;
        };
        for (node, machine) in (1..).map(NodeId).zip(machines) {
            let Some(offsets) = machine.log_of(id).map(|log| log.offsets()) else { continue };
            book.note_stable(offsets.last_stable_offset());
            // A replica that has lost its first segment file has not deleted it, and cannot lead.
            let is_excluded = machine.is_damaged() && !state.is_electable(node);
            if !is_excluded && !machine.may_be_assessing_damage() {
                book.check_replica(node, offsets);
            }
        }
    }

    pub(crate) fn rewind(&self) {
        self.positions.iter().for_each(|it| it.set(Offset(0)));
    }

    /// The offset up to which both consumers have read.
    pub(crate) fn position(&self) -> Offset {
        let lower = self.positions[0].get().min(self.positions[1].get());
        lower.max(self.book.borrow().deletable())
    }

    /// The newest leader, or `other`, which may be a follower or a replaced leader. After an
    /// unclean election, only the newest leader must agree with the bucket.
    fn target<'a>(
        &self,
        image: &Image,
        machines: &'a [Machine],
        other: Option<usize>,
    ) -> Option<Target<'a>> {
        let ((id, state), uploaded) = (self.state(image)?, self.book.borrow().uploaded_end());
        let other = other.filter(|_| !self.is_lossy);
        let machine = &machines[other.or_else(|| usize::try_from(state.leader.0 - 1).ok())?];
        let committed = machine.log_of(id)?.offsets().high_watermark();
        if other.is_some() {
            return Some(Target { machine, id, epoch: -1, end: committed, final_end: ALL });
        }
        let (end, final_end) =
            if self.is_lossy { (uploaded, uploaded) } else { (committed.max(uploaded), ALL) };
        let known = self.state(&machine.owner(id)?.image())?.1.leader_epoch;
        let epoch = state.leader_epoch.0;
        (known.0 == epoch).then_some(Target { machine, id, epoch, end, final_end })
    }

    /// Sometimes sends a request. A consumer that has reached the end starts again.
    pub(crate) fn send(
        &self,
        image: &Image,
        machines: &[Machine],
        random: &mut Random,
    ) -> Option<()> {
        let choice = Some(random.below(28)).filter(|it| *it < 7)?;
        let other = random.chance(20).then(|| random.below(machines.len()));
        let target = self.target(image, machines, other)?;
        match choice {
            0..4 => {
                let position = &self.positions[choice % 2];
                if position.get() >= target.end.plus(-10) && random.chance(20) {
                    position.set(Offset(0));
                }
                let limits = (random.pick(&[1, 400, 4_000]), random.pick(&[0, 0, 100]));
                self.fetch(&target, choice % 2, limits)
            }
            4 => self.find_earliest(&target),
            5 => self.validate_position(&target, random),
            _ => self.find_by_time(&target, random),
        }
    }

    /// Lets both consumers go on as fast as they can.
    pub(crate) fn hurry(&self, image: &Image, machines: &[Machine]) -> Option<()> {
        let target = self.target(image, machines, None)?;
        (0..2).try_for_each(|consumer| self.fetch(&target, consumer, (u16::MAX, 0)))
    }

    fn fetch(&self, target: &Target<'_>, consumer: usize, limits: (u16, u8)) -> Option<()> {
        let (shard, book) = (target.machine.shard()?, self.book.clone());
        let (position, is_damaged) =
            (self.positions[consumer].clone(), target.machine.is_damaged());
        let from = position.get().max(book.borrow().deletable());
        position.set(from);
        let Target { id: partition, epoch, end, final_end, .. } = *target;
        let is_validated = epoch >= 0 && from < end && self.topic != COMPACTED_TOPIC;
        let last_epoch = book.borrow().epoch_at(from.plus(-1)).filter(|_| is_validated);
        let read = ReadSpec {
            offset: from.0,
            max_bytes: limits.0.into(),
            leader_epoch: epoch,
            last_epoch: last_epoch.unwrap_or(-1),
            read_committed: consumer == 1,
            allows_follower: epoch < 0,
            preferred_replica: -1,
        };
        let rules = FetchRules { max_wait_ms: limits.1.into(), min_bytes: 1, max_bytes: 1 << 16 };
        target.machine.spawn(async move {
            let wanted = [FetchPartition { partition, read }];
            let fetched = Box::pin(shard.fetch(&wanted, rules)).await.remove(0);
            let book = &mut *book.borrow_mut();
            let is_retained = (book.deletable()..end).contains(&from);
            match fetched.failure {
                Some(Failure::OffsetOutOfRange) => {
                    book.require(!is_retained, || format!("{HIDDEN}: {from} is out of range"));
                }
                Some(Failure::Corrupt) => book.require(is_damaged, || format!("{from} is corrupt")),
                _ => book.check_fetch(from, &fetched, final_end),
            }
            book.require(fetched.diverging.is_none() || !is_retained, || {
                format!("a consumer at {from} is told that it diverges: {:?}", fetched.diverging)
            });
            if consumer == 1 {
                book.check_delivery(&fetched, final_end);
            }
            let next = headers_of(&fetched.records).last().map(|it| it.next_offset());
            next.filter(|_| position.get() == from).inspect(|next| position.set(*next));
        });
        Some(())
    }

    fn find_earliest(&self, target: &Target<'_>) -> Option<()> {
        let (shard, book, id) = (target.machine.shard()?, self.book.clone(), target.id);
        target.machine.spawn(async move {
            let Ok(found) = Box::pin(shard.call(id, Call::Earliest, 0)).await else { return };
            let (book, start) = (book.borrow(), found.offset);
            book.require(start <= book.deletable().0, || {
                format!("{HIDDEN}: the earliest offset is {start}")
            });
        });
        Some(())
    }

    /// A consumer resets its position if the epoch of its last record seems to end before that.
    fn validate_position(&self, target: &Target<'_>, random: &mut Random) -> Option<()> {
        let shard = target.machine.shard().filter(|_| self.topic != COMPACTED_TOPIC)?;
        let (book, id, last) = (self.book.clone(), target.id, target.any_offset(random)?);
        let epoch = book.borrow().epoch_at(last)?;
        target.machine.spawn(async move {
            let found = Box::pin(shard.call(id, Call::EpochEnd, epoch.into())).await;
            let Ok(found) = found else { return };
            let book = book.borrow();
            book.require(found.offset > last.0 || last < book.deletable(), || {
                format!("offset {last} has the epoch {epoch}, whose end is given as {found:?}")
            });
        });
        Some(())
    }

    /// Only the plain topic keeps all its records and has real timestamps.
    fn find_by_time(&self, target: &Target<'_>, random: &mut Random) -> Option<()> {
        let shard = target.machine.shard().filter(|_| self.topic == PLAIN_TOPIC)?;
        let (book, id, end) = (self.book.clone(), target.id, target.end);
        let ms = book.borrow().timestamp_near(target.any_offset(random)?)?;
        target.machine.spawn(async move {
            let Ok(found) = Box::pin(shard.call(id, Call::AtTimestamp, ms)).await else { return };
            book.borrow().check_search(
                ms,
                (found.offset >= 0).then_some(Offset(found.offset)),
                end,
            );
        });
        Some(())
    }
}
