//! The file `millrace.run` in each log directory, which tells a start what the logs may have lost
//! since the node was last online (rule 6).
//!
//! Each run gets a higher number. The node stores it here before the controller stores it in the
//! registration, so a directory with a lower number is a copy from an earlier run.
//!
//! A run takes the next multiple of [`RUN_NUMBER_STEP`]. While a partition waits for a log that
//! this node has lost, a run on other disks than the awaited ones only adds one. The awaited disks
//! are therefore those with the last multiple, however often the node has started without them.
//!
//! Nodes that have started equally often have the same number, so the file also names its node.

use std::{cell::Cell, io, path::PathBuf};

use crate::{
    error::{Error, Result},
    io::{
        Disk,
        buf::{Chain, Slice},
        link::LocalFuture,
    },
    limits::{IDENTITY_FILE_CAP_BYTES, RUN_NUMBER_STEP, next_run_number},
    log::{LossMarker, RUN_FILE_NAME},
    peer::{control::Run, frame},
    shard::{History, Loss},
    types::NodeId,
};

const MAGIC: &[u8] = b"MRRUNREC";

/// What a corrupt file or another node's file counts as: a copy from before the first run.
const UNKNOWN: Run = Run { number: 0, boot_id: 0, has_stopped_cleanly: false };

/// What a stored run number says about the disks of that run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunNumber {
    /// A release before 0.4.0 counted in ones.
    Legacy,
    /// A multiple of [`RUN_NUMBER_STEP`]. A partition can wait for these disks.
    Regular,
    /// The node ran on other disks while a partition was waiting for its regular ones.
    Substitute,
}

impl RunNumber {
    fn of(number: u64) -> Self {
        match number {
            ..RUN_NUMBER_STEP => Self::Legacy,
            _ if number.is_multiple_of(RUN_NUMBER_STEP) => Self::Regular,
            _ => Self::Substitute,
        }
    }
}

type Write = Box<dyn Fn(Vec<u8>) -> LocalFuture<'static, Result<()>>>;

pub(super) struct Runs {
    /// What the directories had at the start. A new directory has nothing.
    found: Vec<Run>,
    /// Whether a directory had another node's file.
    has_foreign: bool,
    directories: usize,
    node: NodeId,
    boot_id: u64,
    /// The registered number that this run has replaced.
    previous: Cell<Option<u64>>,
    /// The number of this run, once it is stored.
    number: Cell<Option<u64>>,
    write: Write,
}

impl Runs {
    pub(super) async fn read<D: Disk>(
        disk: D,
        dirs: &[PathBuf],
        node: NodeId,
        boot_id: u64,
    ) -> Result<Self> {
        let paths: Vec<_> = dirs.iter().map(|dir| dir.join(RUN_FILE_NAME)).collect();
        let failed = |path: &PathBuf, error| Error::from_io(&path.display().to_string(), &error);
        let (mut found, mut has_foreign) = (Vec::new(), false);
        for path in &paths {
            match disk.read_file(path, IDENTITY_FILE_CAP_BYTES).await {
                Ok(bytes) => {
                    let (run, owner) = decode(&bytes).unwrap_or((UNKNOWN, None));
                    let is_foreign = owner.is_some_and(|owner| owner != node);
                    has_foreign |= is_foreign;
                    found.push(if is_foreign { UNKNOWN } else { run });
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failed(path, error)),
            }
        }
        let write: Write = Box::new(move |bytes| {
            let (disk, paths) = (disk.clone(), paths.clone());
            Box::pin(async move {
                for path in &paths {
                    let dir = path.parent().expect("the file is in a log directory");
                    LossMarker::clear(&disk, dir).await.map_err(|error| failed(path, error))?;
                    disk.write_file(path, &bytes).await.map_err(|error| failed(path, error))?;
                }
                Ok(())
            })
        });
        let (previous, number) = (Cell::new(None), Cell::new(None));
        Ok(Self {
            found,
            has_foreign,
            directories: dirs.len(),
            node,
            boot_id,
            previous,
            number,
            write,
        })
    }

    /// Whether these directories have been online in a cluster.
    pub(super) fn has_been_online(&self) -> bool {
        !self.found.is_empty()
    }

    /// What follows for the logs if the controller knows the run with the number `registered`.
    pub(super) fn history(&self, registered: u64) -> History {
        let lost_cache = |run: &Run| run.boot_id != self.boot_id && !run.has_stopped_cleanly;
        let loss = if self.has_foreign || self.found.iter().any(|run| run.number < registered) {
            Loss::Any
        } else if self.found.iter().any(lost_cache) || (registered > 0 && self.found.is_empty()) {
            Loss::Unflushed
        } else {
            Loss::None
        };
        History { loss, is_known_to_cluster: registered > 0 && self.has_been_online() }
    }

    /// Whether a run file proves that these are not the disks that a partition can wait for. A
    /// corrupt file proves nothing, and neither does a number of a release before 0.4.0.
    pub(super) fn is_old_copy(&self, registered: u64) -> bool {
        let awaited = self.previous.get().unwrap_or(registered) / RUN_NUMBER_STEP * RUN_NUMBER_STEP;
        self.has_foreign
            || self
                .oldest()
                .is_some_and(|it| it < awaited || RunNumber::of(it) == RunNumber::Substitute)
    }

    /// The lowest valid run number that the directories had at the start.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.found.iter().map(|run| run.number).filter(|number| *number > 0).min()
    }

    pub(super) fn number(&self) -> Option<u64> {
        self.number.get()
    }

    /// Stores the number of this run, durably. The controller must know of every fault by now,
    /// because the loss markers are removed. With `is_awaited`, a partition waits for a lost log.
    pub(super) async fn begin(&self, registered: u64, is_awaited: bool) -> Result<()> {
        self.previous.set(Some(registered));
        let is_substitute = self.found.len() < self.directories || self.is_old_copy(registered);
        let last = self.found.iter().map(|run| run.number).fold(registered, u64::max);
        let keeps_step = is_awaited && is_substitute;
        self.store(if keeps_step { last.saturating_add(1) } else { next_run_number(last) }, false)
            .await
    }

    /// Whether this run has kept the last multiple, because a partition was waiting.
    pub(super) fn is_provisional(&self) -> bool {
        self.number.get().is_some_and(|number| RunNumber::of(number) != RunNumber::Regular)
    }

    /// Takes the next multiple after the wait has ended, so that these disks can be awaited later.
    pub(super) async fn settle(&self) -> Result<()> {
        self.store(next_run_number(self.number.get().expect("the run has begun")), false).await
    }

    /// Stores that every log has been flushed and closed. It does nothing before [`Runs::begin`].
    pub(super) async fn end(&self) -> Result<()> {
        match self.number.get() {
            Some(number) => self.store(number, true).await,
            None => Ok(()),
        }
    }

    async fn store(&self, number: u64, has_stopped_cleanly: bool) -> Result<()> {
        let run = Run { number, boot_id: self.boot_id, has_stopped_cleanly };
        let owner = Chain::from(Slice::copy_of(&self.node.0.to_le_bytes()));
        (self.write)([MAGIC, &frame::encode(&run, &owner).to_vec()].concat()).await?;
        self.number.set(Some(number));
        Ok(())
    }
}

/// Releases before 0.4.0 name no node.
fn decode(bytes: &[u8]) -> Option<(Run, Option<NodeId>)> {
    let frame = Chain::from(Slice::copy_of(bytes.strip_prefix(MAGIC)?));
    let (run, owner) = frame::decode(&frame).ok()?;
    Some((run, owner.to_vec().first_chunk().copied().map(i32::from_le_bytes).map(NodeId)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::fake::Sim;

    #[test]
    fn a_copy_or_a_reboot_without_a_clean_stop_may_have_lost_records() {
        let sim = Sim::new(0);
        let disk = sim.disk();
        sim.block_on(async move {
            let dirs = [PathBuf::from("/data")];
            disk.create_dir(&dirs[0]).await.expect("made");
            let start = async |boot_id| {
                Runs::read(disk.clone(), &dirs, NodeId(1), boot_id).await.expect("read")
            };
            let first = start(1).await;
            assert_eq!(first.history(7).loss, Loss::Unflushed, "a lost file hides a reboot");
            assert_eq!(first.history(0).loss, Loss::None, "a new node has nothing to distrust");
            first.begin(7, true).await.expect("stored");
            assert_eq!(start(1).await.history(8).loss, Loss::None);
            assert_eq!(start(1).await.history(9).loss, Loss::Any);
            assert_eq!(start(2).await.history(8).loss, Loss::Unflushed);
            first.end().await.expect("stored");
            assert_eq!(start(2).await.history(8).loss, Loss::None);
        });
    }

    #[test]
    fn another_nodes_directory_is_an_old_copy_whatever_its_number() {
        let sim = Sim::new(0);
        let disk = sim.disk();
        sim.block_on(async move {
            let dirs = [PathBuf::from("/own"), PathBuf::from("/clone")];
            let start = async |dirs, node| {
                Runs::read(disk.clone(), dirs, NodeId(node), 1).await.expect("read")
            };
            let (own, clone) = dirs.split_at(1);
            disk.create_dir(&own[0]).await.expect("made");
            disk.create_dir(&clone[0]).await.expect("made");
            start(own, 1).await.begin(0, false).await.expect("stored");
            let registered = RUN_NUMBER_STEP;
            for _equal_and_then_higher in 0..2 {
                start(clone, 2).await.begin(0, false).await.expect("stored");
                for runs in [start(clone, 1).await, start(&dirs, 1).await] {
                    assert_eq!(runs.history(registered).loss, Loss::Any);
                    assert_eq!(runs.history(0).loss, Loss::Any, "`recover-quorum` resets the runs");
                    assert!(runs.is_old_copy(registered));
                }
            }
            start(clone, 1).await.begin(registered, true).await.expect("stored");
            assert!(start(clone, 1).await.is_old_copy(registered + 1), "it stays one");
            assert!(!start(own, 1).await.is_old_copy(registered + 1), "its own disk is awaited");

            let run = Run { number: 7, boot_id: 1, has_stopped_cleanly: true };
            let released = [MAGIC, &frame::encode(&run, &Chain::new()).to_vec()].concat();
            disk.write_file(&own[0].join(RUN_FILE_NAME), &released).await.expect("written");
            assert_eq!(start(own, 1).await.history(7).loss, Loss::None, "it names no node");
        });
    }

    #[test]
    fn only_the_last_disks_before_a_loss_are_no_old_copy() {
        let sim = Sim::new(0);
        let disk = sim.disk();
        sim.block_on(async move {
            let mut registered = 0;
            for (volume, is_awaited, is_old_copy) in [
                ("/backup", false, false),
                ("/latest", false, false),
                ("/empty", true, false),
                ("/backup", true, true),
                ("/backup", true, true),
                ("/latest", true, false),
                ("/latest", true, false),
                ("/backup", false, true),
                ("/backup", false, false),
            ] {
                let dirs = [PathBuf::from(volume)];
                let _may_exist = disk.create_dir(&dirs[0]).await;
                let runs = Runs::read(disk.clone(), &dirs, NodeId(1), 1).await.expect("read");
                assert_eq!(runs.is_old_copy(registered), is_old_copy, "{volume} {registered}");
                runs.begin(registered, is_awaited).await.expect("stored");
                registered = runs.number().expect("a number");
                assert_eq!(runs.is_old_copy(registered), is_old_copy, "it holds for the run");
            }
        });
    }
}
