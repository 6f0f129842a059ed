//! The moment at which a partition goes on in its copy.
//!
//! Runs with what changes the partition table, one at a time, so that neither a deletion nor an
//! image meets it. Order: the log stands still and is durable; the copy has all of it, durably; the
//! record in the old directory says that the copy counts; the copy has the partition's name;
//! appends go on there; the old directory goes once the name is durable.
//!
//! Failure: before the record, and where it can be taken back, the log goes on where it was. Where
//! nobody knows what is on the disk, the log takes no append until a restart, so that both have the
//! same whichever counts then.

use std::{
    cell::{Cell, RefCell},
    path::PathBuf,
    rc::Rc,
    time::Duration,
};

use super::{Move, Moved, Turn};
use crate::{
    error::{Error, Result},
    io::{Disk, Env},
    limits::MOVE_READERS_MS,
    log::{Log, transfer::moved::CopyId},
    meta::Topic,
    shard::{Shard, partition::Partition, signal::Signal},
};

/// What has become of a switch, for who waits for it.
#[derive(Default)]
pub(super) struct Switched {
    outcome: RefCell<Option<Result<Turn>>>,
    ended: Signal,
    /// The copy may count at the next start.
    keeps_copy: Cell<bool>,
}

impl Switched {
    /// Completes once the switch has ended that was asked for last.
    pub(super) async fn wait(&self) -> Result<Turn> {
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
struct Way<'a, E: Env> {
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

    async fn try_switch(&self, moving: &Move<E>) -> Result<Turn> {
        let partition = self.admit(moving)?;
        // It may have waited for others, and the log not.
        if moving.is_behind() {
            return Ok(Turn::Behind);
        }
        let image = self.image();
        let topic = image.topic_by_id(moving.partition.topic).expect("what is served has a topic");
        let name = format!("{}-{}", topic.name, moving.partition.partition.0);
        let from = partition.directory();
        let way = Way { moving, partition, topic, name, from };
        let still = way.partition.standstill.begin();
        let switched = self.hand_over(&way).await;
        drop(still);
        way.partition.unstall();
        let before = switched?;
        self.leave(&way, before).await;
        Ok(Turn::Done)
    }

    /// Takes the partition from one directory to the other while its log stands still. Returns the
    /// log that it had.
    async fn hand_over(&self, way: &Way<'_, E>) -> Result<Rc<Log<E>>> {
        let log = way.partition.log();
        log.stand_still().await?;
        let moved = match self.complete(way).await {
            Ok(()) => self.decide(way, &log).await,
            incomplete => incomplete,
        };
        let at = match &moved {
            Ok(()) => way.moving.to,
            // It takes no append, and its readers need no other.
            Err(_) if way.moving.switched.keeps_copy() => return moved.map(|()| log),
            Err(_) => way.from,
        };
        match self.open_log(way.topic, &way.name, at).await {
            Ok(opened) => {
                fail_if_shorter(&way.name, &opened, &log);
                drop(way.partition.go_on_with(opened, at));
            }
            Err(error) => self.close_for_now(way, &error).await,
        }
        moved.map(|()| log)
    }

    /// Brings the copy to where the log is, and frees its place.
    async fn complete(&self, way: &Way<'_, E>) -> Result<()> {
        let transfer = way.moving.transfer.borrow().clone();
        transfer.expect("there is a copy by now").complete().await?;
        self.clear_place(way.moving.to, &way.name, way.moving.partition).await
    }

    /// Records that the copy counts and gives it the partition's name, or takes that back.
    async fn decide(&self, way: &Way<'_, E>, log: &Log<E>) -> Result<()> {
        let (old, copy) = (self.path_of(way, way.from), way.moving.id.directory_of(&way.name));
        let (from, to) =
            (&self.inner.directories[way.from], &self.inner.directories[way.moving.to]);
        let recorded = way.moving.id.record(&from.disk, &old).await;
        let named = match recorded {
            Ok(()) => {
                let renamed = to.disk.rename(&to.path.join(copy), &to.path.join(&way.name)).await;
                renamed.map_err(|error| Error::from_io(&to.path.display().to_string(), &error))
            }
            Err(error) => Err(Error::from_io(&old.display().to_string(), &error)),
        };
        let Err(error) = named else { return Ok(()) };
        if error.is_final() || CopyId::forget(&from.disk, &old).await.is_err() {
            way.moving.switched.keeps_copy.set(true);
            let text = format!("{error}; {} refuses writes until a restart", way.name);
            log.fail(Error::until_restart(text));
        }
        Err(error)
    }

    /// The partition's directory in the log directory `at`.
    fn path_of(&self, way: &Way<'_, E>, at: usize) -> PathBuf {
        self.inner.directories[at].path.join(&way.name)
    }

    /// Takes a partition off the table whose log did not open again, to be tried as any other.
    async fn close_for_now(&self, way: &Way<'_, E>, error: &Error) {
        let id = way.moving.partition;
        crate::notice!("millrace: {}: {error}", way.name);
        self.inner.partitions.borrow_mut().remove(&id);
        self.end_groups(id);
        way.partition.retire();
        if let Err(error) = self.open_or_note(way.topic, id).await {
            self.report_unopened(&error);
        }
    }

    /// Removes the directory that the partition has left, once nobody reads `log` there.
    async fn leave(&self, way: &Way<'_, E>, log: Rc<Log<E>>) {
        let step = Duration::from_millis(MOVE_READERS_MS / 100);
        for _ in 0..100 {
            if Rc::strong_count(&log) == 1 {
                break;
            }
            self.inner.env.sleep(step).await;
        }
        log.abandon();
        let to = &self.inner.directories[way.moving.to];
        // Without the record, a copy that has its old name back after a power cut would count for
        // nothing.
        match to.disk.sync_dir(&to.path).await {
            Ok(()) => {
                let (at, path) = (way.from, self.path_of(way, way.from));
                self.leave_moved(&[Moved { at, path, to: way.moving.id }]).await;
            }
            Err(error) => crate::notice!("millrace: {}: {error}", to.path.display()),
        }
    }
}

/// Opening reads what has no seal, and may meet damage that nobody knew of `before`. Offsets that
/// readers have seen are not given out again then.
fn fail_if_shorter<E: Env>(name: &str, opened: &Log<E>, before: &Log<E>) {
    let (end, seen) = (opened.marks().high_watermark(), before.marks().high_watermark());
    if end < seen {
        let text = format!(
            "{name} is readable up to offset {end} of {seen}, and refuses writes until a restart"
        );
        crate::notice!(error: "millrace: {text}");
        opened.fail(Error::until_restart(text));
    }
}
