//! Where a consumer stands in each of its partitions, and which of them a fetch must visit.
//!
//! A visit returns the partition's offsets and leaves a watch. Until that fires, every read between
//! the readable end and the high watermark would return those offsets and no records.

use crate::{
    shard::{api::reads::FetchPartition, values::fetched::Fetched},
    types::{IdMap, ShardId, TopicId, TopicPartition},
};

#[derive(Clone, Copy)]
struct Offsets {
    high_watermark: i64,
    last_stable_offset: i64,
    log_start: i64,
}

/// One partition of a consumer. Its place in [`Positions`] is the slot of its watch.
pub(super) struct Position {
    pub(super) wanted: FetchPartition,
    pub(super) owner: ShardId,
    /// The caller's number for it. `None` while the consumer does not ask for the partition.
    pub(super) tag: Option<u32>,
    pub(super) turn: u64,
    /// The result of the last visit, unless the watch has fired since.
    offsets: Option<Offsets>,
    /// The readable bytes, if this fetch has counted them and the watch has not fired since.
    pub(super) counted: Option<u32>,
    /// Whether the last round of this fetch has read the partition.
    pub(super) is_read: bool,
    is_pending: bool,
}

impl Position {
    pub(super) fn is_at_end(&self) -> bool {
        let read = &self.wanted.read;
        self.offsets.is_some_and(|it| {
            let end = if read.read_committed { it.last_stable_offset } else { it.high_watermark };
            (end..=it.high_watermark).contains(&read.offset)
        })
    }

    /// What a visit would return, unless the fetch has made one.
    pub(super) fn remembered(&self) -> Option<Fetched> {
        let it = self.offsets.filter(|_| !self.is_read)?;
        Some(Fetched::of_offsets(it.high_watermark, it.last_stable_offset, it.log_start))
    }

    pub(super) fn learn(&mut self, fetched: &Fetched) {
        let Fetched { high_watermark, last_stable_offset, log_start, .. } = *fetched;
        // A redirection depends on the follower's progress, which fires no watch.
        let lasts = !fetched.is_final() && self.wanted.read.preferred_replica < 0;
        self.offsets = lasts.then_some(Offsets { high_watermark, last_stable_offset, log_start });
    }

    fn change(&mut self, wanted: FetchPartition) {
        let (old, new) = (self.wanted.read, wanted.read);
        let is_checked_alike = (old.leader_epoch, old.allows_follower, old.preferred_replica)
            == (new.leader_epoch, new.allows_follower, new.preferred_replica)
            && (new.last_epoch < 0 || (old.last_epoch, old.offset) == (new.last_epoch, new.offset));
        if !is_checked_alike {
            self.offsets = None;
        }
        self.wanted = wanted;
    }
}

/// The partitions that a consumer asks for, and those that it has lately asked for.
#[derive(Default)]
pub(super) struct Positions {
    all: Vec<Position>,
    by_partition: IdMap<TopicPartition, usize>,
    by_tag: Vec<Option<u32>>,
    /// The slots whose state the consumer may not have been told, or that may have records for it.
    pending: Vec<u32>,
    /// The number of wanted partitions in each topic.
    topics: IdMap<TopicId, usize>,
    /// Their sum.
    wanted: usize,
}

impl Positions {
    pub(super) fn slots(&self) -> usize {
        self.all.len()
    }

    pub(super) fn wanted(&self) -> usize {
        self.wanted
    }

    pub(super) fn all(&self) -> &[Position] {
        &self.all
    }

    pub(super) fn get_mut(&mut self, slot: usize) -> &mut Position {
        &mut self.all[slot]
    }

    pub(super) fn topics(&self) -> &IdMap<TopicId, usize> {
        &self.topics
    }

    /// Wants no partition, but keeps what is known about them.
    pub(super) fn clear(&mut self) {
        self.all.iter_mut().for_each(|it| (it.tag, it.is_pending) = (None, false));
        self.by_tag.clear();
        self.pending.clear();
        self.topics.clear();
        self.wanted = 0;
    }

    pub(super) fn want(
        &mut self,
        tag: u32,
        turn: u64,
        wanted: FetchPartition,
        owner: impl FnOnce() -> ShardId,
    ) {
        self.unwant(tag);
        let known = *self.by_partition.entry(wanted.partition).or_insert(self.all.len());
        // A request that names a partition twice gets a slot for each.
        let is_free = self.all.get(known).is_some_and(|it| it.tag.is_none());
        let slot = if is_free { known } else { self.all.len() };
        if !is_free {
            let (offsets, counted, is_read, is_pending) = Default::default();
            let (owner, tag) = (owner(), None);
            let new = Position { wanted, owner, tag, turn, offsets, counted, is_read, is_pending };
            self.all.push(new);
        }
        let position = &mut self.all[slot];
        position.change(wanted);
        (position.tag, position.turn) = (Some(tag), turn);
        if self.by_tag.len() <= tag as usize {
            self.by_tag.resize(tag as usize + 1, None);
        }
        self.by_tag[tag as usize] = Some(number(slot));
        *self.topics.entry(wanted.partition.topic).or_default() += 1;
        self.wanted += 1;
        self.make_pending(slot);
    }

    pub(super) fn unwant(&mut self, tag: u32) {
        let Some(slot) = self.by_tag.get_mut(tag as usize).and_then(Option::take) else { return };
        let position = &mut self.all[slot as usize];
        assert_eq!(position.tag.take(), Some(tag), "a tag and its slot name each other");
        let topic = position.wanted.partition.topic;
        let count = self.topics.get_mut(&topic).expect("a wanted partition is counted");
        *count -= 1;
        self.wanted -= 1;
        if *count == 0 {
            self.topics.remove(&topic);
        }
    }

    /// Notes that the watch of `slot` has fired.
    pub(super) fn fired(&mut self, slot: usize) {
        let position = &mut self.all[slot];
        (position.offsets, position.counted) = (None, None);
        self.make_pending(slot);
    }

    fn make_pending(&mut self, slot: usize) {
        if !std::mem::replace(&mut self.all[slot].is_pending, true) {
            self.pending.push(number(slot));
        }
    }

    /// Keeps pending only the wanted partitions for which `stays` holds.
    pub(super) fn retain_pending(&mut self, mut stays: impl FnMut(usize, &mut Position) -> bool) {
        self.pending.retain(|slot| {
            let position = &mut self.all[*slot as usize];
            position.is_pending = position.tag.is_some() && stays(*slot as usize, position);
            position.is_pending
        });
    }

    pub(super) fn sort_pending(&mut self) {
        self.pending.sort_unstable_by_key(|slot| self.all[*slot as usize].turn);
    }

    pub(super) fn pending(&self) -> impl ExactSizeIterator<Item = &Position> {
        self.pending.iter().map(|slot| &self.all[*slot as usize])
    }

    /// The wanted partitions in new slots, with nothing known about them.
    pub(super) fn compacted(&self) -> Self {
        let mut new = Self::default();
        for it in &self.all {
            it.tag.inspect(|tag| new.want(*tag, it.turn, it.wanted, || it.owner));
        }
        new
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.all.capacity() * size_of::<Position>()
            + self.by_partition.capacity() * size_of::<(TopicPartition, usize)>()
            + self.by_tag.capacity() * size_of::<Option<u32>>()
            + self.pending.capacity() * size_of::<u32>()
            + self.topics.capacity() * size_of::<(TopicId, usize)>()
    }
}

fn number(slot: usize) -> u32 {
    u32::try_from(slot).expect("a fetch names a bounded number of partitions")
}
