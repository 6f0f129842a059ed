//! The last step of a move: the partition switches from its log to the copy.
//!
//! The switch runs in the queue of changes to the partition table, so it never overlaps a deletion
//! or an image. The order is: pause appends and fsync the log; complete and fsync the copy; write
//! the move record in the old directory; rename the copy; resume appends there; delete the old
//! directory after the rename is durable.
//!
//! After a failure before the record, or if the record can be removed, the log continues in the old
//! directory. If the state on disk is unknown, the log refuses appends until a restart, so both
//! directories hold the same records whichever is authoritative.

use std::{
    cell::{Cell, RefCell},
    path::PathBuf,
    rc::Rc,
    time::Duration,
};

use super::{Move, MoveStatus};
use crate::{
    error::{Error, Result},
    io::{Disk, Env},
    limits::MOVE_READERS_MS,
    log::{Log, transfer::moved::CopyId},
    meta::Topic,
    shard::{
        Shard,
        directories::interrupted_moves::Moved,
        partition::{Partition, events::FaultKind},
        sync::signal::Signal,
    },
};

/// The outcome of a switch, for the task that waits for it.
#[derive(Default)]
pub(super) struct Switched {
    outcome: RefCell<Option<Result<MoveStatus>>>,
    ended: Signal,
    /// The copy may count at the next start.
    keeps_copy: Cell<bool>,
}

impl Switched {
    /// Completes once the switch has ended that was asked for last.
    pub(super) async fn wait(&self) -> Result<MoveStatus> {
        self.ended.wait().await;
        self.ended.rearm();
        self.outcome.take().expect("one waits, for a switch that has ended")
    }

    /// Whether the copy must stay though the partition did not go on in it.
    pub(super) fn keeps_copy(&self) -> bool {
        self.keeps_copy.get()
    }
}

/// A partition between two directories.
struct Handover<'a, E: Env> {
    moving: &'a Move<E>,
    partition: Rc<Partition<E>>,
    topic: &'a Topic,
    /// That of both directories.
    name: String,
    /// The log directory that it leaves.
    from: usize,
}

impl<E: Env> Shard<E> {
    /// Has a partition go on in its copy, which lacks little.
    pub(in crate::shard) async fn switch(&self, moving: &Rc<Move<E>>) {
        let outcome = self.try_switch(moving).await;
        moving.switched.outcome.replace(Some(outcome));
        moving.switched.ended.fire();
    }

    async fn try_switch(&self, moving: &Move<E>) -> Result<MoveStatus> {
        let partition = self.admit(moving)?;
        // It may have waited for others, and the log not.
        if moving.is_behind() {
            return Ok(MoveStatus::Behind);
        }
        let image = self.image();
        // A cluster member knows of a deletion before its turn in the queue has come.
        let topic = image.topic_by_id(moving.partition.topic).ok_or_else(super::over)?;
        let name = format!("{}-{}", topic.name, moving.partition.partition.0);
        let from = partition.directory();
        let handover = Handover { moving, partition, topic, name, from };
        let pause = handover.partition.append_pause.begin();
        let change = Box::pin(self.hand_over(&handover));
        let (switched, reopened) = self.inner.partitions.change_log(change).await;
        // Shutdown waits for the change, so the change must not open a partition, which may halt.
        if let Err(error) = reopened {
            self.close_for_now(&handover, &error).await;
        }
        drop(pause);
        handover.partition.unstall();
        let before = switched?;
        self.leave(&handover, before).await;
        Ok(MoveStatus::Done)
    }

    /// Takes the partition from one directory to the other while its appends are paused. Returns
    /// the log that it had, and the outcome of reopening it.
    async fn hand_over(&self, handover: &Handover<'_, E>) -> (Result<Rc<Log<E>>>, Result<()>) {
        let log = handover.partition.log();
        if let Err(error) = log.quiesce().await {
            return (Err(error), Ok(()));
        }
        let moved = match self.complete(handover).await {
            Ok(()) => self.decide(handover, &log).await,
            incomplete => incomplete,
        };
        let at = match &moved {
            Ok(()) => handover.moving.to,
            // It takes no append, and its readers need no other.
            Err(_) if handover.moving.switched.keeps_copy() => {
                return (moved.map(|()| log), Ok(()));
            }
            Err(_) => handover.from,
        };
        let reopened = self.open_log(handover.topic, &handover.name, at).await.map(|opened| {
            fail_if_shorter(&handover.name, &opened, &log);
            drop(handover.partition.go_on_with(opened, at));
        });
        (moved.map(|()| log), reopened)
    }

    /// Brings the copy to where the log is, and frees its place.
    async fn complete(&self, handover: &Handover<'_, E>) -> Result<()> {
        let transfer = handover.moving.transfer.borrow().clone();
        transfer.expect("there is a copy by now").complete().await?;
        self.inner
            .directories
            .clear_destination(handover.moving.to, &handover.name, handover.moving.partition)
            .await
    }

    /// Records that the copy counts and gives it the partition's name, or takes that back.
    async fn decide(&self, handover: &Handover<'_, E>, log: &Log<E>) -> Result<()> {
        let (old, copy) = (
            self.path_of(handover, handover.from),
            handover.moving.id.directory_of(&handover.name),
        );
        let (from, to) =
            (&self.log_directories()[handover.from], &self.log_directories()[handover.moving.to]);
        let recorded = handover.moving.id.record(&from.disk, &old).await;
        let named = match recorded {
            Ok(()) => {
                let renamed =
                    to.disk.rename(&to.path.join(copy), &to.path.join(&handover.name)).await;
                renamed.map_err(|error| Error::from_io(&to.path.display().to_string(), &error))
            }
            Err(error) => Err(Error::from_io(&old.display().to_string(), &error)),
        };
        let Err(error) = named else { return Ok(()) };
        if error.is_final() || CopyId::forget(&from.disk, &old).await.is_err() {
            handover.moving.switched.keeps_copy.set(true);
            let text =
                format!("{error}; partition {} refuses writes until a restart", handover.name);
            log.fail(Error::until_restart(text));
        }
        Err(error)
    }

    /// The partition's directory in the log directory `at`.
    fn path_of(&self, handover: &Handover<'_, E>, at: usize) -> PathBuf {
        self.log_directories()[at].path.join(&handover.name)
    }

    /// Takes a partition off the table whose log did not open again, to be tried as any other.
    async fn close_for_now(&self, handover: &Handover<'_, E>, error: &Error) {
        let id = handover.moving.partition;
        crate::notice!("millrace: cannot reopen partition {} for a move: {error}", handover.name);
        self.faults().inspect(|faults| faults.raise(id, FaultKind::Stale));
        self.inner.partitions.remove(id);
        self.end_coordinator(id);
        handover.partition.retire();
        if let Err(error) = self.open_or_note(handover.topic, id).await {
            self.report_unopened(&error);
        }
    }

    /// Removes the partition's old directory, after the last read of `log` has ended.
    async fn leave(&self, handover: &Handover<'_, E>, log: Rc<Log<E>>) {
        let step = Duration::from_millis(MOVE_READERS_MS / 100);
        for _ in 0..100 {
            if Rc::strong_count(&log) == 1 {
                break;
            }
            self.env().sleep(step).await;
        }
        log.abandon();
        let to = &self.log_directories()[handover.moving.to];
        // Without the record, a copy that has its old name back after a power cut would count for
        // nothing.
        match to.disk.sync_dir(&to.path).await {
            Ok(()) => {
                let (at, path) = (handover.from, self.path_of(handover, handover.from));
                self.inner
                    .directories
                    .leave_moved(&[Moved { at, path, to: handover.moving.id }])
                    .await;
            }
            Err(error) => crate::notice!(
                "millrace: cannot fsync {} after a move: {error}; the old copy stays until the \
                 next startup",
                to.path.display()
            ),
        }
    }
}

/// Opening a log reads its unsealed segments, and may find corruption that `before` had not met.
/// The log then fails, so that offsets which readers have seen are not assigned again.
fn fail_if_shorter<E: Env>(name: &str, opened: &Log<E>, before: &Log<E>) {
    let (end, seen) = (opened.offsets().ack_end(), before.offsets().high_watermark());
    if end < seen {
        let text = format!(
            "partition {name} was reopened for a move and is readable only up to offset {end} \
             instead of {seen}; the records in between may be lost; the partition refuses writes \
             until a restart; check the disk"
        );
        crate::notice!(error: "millrace: {text}");
        opened.fail(Error::until_restart(text));
    }
}
