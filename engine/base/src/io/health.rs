//! The sticky failure of one file system, shared by all who flush there: the volumes of all shards
//! and of all its data directories (by way of [`super::sticky`]), and the metadata log.
//!
//! A device reports what it lost to one flush only, whoever's that is, and the next one succeeds.
//! Invariant: once failed, a file system stays failed for the life of the process.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU8, AtomicU64, Ordering},
    },
};

use super::scheduler::{Device, DeviceState};
use crate::{
    error::{Error, FlushFailed, Result},
    types::Impairment,
};

/// Whether a file system has failed, and why; clones share the answer.
#[derive(Clone, Debug, Default)]
pub struct DiskHealth {
    reason: Arc<OnceLock<String>>,
    /// Why this one directory is no longer at its path. The file system's others go on.
    loss: Arc<OnceLock<String>>,
    /// The bytes that the logs of all shards are about to allocate.
    claimed_bytes: Arc<AtomicU64>,
    device: Arc<Device>,
    /// What the control thread thinks of this one directory: 0, or 1 plus its [`Impairment`].
    impairment: Arc<AtomicU8>,
}

/// Disk space that a log is about to allocate. Drop it once the file system has counted it.
pub struct SpaceClaim(Arc<AtomicU64>, u64);

impl Drop for SpaceClaim {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::AcqRel);
    }
}

impl DiskHealth {
    /// A file system with no failure known.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The healths of `directories`, which exist, in their order; those of one file system (by its
    /// device number, stat(2)) share theirs. Blocks; call it before shards run.
    ///
    /// # Errors
    /// The first directory that cannot be looked at.
    #[expect(clippy::disallowed_methods, reason = "no shard runs yet that could stall")]
    pub fn of_directories(directories: &[PathBuf]) -> Result<Vec<Self>> {
        let mut known: Vec<(u64, Self)> = Vec::with_capacity(directories.len());
        for path in directories {
            let found = fs::metadata(path);
            let found = found.map_err(|e| Error::from_io(&path.display().to_string(), &e))?;
            let same = known.iter().find(|(device, _)| *device == found.dev());
            let health = same.map(|(_, health)| health.clone()).unwrap_or_default();
            let (loss, impairment) = Default::default();
            known.push((found.dev(), Self { loss, impairment, ..health }));
        }
        Ok(known.into_iter().map(|(_, health)| health).collect())
    }

    /// Marks the file system as failed; the first reason stays, and the operator is told of it.
    pub fn fail(&self, reason: impl Into<String>) {
        // The failures in a lost directory say nothing about its file system.
        if self.loss().is_none() {
            self.fail_file_system(reason.into());
        }
    }

    /// Fails only this directory, because it is no longer the one that the node has opened.
    pub(super) fn lose_directory(&self, reason: String) {
        if self.loss.set(reason.clone()).is_ok() {
            crate::notice!(error: "millrace: {reason}");
        }
    }

    /// The reason given to [`DiskHealth::lose_directory`].
    pub(super) fn loss(&self) -> Option<&str> {
        self.loss.get().map(String::as_str)
    }

    fn reason(&self) -> Option<&String> {
        self.reason.get().or_else(|| self.loss.get())
    }

    fn fail_file_system(&self, reason: String) {
        if self.reason.set(reason.clone()).is_ok() {
            crate::notice!(error: "millrace: {reason}");
        }
    }

    /// The failure, if there was one.
    #[must_use]
    pub fn failure(&self) -> Option<Error> {
        self.reason().map(|reason| Error::until_restart(reason.clone()))
    }

    /// Whether the file system has failed.
    #[must_use]
    pub fn is_failed(&self) -> bool {
        self.reason().is_some()
    }

    pub fn set_impairment(&self, impairment: Option<Impairment>) {
        self.impairment.store(impairment.map_or(0, |it| 1 + it as u8), Ordering::Relaxed);
    }

    /// Whether the directory is slow or hangs. Only a cluster member judges that.
    pub fn impairment(&self) -> Option<Impairment> {
        let code = self.impairment.load(Ordering::Relaxed);
        [Impairment::Slow, Impairment::Stalled].into_iter().find(|it| 1 + *it as u8 == code)
    }

    /// Whether the directory's commits take many times as long as those of other nodes.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        self.impairment() == Some(Impairment::Slow)
    }

    /// The scheduler of the file system's device.
    pub fn device(&self) -> Arc<Device> {
        self.device.clone()
    }

    /// The bytes that the scheduler lets the device have in flight, apart from commits.
    pub fn window_bytes(&self) -> u64 {
        self.device.window_bytes()
    }

    /// What is known of the device's caps and of its load.
    #[must_use]
    pub fn device_state(&self) -> DeviceState {
        self.device.state()
    }

    /// States the device's caps per second, so that they need not be learned. 0 states nothing.
    pub fn state_caps(&self, bytes_per_s: u64, requests_per_s: u64) {
        let stated = |cap: u64| (cap > 0).then_some(cap as f64);
        self.device.state_caps(stated(bytes_per_s), stated(requests_per_s));
    }

    /// Announces an allocation to the other shards. Also returns the sum of all claims.
    pub fn claim(&self, bytes: u64) -> (SpaceClaim, u64) {
        let before = self.claimed_bytes.fetch_add(bytes, Ordering::AcqRel);
        (SpaceClaim(self.claimed_bytes.clone(), bytes), before + bytes)
    }

    /// Lets a change of the file system begin, unless it has failed.
    #[inline]
    pub fn admit(&self) -> io::Result<()> {
        self.reason().map_or(Ok(()), |reason| Err(FlushFailed::before(reason)))
    }

    /// What a change of `what` has come to: a failed flush in it fails the file system, and one
    /// that somebody else met meanwhile is this change's failure too.
    pub fn judge<T>(&self, what: &Path, changed: io::Result<T>) -> io::Result<T> {
        match &changed {
            Err(error) if FlushFailed::is(error) => {
                let what = what.display();
                self.fail_file_system(format!(
                    "{what}: {error}; records that were not yet synced may be lost, and the broker \
                     refuses writes to this file system until a restart; check the disk and the \
                     kernel log, then restart the broker"
                ));
            }
            Err(_) if self.loss().is_none() => {}
            _ => self.admit()?,
        }
        changed
    }

    /// Runs `work`, a flush of `what`, on a thread that may block: not at all once the file system
    /// has failed, and a failure of it is everybody's.
    ///
    /// # Errors
    /// The failure of the file system, also one that somebody else met meanwhile: it may have been
    /// about what this flush was to cover.
    pub fn flush(&self, what: &Path, work: impl FnOnce() -> io::Result<()>) -> Result<()> {
        self.failure().map_or(Ok(()), Err)?;
        let flushed = work().map_err(FlushFailed::mark);
        // The first failure is told to everybody.
        let _told_below = self.judge(what, flushed);
        self.failure().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn directories_of_one_file_system_fail_together() {
        let (first, second) = (tempfile::tempdir(), tempfile::tempdir());
        let [first, second] = [first, second].map(|dir| dir.expect("a directory"));
        let paths = [first.path().to_owned(), "/proc".into(), second.path().to_owned()];
        let healths = DiskHealth::of_directories(&paths).expect("they exist");
        healths[0].fail("lost");
        let failed: Vec<_> = healths.iter().map(DiskHealth::is_failed).collect();
        assert_eq!(failed, [true, false, true]);
        let missing = [first.path().join("nowhere")];
        DiskHealth::of_directories(&missing).expect_err("its file system is unknown");
    }

    #[test]
    fn a_flush_does_not_succeed_once_another_has_failed() {
        let health = DiskHealth::new();
        health.flush(Path::new("a"), || Ok(())).expect("good");
        let elsewhere = health.clone();
        let meanwhile = health.flush(Path::new("b"), || {
            elsewhere.fail("lost");
            Ok(())
        });
        assert_eq!(meanwhile.expect_err("lost meanwhile").to_string(), "lost");
        let again = health.flush(Path::new("c"), || panic!("nothing is flushed after a failure"));
        assert_eq!(again.expect_err("stays").kind(), Kind::Fatal);
        let own = DiskHealth::new();
        own.flush(Path::new("d"), || Err(io::ErrorKind::Other.into())).expect_err("failed");
        assert!(own.is_failed(), "for everybody");
    }
}
