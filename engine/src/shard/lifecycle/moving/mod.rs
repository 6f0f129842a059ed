//! Moves partitions between log directories while they are served (KIP-113).
//!
//! Each shard copies one partition at a time in the background, round robin, so a log that grows as
//! fast as it is copied delays no other. `log::transfer` copies the bytes, and [`switch`] makes the
//! copy the partition's log.
//!
//! Invariant: whenever the process ends, exactly one directory is authoritative for a partition. An
//! error before the switch leaves the partition where it is, removes the copy and is logged.
//! `directories::interrupted_moves` cleans up after a shutdown or a crash.

mod switch;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::{Rc, Weak},
};

use crate::{
    error::{Error, Kind, Result},
    io::Env,
    limits::MOVE_PAUSE_BYTES,
    log::{
        remove_later,
        transfer::{Transfer, moved::CopyId},
    },
    shard::{
        Shard, failure::Failure, lifecycle::images::Work, partition::Partition,
        values::query::OpenLog,
    },
    types::TopicPartition,
};

/// The moves of one shard's partitions.
pub(in crate::shard) struct Moves<E: Env> {
    /// In round-robin order.
    waiting: RefCell<VecDeque<Rc<Move<E>>>>,
    running: Cell<bool>,
}

impl<E: Env> Default for Moves<E> {
    fn default() -> Self {
        Self { waiting: RefCell::default(), running: Cell::new(false) }
    }
}

/// One partition on its way.
pub(in crate::shard) struct Move<E: Env> {
    partition: TopicPartition,
    /// As it was when the move began: gone once the partition is served no more.
    served: Weak<Partition<E>>,
    /// Index of the log directory that it moves to.
    to: usize,
    id: CopyId,
    /// The copy, once begun.
    transfer: RefCell<Option<Rc<Transfer<E>>>>,
    cancelled: Cell<bool>,
    switched: switch::Switched,
}

/// The state of a move after one round of copying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MoveStatus {
    /// The log has grown meanwhile by more than may be copied during the append pause.
    Behind,
    /// The partition is where it was to go.
    Done,
}

impl<E: Env> Move<E> {
    fn cancel(&self) {
        self.cancelled.set(true);
        if let Some(transfer) = &*self.transfer.borrow() {
            transfer.cancel();
        }
    }

    /// Whether the copy lacks more than may be copied during the append pause.
    fn is_behind(&self) -> bool {
        let transfer = self.transfer.borrow();
        transfer.as_ref().is_none_or(|transfer| transfer.left_bytes() > MOVE_PAUSE_BYTES)
    }

    /// What there is of the copy; `None` for one that is not wanted any more.
    fn copy(&self) -> Option<OpenLog> {
        let marks = self.served.upgrade().filter(|_| !self.cancelled.get())?.log().offsets();
        let (size_bytes, lag) = match &*self.transfer.borrow() {
            Some(transfer) => (transfer.size_bytes(), transfer.offset_lag()),
            None => (0, marks.log_end().distance_from(marks.log_start())),
        };
        let (partition, directory) = (self.partition, self.to);
        Some(OpenLog { partition, directory, size_bytes, copy_lag: Some(lag) })
    }
}

impl<E: Env> Moves<E> {
    /// The copies that are wanted still.
    pub(in crate::shard) fn copies(&self) -> Vec<OpenLog> {
        self.waiting.borrow().iter().filter_map(|one| one.copy()).collect()
    }

    /// That of a partition, if it is wanted still.
    fn find(&self, id: TopicPartition) -> Option<Rc<Move<E>>> {
        let waiting = self.waiting.borrow();
        waiting.iter().find(|one| one.partition == id && !one.cancelled.get()).cloned()
    }

    /// Moves the first entry to the back of the queue, or removes it.
    fn rotate(&self, goes_on: bool) {
        let mut waiting = self.waiting.borrow_mut();
        let last = waiting.pop_front().expect("it had its turn");
        if goes_on {
            waiting.push_back(last);
        }
    }
}

impl<E: Env> Shard<E> {
    /// Has a partition of this shard moved to the log directory `to`. Where it is there already
    /// that is all, and a move to elsewhere ends.
    ///
    /// # Errors
    /// `Storage` if either disk has failed or the log is corrupt, `Full` if the log does not fit,
    /// or the reason why the partition is not served.
    pub(in crate::shard) async fn move_to(
        &self,
        id: TopicPartition,
        to: usize,
    ) -> std::result::Result<(), Failure> {
        let directory = self.log_directories().get(to).ok_or(Failure::Invalid)?;
        let find = || self.find(id).ok_or_else(|| self.absence(id));
        let found = find()?;
        if found.directory() != to
            && self.inner.moves.find(id).is_none_or(|it| it.to != to)
            && let Err(error) = self.check_free_space(&found, to).await
        {
            crate::notice!("millrace: cannot move partition {}: {error}", self.name_of(id));
            return Err(error.kind().into());
        }
        // Where the partition is changing its place just now, that comes first.
        let _change = found.append_pause.change().await;
        let partition = find()?;
        let is_lost = partition.log().may_have_lost_its_end();
        if directory.has_failed() || (is_lost && partition.directory() != to) {
            return Err(Failure::Storage);
        }
        match self.inner.moves.find(id) {
            Some(other) if other.to == to => return Ok(()),
            Some(other) => other.cancel(),
            None => {}
        }
        if partition.directory() != to {
            self.begin_move(&partition, to);
        }
        Ok(())
    }

    /// Refuses a log that does not fit into the log directory `to`. Its copy would use up the free
    /// space of the other partitions and still fail.
    async fn check_free_space(&self, partition: &Partition<E>, to: usize) -> Result<()> {
        let directory = &self.log_directories()[to];
        let bytes = partition.log().size_bytes();
        directory.volume.admit_copy(&directory.path, bytes, bytes).await
    }

    fn begin_move(&self, partition: &Rc<Partition<E>>, to: usize) {
        let moves = &self.inner.moves;
        moves.waiting.borrow_mut().push_back(Rc::new(Move {
            partition: partition.id,
            served: Rc::downgrade(partition),
            to,
            id: CopyId(self.env().next_u64()),
            transfer: RefCell::default(),
            cancelled: Cell::new(false),
            switched: switch::Switched::default(),
        }));
        if !moves.running.replace(true) {
            self.env().spawn_background(self.clone().run_moves());
        }
    }

    /// Advances the moves round robin until none is left. A shutdown leaves them as they are.
    async fn run_moves(self) {
        loop {
            let next = self.inner.moves.waiting.borrow().front().cloned();
            let Some(moving) = next.filter(|_| !self.is_stopping()) else { break };
            let status = self.advance(&moving).await;
            if self.is_stopping() {
                break;
            }
            self.inner.moves.rotate(matches!(status, Ok(MoveStatus::Behind)));
            self.report_move(&moving, &status);
        }
        self.inner.moves.running.set(false);
    }

    /// Brings the copy to where the log is, and the partition to the copy where little is left.
    async fn advance(&self, moving: &Rc<Move<E>>) -> Result<MoveStatus> {
        let begun = moving.transfer.borrow().clone();
        let transfer = match begun {
            Some(transfer) => transfer,
            None => self.begin_copy(moving).await?,
        };
        self.admit(moving)?;
        let rate = || self.image().config().alter_log_dirs_max_bytes_per_second as f64;
        transfer.follow(&rate).await?;
        if moving.is_behind() {
            return Ok(MoveStatus::Behind);
        }
        // Here, where neither appends nor changes of the metadata wait for it.
        let partition = self.admit(moving)?;
        let _announced = partition.append_pause.announce().await;
        self.queue_work(Work::Switch(moving.clone()));
        moving.switched.wait().await
    }

    async fn begin_copy(&self, moving: &Move<E>) -> Result<Rc<Transfer<E>>> {
        let partition = self.admit(moving)?;
        // Earlier moves may have used up the free space.
        self.check_free_space(&partition, moving.to).await?;
        let directory = &self.log_directories()[moving.to];
        // Its topic may have been deleted, and the partition not yet.
        let name = self.inner.context.directory_name(moving.partition).ok_or_else(over)?;
        self.inner.directories.clear_destination(moving.to, &name, moving.partition).await?;
        let dir = directory.path.join(moving.id.directory_of(&name));
        let begun = Rc::new(Transfer::begin(&partition.log(), &directory.volume, dir).await?);
        moving.transfer.replace(Some(begun.clone()));
        Ok(begun)
    }

    /// The partition, as long as its move is wanted.
    fn admit(&self, moving: &Move<E>) -> Result<Rc<Partition<E>>> {
        let is_over = moving.cancelled.get() || self.is_stopping();
        let served = self.find(moving.partition).filter(|found| {
            let same = moving.served.upgrade().is_some_and(|served| Rc::ptr_eq(found, &served));
            same && !is_over
        });
        served.ok_or_else(over)
    }

    /// Tells the operator what has become of a move, and removes the copy of one that is over.
    fn report_move(&self, moving: &Move<E>, status: &Result<MoveStatus>) {
        let directory = &self.log_directories()[moving.to];
        let path = directory.path.display();
        match (status, self.inner.context.directory_name(moving.partition)) {
            (Ok(MoveStatus::Behind), _) => return,
            (Ok(MoveStatus::Done), Some(name)) => {
                crate::notice!(info: "millrace: moved partition {name} to {path}");
            }
            (Err(error), Some(name)) if self.admit(moving).is_ok() => {
                crate::notice!("millrace: cannot move partition {name} to {path}: {error}");
            }
            _ => {}
        }
        let copy = moving.transfer.take().filter(|_| !moving.switched.keeps_copy());
        if let Some(copy) = copy.filter(|_| status.is_err()) {
            remove_later(&directory.volume, copy.dir().to_owned());
        }
    }
}

/// The error that ends a cancelled move. It is not logged.
fn over() -> Error {
    Error::new(Kind::Retry, "the move was cancelled")
}
