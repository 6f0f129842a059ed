//! Notices that a log directory is no longer the one that the node has opened.
//!
//! A lost directory goes offline. The first one has the metadata, so its loss stops the node.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
};

use millrace_engine::{
    error::{Error, Result},
    io::{file::HeldDirectory, health::DiskHealth},
};

use crate::limits::DIRECTORY_CHECK_INTERVAL;

/// Holds the directories of `log.dirs`.
pub(super) struct DirectoryWatch {
    held: Arc<[Arc<HeldDirectory>]>,
    /// Dropping it ends the thread.
    alive: Option<mpsc::SyncSender<()>>,
}

impl DirectoryWatch {
    /// From now on, the process opens and changes no file in another directory at these paths.
    pub(super) fn hold(dirs: &[PathBuf], health: &[DiskHealth]) -> Result<Self> {
        let held = dirs.iter().zip(health).map(|(dir, it)| HeldDirectory::open(dir, it.clone()));
        Ok(Self { held: held.collect::<Result<_>>()?, alive: None })
    }

    /// Starts the periodic check, which also ends the writes to files that are open already.
    pub(super) fn start(&mut self, stop_node: impl Fn() + Send + 'static) -> Result<()> {
        let (held, (alive, ended)) = (Arc::downgrade(&self.held), mpsc::sync_channel(0));
        let watch = move || {
            while ended.recv_timeout(DIRECTORY_CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let Some(held) = held.upgrade() else { return };
                let checks: Vec<_> = held.iter().map(|it| it.check()).collect();
                if checks[0].is_err() {
                    return stop_node();
                }
            }
        };
        self.alive = Some(alive);
        let thread = thread::Builder::new().name("log-dirs".to_owned()).spawn(watch);
        thread.map(drop).map_err(|it| Error::from_io("starting the check of log.dirs", &it))
    }

    /// Fails if the directory with the metadata is lost.
    pub(super) fn check_first(&self) -> Result<()> {
        self.held[0].check()
    }
}
