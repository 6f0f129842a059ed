//! Reads one partition for a fetch, and checks the reader's offset and leader epoch.

use std::cmp::Ordering;

use super::{Partition, remote::reads::RemoteRead};
use crate::{
    batch::Header,
    error::Kind,
    io::{Env, buf::Chain},
    log::{AbortedIndex, ColdRead, Read},
    planted::{Bug, is_planted},
    replica::Leader,
    shard::{
        failure::Failure,
        messaging::frame::{ReadMode, ReadSpec},
        values::fetched::Fetched,
    },
    types::{LeaderEpoch, NodeId, Offset},
};

/// A read so far.
pub(in crate::shard) enum Reading {
    /// Nothing is left to do.
    Done(Fetched),
    /// The records are on disk. These are the aborted transactions that the reader must skip.
    Cold(Fetched, ColdRead, AbortedIndex),
}

impl<E: Env> Partition<E> {
    /// The part of a read that waits for nothing: all of it, unless the bytes are on disk.
    pub(in crate::shard) fn read_memory(&self, read: &ReadSpec, mode: ReadMode) -> Reading {
        if mode == ReadMode::Count {
            return Reading::Done(self.count(read));
        }
        let (mut fetched, is_strict) = (self.look(read), mode == ReadMode::Strict);
        if fetched.is_final() {
            return Reading::Done(fetched);
        }
        if is_strict && read.max_bytes == 0 {
            self.log().expect_read(Offset(read.offset));
            return Reading::Done(fetched);
        }
        let Some(from) = self.read_bucket(read, &mut fetched, mode) else {
            return Reading::Done(fetched);
        };
        let up_to = self.readable_end(read);
        match self.log().read(from, read.max_bytes as usize, up_to) {
            Read::Ready(chain) if is_strict && chain.len() > read.max_bytes as usize => {
                fetched.withhold()
            }
            Read::Ready(chain) => {
                assert!(!chain.is_empty(), "a ready read holds a batch at least");
                let aborted = self.aborted_for(read);
                if let Some(cold) = self.accept(read, &mut fetched, chain, &aborted) {
                    return Reading::Cold(fetched, cold, aborted);
                }
            }
            Read::Empty => {}
            Read::OutOfRange if self.is_yet_to_be_copied(from) => {}
            Read::OutOfRange => fetched = fetched.failed(Failure::OffsetOutOfRange),
            Read::Cold(cold) => {
                return Reading::Cold(fetched, cold.strict_if(is_strict), self.aborted_for(read));
            }
        }
        Reading::Done(fetched)
    }

    /// Puts records that only the bucket has into `fetched`, as far as they have been downloaded.
    /// Returns the offset from which to read the log instead, if the bucket has nothing to give.
    fn read_bucket(
        &self,
        read: &ReadSpec,
        fetched: &mut Fetched,
        mode: ReadMode,
    ) -> Option<Offset> {
        let (from, max_bytes) = (Offset(read.offset), read.max_bytes as usize);
        match self.tier().read(from, max_bytes, self.readable_end(read), mode) {
            RemoteRead::Local(from) => return Some(from),
            RemoteRead::Ready(..) if mode == ReadMode::Count => fetched.readable_bytes = usize::MAX,
            RemoteRead::Ready(batches, _) if batches.is_empty() => fetched.withhold(),
            RemoteRead::Ready(batches, aborted) => {
                self.count_work(0, batches.len());
                fetched.set_records(
                    batches,
                    &if read.read_committed { aborted } else { AbortedIndex::default() },
                );
            }
            RemoteRead::Pending => {}
            RemoteRead::Corrupt => *fetched = Fetched::of_failure(Failure::Corrupt),
        }
        None
    }

    /// Puts `batches` into `fetched`. If all are empty, the next ones replace them: kafkajs and
    /// sarama never get past a response without records. Returns the disk read that this needs.
    fn accept(
        &self,
        read: &ReadSpec,
        fetched: &mut Fetched,
        mut batches: Chain,
        aborted: &AbortedIndex,
    ) -> Option<ColdRead> {
        // The log's offsets may have moved beyond what `aborted` covers.
        let Fetched { last_stable_offset, high_watermark, .. } = *fetched;
        let up_to = Offset(if read.read_committed { last_stable_offset } else { high_watermark });
        let read_from = |from| self.log().read(from, read.max_bytes as usize, up_to);
        let cold = loop {
            match end_if_empty(&batches).map(read_from) {
                Some(Read::Ready(next)) => batches = next,
                Some(Read::Cold(cold)) => break Some(cold),
                Some(Read::Empty | Read::OutOfRange) | None => break None,
            }
        };
        self.count_work(0, batches.len());
        fetched.set_records(batches, aborted);
        cold
    }

    /// Goes on with a read whose bytes are on disk.
    pub(in crate::shard) async fn read_disk(
        &self,
        read: &ReadSpec,
        mut begun: Fetched,
        mut cold: ColdRead,
        aborted: AbortedIndex,
    ) -> Fetched {
        loop {
            match self.log().read_cold(cold).await {
                Ok(chain) if chain.is_empty() => {
                    if cold.is_strict() {
                        begun.withhold();
                    }
                    return begun;
                }
                Ok(chain) => match self.accept(read, &mut begun, chain, &aborted) {
                    Some(next) => cold = next,
                    None => return begun,
                },
                // Retention may have taken the segment between the look-up and the read.
                Err(_) if Offset(read.offset) < self.log().offsets().log_start() => {
                    let mut again = self.look(read);
                    if !again.is_final() {
                        self.read_bucket(read, &mut again, ReadMode::AtLeastOne);
                    }
                    return again;
                }
                Err(error) => {
                    if error.kind() == Kind::Corrupt {
                        self.report_corruption(&error);
                    }
                    // Clients retry at the new leader, whose copy is probably intact.
                    let failure =
                        if self.leads() { error.kind().into() } else { Failure::NotOwner };
                    return begun.failed(failure);
                }
            }
        }
    }

    /// The bytes after the reader's offset, without reading. Records in an older segment or in the
    /// bucket satisfy any minimum, as in Kafka: new records would not make their read longer.
    pub(in crate::shard) fn count(&self, read: &ReadSpec) -> Fetched {
        let mut fetched = self.look(read);
        if !fetched.is_final()
            && let Some(from) = self.read_bucket(read, &mut fetched, ReadMode::Count)
        {
            let (log, end) = (self.log(), self.readable_end(read));
            let is_older = log.next_segment_base(from).is_some_and(|next| next < end);
            fetched.readable_bytes =
                if is_older { usize::MAX } else { log.bytes_between(from, end) };
        }
        fetched
    }

    /// The aborted transactions that a reader of this kind must skip.
    fn aborted_for(&self, read: &ReadSpec) -> AbortedIndex {
        if read.read_committed { self.log().aborted() } else { AbortedIndex::default() }
    }

    /// Offset up to which a reader of this kind may read.
    fn readable_end(&self, read: &ReadSpec) -> Offset {
        let offsets = self.log().offsets();
        let is_isolated = read.read_committed && !is_planted(Bug::ReadPastStableOffset);
        if is_isolated { offsets.last_stable_offset() } else { offsets.high_watermark() }
    }

    /// The partition's offsets or error, without records. A full fetch response still needs them.
    pub(in crate::shard) fn look(&self, read: &ReadSpec) -> Fetched {
        let offsets = self.log().offsets();
        let (mut fetched, start) = (Fetched::empty(&offsets), self.readable_start());
        fetched.log_start = start.map_or(-1, |start| start.0);
        if let Err(failure) = self.check_epoch(read.leader_epoch) {
            return fetched.failed(failure);
        }
        let from = Offset(read.offset);
        if !self.leads() {
            let may_read = read.allows_follower && self.serves_as_follower(from);
            return if may_read { fetched } else { fetched.failed(Failure::NotOwner) };
        }
        // A consumer may be ahead of a log that has lost its end. OFFSET_OUT_OF_RANGE would make it
        // apply `auto.offset.reset` and read everything again.
        if from > offsets.log_end() && self.log().may_have_lost_its_end() {
            return fetched.failed(Failure::Storage);
        }
        if read.last_epoch >= 0
            && from >= offsets.log_start()
            && !self.mirroring.is_epoch_end_pending(LeaderEpoch(read.last_epoch))
        {
            match self.divergence(from, LeaderEpoch(read.last_epoch)) {
                Ok(None) => {}
                Ok(diverging) => {
                    fetched.diverging = diverging.map(Box::new);
                    return fetched;
                }
                Err(failure) => return fetched.failed(failure),
            }
        }
        if self.is_yet_to_be_copied(from) {
            return fetched;
        }
        if from < start.unwrap_or_default() || from > offsets.log_end() {
            return fetched.failed(Failure::OffsetOutOfRange);
        }
        let has_offset = |leader: &Leader| leader.can_serve(NodeId(read.preferred_replica), from);
        fetched.is_redirected =
            read.preferred_replica >= 0 && self.ask_leader(has_offset) == Some(true);
        fetched
    }

    /// Whether a reader has this position from the source of a mirror, so that it must wait.
    fn is_yet_to_be_copied(&self, from: Offset) -> bool {
        from > self.log().offsets().log_end() && self.mirroring.state().awaits_cut_over()
    }

    /// The last common epoch and its end, if the reader's log diverges from this one. The reader's
    /// last record before `from` has the epoch `last`.
    fn divergence(&self, from: Offset, last: LeaderEpoch) -> Result<Option<(i32, i64)>, Failure> {
        let end = self.epoch_end(last).ok_or(Failure::OffsetOutOfRange)?;
        let diverges = end.0 < last || end.1 < from;
        Ok(diverges.then_some((end.0.0, end.1.0)))
    }

    /// The largest leader epoch at or below `asked` and its end. The current epoch ends with the
    /// log, also before its first record. `None` if `asked` is negative or is yet to come.
    ///
    /// An epoch older than the log ends where the oldest known one starts, as in Kafka. Without an
    /// end, a consumer would apply `auto.offset.reset`, which can skip all unread records.
    /// All epochs of a mirror's source end at the cut-over.
    pub(in crate::shard) fn epoch_end(&self, asked: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        if let Some(end) = self.mirroring.source_epoch_end(asked) {
            let offsets = self.log().offsets();
            return Some((asked, end.min(offsets.log_end()).max(offsets.log_start())));
        }
        match asked.cmp(&self.epoch()) {
            Ordering::Less if asked.0 < 0 => None,
            Ordering::Less => {
                let log = self.log();
                let (epoch, end) = log.epoch_end(asked).unwrap_or((asked, log.first_epoch_start()));
                Some((epoch, end.max(log.offsets().log_start())))
            }
            Ordering::Equal => Some((asked, self.log().offsets().log_end())),
            Ordering::Greater => None,
        }
    }

    pub(in crate::shard) fn check_epoch(&self, asked: i32) -> Result<(), Failure> {
        let ours = self.epoch.get().0;
        match asked {
            -1 => Ok(()),
            older if older < ours => Err(Failure::FencedLeaderEpoch),
            newer if newer > ours => Err(Failure::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }
}

/// The offset after `batches`, if none of them has a record.
fn end_if_empty(batches: &Chain) -> Option<Offset> {
    let (mut at, mut end) = (0, None);
    while let Some(header) = Header::from_chain(batches, at) {
        if header.record_count != 0 {
            return None;
        }
        (at, end) = (at + header.size_bytes(), Some(header.next_offset()));
    }
    end
}
