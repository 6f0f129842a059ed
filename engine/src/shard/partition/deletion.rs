//! DeleteRecords at a partition's leader.
//!
//! On full disks nothing is committed and no follower catches up until records are deleted. So the
//! leader first deletes what it can, and only then waits for the high watermark and the followers.

use std::time::Duration;

use crate::{
    io::Env,
    limits::DELETION_CATCH_UP,
    replica::Leader,
    shard::{failure::Failure, partition::Partition},
    types::{LeaderEpoch, Offset},
};

/// How often the progress of the followers is checked.
const POLL: Duration = Duration::from_millis(5);

/// The offset that asks for all records.
const ALL: i64 = -1;

/// One request for one partition.
pub(in crate::shard) struct Deletion<'a, E: Env> {
    partition: &'a Partition<E>,
    epoch: LeaderEpoch,
    began_ns: u64,
}

impl<'a, E: Env> Deletion<'a, E> {
    pub(in crate::shard) fn new(partition: &'a Partition<E>) -> Self {
        assert!(partition.leads(), "only a leader takes the request");
        let began_ns = partition.context().env().monotonic_ns();
        Self { partition, epoch: partition.epoch(), began_ns }
    }

    /// Deletes the records below `offset` on all in-sync replicas, and returns the new log start.
    pub(in crate::shard) async fn run(&self, offset: i64) -> Result<Offset, Failure> {
        let partition = self.partition;
        let (committed, end) = (self.committed(), partition.log().offsets().log_end());
        let last_valid = if partition.knows_high_watermark() { committed } else { end };
        let wanted = match offset {
            // One uncommitted record would keep its whole segment on a full disk.
            ALL if partition.is_replicated() => end,
            ALL => committed,
            _ if (0..=last_valid.0).contains(&offset) => Offset(offset),
            _ => return Err(Failure::OffsetOutOfRange),
        };
        let mut deleted = self.delete_committed(wanted).await?;
        while deleted < wanted && !self.gives_up() {
            self.pause().await?;
            if self.committed() > deleted {
                deleted = self.delete_committed(wanted).await?;
            }
        }
        let is_complete = deleted == wanted
            || (offset == ALL && partition.knows_high_watermark() && deleted == self.committed());
        self.wait_for_followers(deleted).await?;
        is_complete.then(|| partition.readable_start().unwrap_or(deleted)).ok_or(Failure::Busy)
    }

    fn committed(&self) -> Offset {
        self.partition.log().offsets().high_watermark()
    }

    /// Whether the followers are down, or have had their time.
    fn gives_up(&self) -> bool {
        let now_ns = self.partition.context().env().monotonic_ns();
        Duration::from_nanos(now_ns - self.began_ns) > DELETION_CATCH_UP
            || self.partition.ask_leader(Leader::may_reach_min_isr) == Some(false)
    }

    async fn pause(&self) -> Result<(), Failure> {
        self.partition.context().env().sleep(POLL).await;
        (self.partition.led_epoch() == Some(self.epoch)).then_some(()).ok_or(Failure::NotOwner)
    }

    /// Deletes the committed records below `wanted`, and returns their end.
    async fn delete_committed(&self, wanted: Offset) -> Result<Offset, Failure> {
        let (partition, to) = (self.partition, wanted.min(self.committed()));
        // The handler's image was older. It refuses the client's retry with the real reason.
        let check_open = || {
            if partition.mirroring.state().is_frozen() { Err(Failure::NotOwner) } else { Ok(()) }
        };
        check_open()?;
        partition.tier().delete_below(to).await?;
        let _change = partition.append_pause.change().await;
        check_open()?;
        let start = partition.log().delete_records(to).await.map_err(|error| error.kind())?;
        assert!(start >= to, "the leader deletes before its followers");
        partition.wake_feeds();
        Ok(to)
    }

    async fn wait_for_followers(&self, start: Offset) -> Result<(), Failure> {
        while self.partition.is_replicated() {
            match self.partition.ask_leader(|it| (it.is_deleted_below(start), it.has_min_isr())) {
                None => return Err(Failure::NotOwner),
                Some((true, _)) => break,
                Some((_, false)) if self.gives_up() => return Err(Failure::NotEnoughReplicas),
                Some(_) => self.pause().await?,
            }
        }
        Ok(())
    }
}
