//! What a mirror remembers about each partition, stored as a group's offsets on the target.
//!
//! The offset's metadata is `1 COPY EPOCH TOMBSTONE SOURCE_END SEEN COMPLETE SAFE SKIPPED REASON`.
//! `COPY` names the target's topic ID and first leader epoch, so that a new copy ignores it.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, MirroredTopic, Mirrors},
    group::Committed,
};

use crate::failure::Outcome;

const GROUP: &str = "__millrace_mirror";

/// These keep a commit below the limits on a request and on an offset's metadata.
const PARTITIONS_PER_COMMIT: usize = 500;
const REASON_CHARS_MAX: usize = 500;

/// A topic and a partition.
pub(crate) type Key = (Arc<str>, i32);

/// The progress of one partition. Times are in ms since the Unix epoch, and 0 means never.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// All offsets below this one are committed on the target, and came from one source log.
    pub offset: i64,
    /// The source's leader epoch of the batch that ends at `offset`.
    pub epoch: Option<i32>,
    /// The source's high watermark at `seen_ms`.
    pub source_end: i64,
    pub seen_ms: i64,
    /// The copy has all that the source had at this time.
    pub complete_ms: i64,
    /// Each tombstone that the copy needs is kept for `delete.retention.ms` from this time on.
    pub safe_ms: i64,
    /// The lowest `delete.retention.ms` seen since `safe_ms`, if the topic was compacted.
    pub tombstone_ms: Option<i64>,
    /// The number of offsets that the source deleted before they were copied.
    pub skipped: i64,
    /// Why the partition is stopped.
    pub stop: Option<String>,
}

impl Checkpoint {
    /// Takes what is newer in another mirror's checkpoint, unless that has a higher offset or its
    /// times lie after `now_ms`.
    pub(crate) fn absorb(&mut self, other: &Self, now_ms: i64) {
        if other.offset > self.offset || other.seen_ms.max(other.safe_ms) > now_ms {
            return;
        }
        if other.seen_ms > self.seen_ms {
            (self.seen_ms, self.source_end) = (other.seen_ms, other.source_end.max(self.offset));
        }
        if other.safe_ms > self.safe_ms {
            (self.safe_ms, self.tombstone_ms) = (other.safe_ms, other.tombstone_ms);
        }
        self.complete_ms = self.complete_ms.max(other.complete_ms);
        self.skipped = self.skipped.max(other.skipped);
    }

    fn encode(&self, copy: &str) -> Committed {
        let Self { source_end, seen_ms, complete_ms, safe_ms, skipped, .. } = self;
        let (epoch, tombstone_ms) = (self.epoch.unwrap_or(-1), self.tombstone_ms.unwrap_or(-1));
        let times = format!("{seen_ms} {complete_ms} {safe_ms}");
        let mut metadata =
            format!("1 {copy} {epoch} {tombstone_ms} {source_end} {times} {skipped} ");
        metadata.extend(self.stop.iter().flat_map(|it| it.chars()).take(REASON_CHARS_MAX));
        Committed { metadata, ..Committed::at(self.offset) }
    }

    fn decode(committed: &Committed, copy: &str) -> Option<Self> {
        let mut words = committed.metadata.splitn(10, ' ');
        if words.next()? != "1" || words.next()? != copy || committed.offset < 0 {
            return None;
        }
        let epoch: i32 = words.next()?.parse().ok()?;
        let tombstone_ms: i64 = words.next()?.parse().ok()?;
        let mut number = || words.next()?.parse().ok().filter(|it: &i64| *it >= 0);
        Some(Self {
            offset: committed.offset,
            epoch: (epoch >= 0).then_some(epoch),
            tombstone_ms: (tombstone_ms >= 0).then_some(tombstone_ms),
            source_end: number()?,
            seen_ms: number()?,
            complete_ms: number()?,
            safe_ms: number()?,
            skipped: number()?,
            stop: words.next().filter(|it| !it.is_empty()).map(str::to_owned),
        })
    }
}

/// A name that changes if the topic is copied again, or from another source.
pub(crate) fn copy_name(topic: &MirroredTopic) -> Arc<str> {
    format!("{:x}/{}", u128::from_be_bytes(topic.id.0), topic.mirror.first_epoch.0).into()
}

/// The checkpoints of the topics in `mirrors`.
pub(crate) fn read(target: &mut Admin, mirrors: &Mirrors) -> Outcome<BTreeMap<Key, Checkpoint>> {
    if mirrors.topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let decoded = target.group_offsets(GROUP)?.into_iter().filter_map(|(key, committed)| {
        let copy = copy_name(mirrors.topics.get(&*key.0)?);
        Some((key, Checkpoint::decode(&committed, &copy)?))
    });
    Ok(decoded.collect_map())
}

/// Stores checkpoints, each with its [`copy_name`].
pub(crate) fn write(target: &mut Admin, checkpoints: &[(Key, Arc<str>, Checkpoint)]) -> Outcome {
    for some in checkpoints.chunks(PARTITIONS_PER_COMMIT) {
        let offsets =
            some.iter().map(|(key, copy, it)| (key.clone(), it.encode(copy))).collect_map();
        if let Some((_, error)) = target.alter_group_offsets(GROUP, &offsets)?.pop_first() {
            return Err(error.during(&format!("group {GROUP}")).into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_read_back_only_for_its_own_copy() {
        let stored = |text: &str| Committed { metadata: text.to_owned(), ..Committed::at(7) };
        for text in ["1 a/1 3 5 9 40 20 30 2 it  differs", "1 a/1 -1 -1 0 0 0 0 0 "] {
            let checkpoint = Checkpoint::decode(&stored(text), "a/1").expect(text);
            assert_eq!(checkpoint.encode("a/1"), stored(text));
            assert_eq!(Checkpoint::decode(&stored(text), "a/2"), None);
        }
        for text in ["", "2 a/1 3 5 9 4 2 3 2 ", "1 a/1 3 5 9", "1 a/1 3 5 -9 4 2 3 2 "] {
            assert_eq!(Checkpoint::decode(&stored(text), "a/1"), None, "{text}");
        }
    }
}
