//! How far one node has read the registry's topic. It does no I/O, so it works on any thread.

use std::{collections::BTreeSet, sync::Weak};

use crate::{
    batch::{Header, for_each_record},
    limits::{DECOMPRESSED_BATCH_CAP_BYTES, MIRROR_EPOCH_JUMP},
    types::{LeaderEpoch, Offset, ProducerId, TopicId},
};

const NO_EPOCH: LeaderEpoch = LeaderEpoch(-1);

/// Where a reader has stopped, and what the leader has said there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub(super) topic: TopicId,
    pub(super) offset: Offset,
    /// The leader epoch of the record before `offset`.
    pub(super) last_epoch: LeaderEpoch,
    pub(super) leader_epoch: LeaderEpoch,
    epoch_of_loss: LeaderEpoch,
    is_open: bool,
}

impl Default for Position {
    fn default() -> Self {
        Self {
            topic: TopicId::NONE,
            offset: Offset(0),
            last_epoch: NO_EPOCH,
            leader_epoch: NO_EPOCH,
            epoch_of_loss: LeaderEpoch(0),
            is_open: false,
        }
    }
}

impl Position {
    /// The topic, if there is one.
    #[must_use]
    pub fn topic(self) -> Option<TopicId> {
        Some(self.topic).filter(|it| *it != TopicId::NONE)
    }

    /// Whether the topic took writes, which a mirror's copy and a fenced topic do not.
    #[must_use]
    pub fn is_open(self) -> bool {
        self.is_open
    }

    /// The leader epoch of the latest restore, cut-over or unclean election, before which the
    /// topic may have lost records.
    #[must_use]
    pub fn epoch_of_loss(self) -> Option<i32> {
        Some(self.epoch_of_loss.0).filter(|it| *it > 0)
    }

    /// How many such events there can have been since the one with the epoch `earlier`. Each
    /// restore and each mirror raises the epochs by the same large step.
    #[must_use]
    pub fn losses_since(self, earlier: i32) -> i32 {
        (self.epoch_of_loss.0.saturating_sub(earlier) / MIRROR_EPOCH_JUMP).max(1)
    }

    /// This position if it is one of `topic`, or else the start of that topic.
    pub(super) fn within(self, topic: TopicId) -> Self {
        if self.topic == topic { self } else { Self { topic, ..Self::default() } }
    }
}

/// The leader's response to one read.
#[derive(Clone, Debug)]
pub struct Chunk {
    pub(super) topic: TopicId,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) epoch_of_loss: LeaderEpoch,
    pub(super) is_open: bool,
    /// Whether the reader has records that the leader lacks.
    pub(super) has_diverged: bool,
    /// Where the read began, which is at least the log start offset.
    pub(super) from: Offset,
    /// The last stable offset.
    pub(super) end: Offset,
    pub(super) aborted: Vec<(ProducerId, Offset)>,
    pub(super) batches: Vec<u8>,
    /// It is alive while this node leads the topic, and nothing has changed since the read.
    pub(super) unchanged: Weak<()>,
    /// Whether this is a single node, which no other leader can have replaced.
    pub(super) is_only_replica: bool,
}

impl Default for Chunk {
    fn default() -> Self {
        let Position { topic, offset, leader_epoch, epoch_of_loss, is_open, .. } =
            Position::default();
        Self {
            topic,
            leader_epoch,
            epoch_of_loss,
            is_open,
            has_diverged: false,
            from: offset,
            end: offset,
            aborted: Vec::new(),
            batches: Vec::new(),
            unchanged: Weak::new(),
            is_only_replica: false,
        }
    }
}

/// One committed record.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Its offset.
    pub offset: Offset,
    /// `None` if it has no key, or stands for a batch that cannot be read.
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
}

/// What a chunk has done for its reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The reader has every record that was committed when the leader served the read.
    CaughtUp,
    /// More records follow.
    Behind,
    /// The reader must forget what it has read, and starts again. The topic is another one, has
    /// lost records, or was compacted where the reader may have missed a tombstone.
    Restarted,
}

/// How much of the topic a reader is known to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// What it had read at some earlier time.
    Memory,
    /// What the leader that its node knows has committed.
    Leader,
    /// All that was acknowledged.
    All,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Cursor {
    position: Position,
    /// From then on, offsets without a record are no longer expected.
    has_caught_up: bool,
    /// The fields of the last chunk, if that has reached the end.
    unchanged: Weak<()>,
    is_only_replica: bool,
}

impl Cursor {
    /// Where the next read begins.
    #[must_use]
    pub fn position(&self) -> Position {
        self.position
    }

    /// What it has at this moment, without another read.
    #[must_use]
    pub fn seen(&self) -> Seen {
        match self.unchanged.strong_count() {
            0 => Seen::Memory,
            _ if self.is_only_replica => Seen::All,
            _ => Seen::Leader,
        }
    }

    /// Shows `visit` the new records of `chunk`, which was read at [`Cursor::position`].
    pub fn advance(&mut self, chunk: &Chunk, visit: &mut dyn FnMut(Entry<'_>)) -> Progress {
        let is_other = self.position.topic().is_some_and(|it| it != chunk.topic);
        if is_other || chunk.has_diverged || (self.has_caught_up && self.finds_gap(chunk)) {
            *self = Self::default();
            return Progress::Restarted;
        }
        self.has_caught_up &= self.position.topic == chunk.topic;
        let Chunk { topic, leader_epoch, epoch_of_loss, is_open, .. } = *chunk;
        self.position = Position { topic, leader_epoch, epoch_of_loss, is_open, ..self.position };
        let mut aborted = BTreeSet::from_iter(chunk.aborted.iter().copied());
        for (header, batch) in batches(&chunk.batches) {
            let begun =
                (header.producer_id, Offset(0))..=(header.producer_id, header.last_offset());
            if header.is_control() {
                aborted.retain(|it| !begun.contains(it));
            } else if !header.is_transactional() || aborted.range(begun).next().is_none() {
                self.visit_batch(&header, batch, visit);
            }
            self.position.offset = self.position.offset.max(header.next_offset());
            self.position.last_epoch = header.partition_leader_epoch;
        }
        if chunk.batches.is_empty() && self.position.offset < chunk.end {
            self.position.offset = chunk.end;
            self.position.last_epoch = NO_EPOCH;
        }
        if self.position.offset < chunk.end {
            self.unchanged = Weak::new();
            return Progress::Behind;
        }
        self.unchanged = chunk.unchanged.clone();
        self.is_only_replica = chunk.is_only_replica;
        self.has_caught_up = true;
        Progress::CaughtUp
    }

    /// Whether records have been removed between the position and the end of `chunk`.
    fn finds_gap(&self, chunk: &Chunk) -> bool {
        if self.position.topic().is_none() {
            return false;
        }
        let mut next = self.position.offset;
        for (header, _) in batches(&chunk.batches) {
            let is_whole = i64::from(header.record_count) > i64::from(header.last_offset_delta);
            if header.base_offset > next || !is_whole {
                return true;
            }
            next = header.next_offset();
        }
        chunk.batches.is_empty() && next < chunk.end
    }

    fn visit_batch(&self, header: &Header, batch: &[u8], visit: &mut dyn FnMut(Entry<'_>)) {
        let read = for_each_record(batch, DECOMPRESSED_BATCH_CAP_BYTES, |header, record| {
            let offset = record.offset(header);
            if offset >= self.position.offset {
                visit(Entry { offset, key: record.key, value: record.value });
            }
            true
        });
        if read.is_err() {
            visit(Entry { offset: header.base_offset, key: None, value: None });
        }
    }
}

fn batches(mut bytes: &[u8]) -> impl Iterator<Item = (Header, &[u8])> {
    std::iter::from_fn(move || {
        let header = Header::from_prefix(bytes).filter(Header::is_plausible)?;
        let batch;
        (batch, bytes) = bytes.split_at_checked(header.size_bytes())?;
        Some((header, batch))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        batch::{BatchBuilder, BatchOptions, EndMarker, Marker, NewRecord},
        fuzz::{damage, reaching_runs},
        types::ProducerIdAndEpoch,
    };

    const TOPIC: TopicId = TopicId([7; 16]);

    /// A batch of one record. It is transactional if it has a `producer`.
    fn batch(offset: i64, producer: Option<i64>) -> Vec<u8> {
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        let record = NewRecord { timestamp_ms: 0, key: Some(b"k"), value: None, headers: &[] };
        builder.push(&record).expect("it is small");
        let mut header = builder.finish(&BatchOptions::default(), &mut bytes).expect("a record");
        header.base_offset = Offset(offset);
        header.producer_id = ProducerId(producer.unwrap_or(-1));
        header.set_transactional(producer.is_some());
        [&header.encode(), &bytes[header.encode().len()..]].concat()
    }

    fn chunk(batches: &[Vec<u8>], end: i64) -> Chunk {
        Chunk { topic: TOPIC, end: Offset(end), batches: batches.concat(), ..Chunk::default() }
    }

    fn advance(cursor: &mut Cursor, chunk: &Chunk) -> (Progress, Vec<i64>) {
        let mut offsets = Vec::new();
        (cursor.advance(chunk, &mut |entry| offsets.push(entry.offset.0)), offsets)
    }

    #[test]
    fn a_gap_restarts_only_a_reader_that_has_caught_up_before() {
        let mut cursor = Cursor::default();
        assert_eq!(advance(&mut cursor, &Chunk::default()), (Progress::CaughtUp, vec![]));
        let steps = [
            (chunk(&[batch(2, None)], 6), Progress::Behind, vec![2]),
            (chunk(&[batch(5, None)], 6), Progress::CaughtUp, vec![5]),
            (chunk(&[batch(6, None)], 7), Progress::CaughtUp, vec![6]),
            (chunk(&[batch(7, None), batch(9, None)], 10), Progress::Restarted, vec![]),
            (chunk(&[batch(9, None)], 10), Progress::CaughtUp, vec![9]),
            (Chunk { has_diverged: true, ..chunk(&[], 0) }, Progress::Restarted, vec![]),
            (chunk(&[], 3), Progress::CaughtUp, vec![]),
            (Chunk { topic: TopicId([8; 16]), ..chunk(&[], 3) }, Progress::Restarted, vec![]),
        ];
        for (chunk, progress, offsets) in steps {
            assert_eq!(advance(&mut cursor, &chunk), (progress, offsets));
        }
    }

    #[test]
    fn aborted_records_and_markers_are_skipped() {
        let producer = ProducerIdAndEpoch { id: ProducerId(4), epoch: 0 };
        let mut abort =
            EndMarker { outcome: Marker::Abort, coordinator_epoch: 0 }.batch(producer, 0);
        abort.header.base_offset = Offset(2);
        let abort = [&abort.header.encode()[..], &abort.payload.to_vec()].concat();
        let mut chunk = chunk(&[batch(0, Some(4)), batch(1, Some(5)), abort, batch(3, Some(4))], 4);
        chunk.aborted = vec![(ProducerId(4), Offset(0))];
        assert_eq!(advance(&mut Cursor::default(), &chunk), (Progress::CaughtUp, vec![1, 3]));
    }

    #[test]
    fn hostile_responses_never_move_a_reader_back() {
        let valid = chunk(&[batch(0, None), batch(1, Some(5))], 2).encode();
        reaching_runs(|random| {
            let mut bytes = valid.clone();
            damage(random, &mut bytes, &valid);
            let Ok(chunk) = Chunk::decode(TOPIC, &bytes) else { return false };
            let mut cursor = Cursor::default();
            advance(&mut cursor, &chunk);
            assert!(cursor.position().offset >= Offset(0));
            true
        });
    }
}
