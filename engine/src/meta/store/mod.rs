//! The files of the metadata: the log, its snapshots, and each data directory's identity and lock.
//!
//! All calls block, so they run at startup or on the writer's thread and never on a shard.
//!
//! Invariant: a new log file is durable before the snapshot of the same index, which allows older
//! files to be deleted. A failed write is final for the store, and a failed fsync for the whole
//! file system ([`DiskHealth`]). If disk space or file descriptors run out, the partial write is
//! undone and the store stays usable.

pub(super) mod directories;
mod end;
mod file_format;
pub(super) mod identity;
pub(super) mod opening;
pub(crate) mod partition_metadata;
pub(super) mod reading;

use std::{
    fs::{File, TryLockError},
    io::{self, Read},
    path::{Path, PathBuf},
};

use self::{
    file_format::{FileKind, Header, Recovered},
    identity::Identity,
    reading::{Listing, Loaded},
};
use super::{image::state::State, records::record::Record};
use crate::{
    error::{Error, Kind, Result},
    io::{
        file::{
            EssentialFile, check_mounted,
            plain::{Opening, PlainFile, files},
        },
        health::DiskHealth,
    },
    limits,
    planted::{Bug, is_planted},
    types::TopicId,
};

/// Directory of the metadata log in the first data directory; no partition's directory can have
/// that name, since those end in a number.
const DIRECTORY: &str = "__cluster_metadata";
const LOCK_FILE: &str = ".lock";

/// Durable storage for the writer's records. Tests replace it with a fake.
pub(super) trait MetadataLog {
    /// Appends the records durably. An error of kind `Full` changes nothing. Any other is final.
    fn append(&mut self, records: &[Record]) -> Result<()>;
    /// Replaces the log with a snapshot if the log has grown long. A failure is final.
    fn checkpoint(&mut self, state: &State) -> Result<()>;
    /// Makes everything durable at a clean shutdown.
    fn finish(&mut self) -> Result<()>;
}

/// The metadata log, open for appending.
#[derive(Debug)]
pub(super) struct Store {
    dir: PathBuf,
    file: Box<dyn PlainFile>,
    path: PathBuf,
    essential: Option<EssentialFile>,
    salt: u64,
    /// Bytes that count; zeros follow.
    length: u64,
    /// Where the zeros end.
    ahead_end: u64,
    next_index: u64,
    /// Length of the log at which a snapshot is made.
    compact_at: u64,
    /// The last frame's seal found no room. Nothing may follow the frame before it.
    owes_seal: bool,
    /// Of the file system it lies on.
    health: DiskHealth,
    failure: Option<Error>,
}

/// What is ready to take the place of a log.
struct Replacement {
    store: Store,
    /// Where it lies.
    directory: Box<dyn PlainFile>,
}

impl Store {
    /// Whether `data_dir` has a metadata log.
    pub(crate) fn exists(data_dir: &Path) -> Result<bool> {
        let (logs, snapshots) = list(&data_dir.join(DIRECTORY))?;
        Ok(!logs.is_empty() || !snapshots.is_empty())
    }

    /// The directory of the log.
    pub(crate) fn directory(&self) -> &Path {
        &self.dir
    }

    /// Makes an empty log in `data_dir`, on the file system of this health.
    pub(crate) fn create(data_dir: &Path, health: &DiskHealth) -> Result<Self> {
        let dir = data_dir.join(DIRECTORY);
        create_dir(&dir, health)?;
        let header = Header { kind: FileKind::Log, index: 0, salt: random_u64()? };
        let name = file_name(FileKind::Log, 0);
        let start = header.start();
        write_whole(&dir, &name, &end::with_preallocation(&start), health)?;
        let path = dir.join(name);
        Self::open_log(dir, header, &path, start.len(), 0, health.clone())
    }

    /// Opens the log in `data_dir` and brings `state`, a new one, up to its end. A torn last write
    /// is cut; anything else that does not check out is `Corrupt`, and the files are left alone.
    pub(crate) fn open(data_dir: &Path, health: &DiskHealth, state: &mut State) -> Result<Self> {
        let dir = data_dir.join(DIRECTORY);
        let (logs, snapshots) = list(&dir)?;
        make_private(&dir);
        let Loaded { path, recovered, snapshot_bytes } =
            reading::load(&dir, &logs, &snapshots, state)?;
        state.settle().map_err(|error| about(&path, &error))?;
        let Recovered { header, kept_bytes, next_index, .. } = recovered;
        let mut store = Self::open_log(dir, header, &path, kept_bytes, next_index, health.clone())?;
        sync_found(&store.dir, &store.health)?;
        store.mend(&recovered)?;
        store.compact_at = compact_at(snapshot_bytes);
        Ok(store)
    }

    /// The log of `header`, which may lie under another name as yet.
    fn open_log(
        dir: PathBuf,
        header: Header,
        opened_at: &Path,
        length: usize,
        next_index: u64,
        health: DiskHealth,
    ) -> Result<Self> {
        let file = files().open(opened_at, Opening::Existing);
        let file = file.map_err(|error| failed(opened_at, &error))?;
        let ahead_end = file.length().map_err(|error| failed(opened_at, &error))?;
        Ok(Self {
            file,
            path: dir.join(file_name(FileKind::Log, header.index)),
            dir,
            essential: None,
            salt: header.salt,
            length: length as u64,
            ahead_end,
            next_index,
            compact_at: compact_at(0),
            owes_seal: false,
            health,
            failure: None,
        })
    }

    /// Makes the removal of the log's file stop the node, unless descriptors are short.
    fn watch_file(&mut self) {
        self.essential = EssentialFile::open(&self.path).ok();
    }

    /// Has the next checkpoint make a snapshot, however short the log is.
    #[cfg(test)]
    pub(crate) fn make_snapshot_due(&mut self) {
        self.compact_at = 0;
    }

    /// Makes what was written durable. It uses fsync because fdatasync does not commit the new
    /// block mapping after e4defrag has moved the file.
    fn flush(&self) -> Result<()> {
        self.health.flush(&self.path, || self.file.sync_all())
    }

    /// A new log from here on, then the snapshot that stands for the old ones. Both are written
    /// whole under other names first: as long as that fails for want of room or descriptors,
    /// nothing has changed.
    fn replace(&mut self, state: &State) -> Result<()> {
        let index = self.next_index;
        assert_eq!(state.image().version(), index, "a snapshot holds the log so far");
        let prepared = match self.prepare_replacement(state) {
            Err(error) if error.kind() == Kind::Full => {
                for kind in [FileKind::Log, FileKind::Snapshot] {
                    // What is left of them is removed at the next start.
                    drop(files().remove_file(&temporary(&self.dir.join(file_name(kind, index)))));
                }
                self.compact_at = self.length + limits::METADATA_LOG_BYTES;
                return Ok(());
            }
            other => other?,
        };
        self.close_end()?;
        self.flush()?;
        for kind in [FileKind::Log, FileKind::Snapshot] {
            let path = self.dir.join(file_name(kind, index));
            files().rename(&temporary(&path), &path).map_err(|error| failed(&path, &error))?;
            sync_opened(&self.dir, &*prepared.directory, &self.health)?;
        }
        *self = prepared.store;
        self.watch_file();
        self.remove_old().or_else(|error| match error.kind() {
            // They go with those of the next time.
            Kind::Full => Ok(()),
            _ => Err(error),
        })
    }

    /// Writes what replaces the log, and opens all that is needed to put it in place.
    fn prepare_replacement(&mut self, state: &State) -> Result<Replacement> {
        let index = self.next_index;
        let snapshot = snapshot_bytes(state, random_u64()?);
        let header = Header { kind: FileKind::Log, index, salt: random_u64()? };
        let start = header.start();
        let (log_name, snapshot_name) =
            (file_name(FileKind::Log, index), file_name(FileKind::Snapshot, index));
        let health = self.health.clone();
        self.pay_seal()?;
        write_temporary(&self.dir, &log_name, &end::with_preallocation(&start), &health)?;
        write_temporary(&self.dir, &snapshot_name, &snapshot, &health)?;
        let directory = open_dir(&self.dir)?;
        let opened_at = temporary(&self.dir.join(log_name));
        let mut store =
            Self::open_log(self.dir.clone(), header, &opened_at, start.len(), index, health)?;
        store.compact_at = compact_at(snapshot.len() as u64);
        Ok(Replacement { store, directory })
    }

    /// Removes what no kept snapshot needs.
    fn remove_old(&self) -> Result<()> {
        let (logs, snapshots) = list(&self.dir)?;
        let Some(oldest) = snapshots.len().checked_sub(limits::METADATA_SNAPSHOTS_KEPT) else {
            return Ok(());
        };
        let first = snapshots[oldest];
        let old = |kind, indexes: Vec<u64>| {
            let gone = indexes.into_iter().filter(move |index| *index < first);
            gone.map(move |index| file_name(kind, index))
        };
        for name in old(FileKind::Snapshot, snapshots).chain(old(FileKind::Log, logs)) {
            let path = self.dir.join(name);
            files().remove_file(&path).map_err(|error| failed(&path, &error))?;
        }
        Ok(())
    }

    /// Runs `work` unless the store or its file system has failed; a failure of it is kept for
    /// ever, but for want of room or descriptors, which has changed nothing.
    fn once(&mut self, work: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        if let Some(failure) = self.failure.clone().or_else(|| self.health.failure()) {
            return Err(failure);
        }
        let done = work(self);
        self.failure = done.as_ref().err().filter(|error| error.kind() != Kind::Full).cloned();
        done
    }
}

impl MetadataLog for Store {
    fn append(&mut self, records: &[Record]) -> Result<()> {
        self.once(|store| store.append_frame(records))
    }

    fn checkpoint(&mut self, state: &State) -> Result<()> {
        if self.length < self.compact_at {
            return Ok(());
        }
        // Want of something that `replace` itself does not allow for came half-way.
        let is_final = |error: Error| Error::new(Kind::Fatal, error.to_string());
        self.once(|store| store.replace(state).map_err(is_final))
    }

    fn finish(&mut self) -> Result<()> {
        self.once(|store| store.flush())
    }
}

/// The files may hold credentials, and older releases created them readable for all.
fn make_private(dir: &Path) {
    if let Err(error) = files().make_private(dir) {
        crate::notice!(
            "millrace: cannot set mode 0600 on the files in {}: {error}; other users may read the \
             SCRAM credentials in them; make this user their owner",
            dir.display()
        );
    }
}

fn compact_at(snapshot_bytes: u64) -> u64 {
    // At least as much log as snapshot, so that snapshots cost at most what the log does.
    limits::METADATA_LOG_BYTES.max(snapshot_bytes)
}

fn snapshot_bytes(state: &State, salt: u64) -> Vec<u8> {
    let header = Header { kind: FileKind::Snapshot, index: state.image().version(), salt };
    let mut out = header.start();
    let mut index = 0;
    let mut group = Vec::new();
    let mut group_bytes = 0;
    let mut records = state.snapshot().into_iter().peekable();
    while let Some(record) = records.next() {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        group_bytes += bytes.len();
        group.push(record);
        if group_bytes < limits::METADATA_GROUP_BYTES && records.peek().is_some() {
            continue;
        }
        file_format::put_frame(&mut out, index, &group);
        index += group.len() as u64;
        let position = out.len() as u64;
        file_format::put_seal(&mut out, salt, position, index);
        group.clear();
        group_bytes = 0;
    }
    out
}

fn read(path: &Path, kind: FileKind, index: u64) -> Result<(Recovered, usize)> {
    let bytes = read_whole(path, limits::METADATA_FILE_BYTES_MAX)?
        .ok_or_else(|| corrupt(path, "the file is missing"))?;
    let recovered = file_format::recover(&bytes).map_err(|reason| corrupt(path, &reason))?;
    if recovered.header.kind != kind || recovered.header.index != index {
        return Err(corrupt(path, "the header does not match the file name"));
    }
    Ok((recovered, bytes.len()))
}

/// A file that was sealed for good cannot have a torn end.
fn refuse_torn(path: &Path, recovered: &Recovered, length: usize) -> Result<()> {
    if recovered.sealed && recovered.kept_bytes == length {
        return Ok(());
    }
    let reason = format!(
        "corrupt at byte {}, although the file had been written completely",
        recovered.kept_bytes
    );
    Err(corrupt(path, &reason))
}

fn file_name(kind: FileKind, index: u64) -> String {
    match kind {
        FileKind::Log => format!("{index:020}.log"),
        FileKind::Snapshot => format!("{index:020}.snapshot"),
    }
}

/// Indexes of the logs and of the snapshots in `dir`, ascending; none if it does not exist. What
/// a crash left half written is removed.
fn list(dir: &Path) -> Result<(Vec<u64>, Vec<u64>)> {
    let Listing { logs, snapshots, unfinished } = Listing::of(dir)?;
    for path in unfinished {
        files().remove_file(&path).map_err(|error| failed(&path, &error))?;
    }
    Ok((logs, snapshots))
}

/// Holds a data directory for this process; the lock goes with the value or the process.
#[derive(Debug)]
pub(super) struct Lock {
    _file: Box<dyn PlainFile>,
    /// Shows whether the directory was emptied. `rm -r DIR/*` leaves the lock file.
    identity: Option<EssentialFile>,
}

/// Makes `dir` if need be, takes its lock, and makes the names in it durable; another process that
/// has the lock is an error.
pub(super) fn lock(dir: &Path, health: &DiskHealth) -> Result<Lock> {
    if !files().exists(&dir.join(identity::FILE_NAME)).unwrap_or(true) {
        check_mounted(dir).map_err(|error| failed(dir, &error))?;
    }
    create_dir(dir, health)?;
    let path = dir.join(LOCK_FILE);
    let file = files().open(&path, Opening::Any).map_err(|error| failed(&path, &error))?;
    match file.try_lock() {
        Ok(()) => sync_found(dir, health).map(|()| Lock { _file: file, identity: None }),
        Err(TryLockError::WouldBlock) => {
            let dir = dir.display();
            let message = format!(
                "another process uses {dir}; stop it, or choose another directory (log.dirs or \
                 --data-dir)"
            );
            Err(Error::new(Kind::Invalid, message))
        }
        Err(TryLockError::Error(error)) => Err(failed(&path, &error)),
    }
}

/// The identity in `dir`, `None` if it has none. A directory of Apache Kafka is an error.
pub(super) fn read_identity(dir: &Path) -> Result<Option<Identity>> {
    let path = dir.join(identity::FILE_NAME);
    if let Some(bytes) = read_whole(&path, limits::IDENTITY_FILE_CAP_BYTES)? {
        return Identity::decode(&bytes).map(Some).map_err(|reason| corrupt(&path, &reason));
    }
    let kafkas = read_whole(&dir.join(identity::KAFKA_FILE_NAME), limits::IDENTITY_FILE_CAP_BYTES)?;
    if kafkas.is_some_and(|text| !text.starts_with(identity::KAFKA_FILE_HEADER.as_bytes())) {
        let message = format!(
            "{} belongs to an Apache Kafka broker; choose another directory (log.dirs or \
             --data-dir)",
            dir.display()
        );
        return Err(Error::new(Kind::Invalid, message));
    }
    Ok(None)
}

/// Gives `dir` its identity, durably.
pub(super) fn write_identity(dir: &Path, identity: &Identity, health: &DiskHealth) -> Result<()> {
    write_whole(dir, identity::FILE_NAME, identity.encode().as_bytes(), health)
}

/// Writes `meta.properties` into `dir` unless it is there already. Only scripts need the file, so a
/// failure is just a warning. Apache Kafka's own file is left alone.
pub(super) fn write_kafka_identity(dir: &Path, identity: &Identity, health: &DiskHealth) {
    let (name, text) = (identity::KAFKA_FILE_NAME, identity.encode_as_kafka());
    let is_stale = |old: Vec<u8>| {
        old != text.as_bytes() && old.starts_with(identity::KAFKA_FILE_HEADER.as_bytes())
    };
    let write = || {
        if read_whole(&dir.join(name), limits::IDENTITY_FILE_CAP_BYTES)?.is_none_or(is_stale) {
            create_dir(dir, health)?;
            write_whole(dir, name, text.as_bytes(), health)?;
        }
        Ok::<(), Error>(())
    };
    if let Err(error) = write() {
        crate::notice!("millrace: cannot write {name}: {error}");
    }
}

/// A new random UUID.
pub(super) fn random_uuid() -> Result<[u8; 16]> {
    loop {
        let mut bytes = [0; 16];
        random(&mut bytes)?;
        if let Some(uuid) = identity::uuid(bytes) {
            return Ok(uuid);
        }
    }
}

/// A new topic id.
pub(super) fn random_topic_id() -> Result<TopicId> {
    random_uuid().map(TopicId)
}

fn random_u64() -> Result<u64> {
    let mut bytes = [0; 8];
    random(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}

#[expect(clippy::disallowed_methods, reason = "no file of a disk, and no shard reads it")]
fn random(bytes: &mut [u8]) -> Result<()> {
    let path = Path::new("/dev/urandom");
    let read = File::open(path).and_then(|mut file| file.read_exact(bytes));
    read.map_err(|error| failed(path, &error))
}

pub(super) fn read_whole(path: &Path, cap_bytes: u64) -> Result<Option<Vec<u8>>> {
    let bytes = match files().read(path, cap_bytes.saturating_add(1)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(|error| failed(path, &error))?,
    };
    if bytes.len() as u64 > cap_bytes {
        return Err(corrupt(path, &format!("the file is longer than {cap_bytes} bytes")));
    }
    Ok(Some(bytes))
}

/// Makes a file so that after a crash it is there whole or not at all.
pub(super) fn write_whole(dir: &Path, name: &str, bytes: &[u8], health: &DiskHealth) -> Result<()> {
    write_temporary(dir, name, bytes, health)?;
    let path = dir.join(name);
    files().rename(&temporary(&path), &path).map_err(|error| failed(&path, &error))?;
    sync_dir(dir, health)
}

fn temporary(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}

fn write_temporary(dir: &Path, name: &str, bytes: &[u8], health: &DiskHealth) -> Result<()> {
    let path = temporary(&dir.join(name));
    let is_public = [identity::FILE_NAME, identity::KAFKA_FILE_NAME].contains(&name);
    let how = if is_public { Opening::Emptied } else { Opening::Private };
    let file = files().open(&path, how).map_err(|error| failed(&path, &error))?;
    file.write_all_at(bytes, 0).map_err(|error| failed(&path, &error))?;
    health.flush(&path, || file.sync_all())
}

/// Makes a directory and those above it that are missing, durably: else a power cut could take all
/// that was flushed in it.
fn create_dir(dir: &Path, health: &DiskHealth) -> Result<()> {
    let made = health.admit().and_then(|()| health.judge(dir, files().create_data_dir(dir)));
    made.map_err(|error| failed(dir, &error))
}

fn sync_dir(dir: &Path, health: &DiskHealth) -> Result<()> {
    sync_opened(dir, &*open_dir(dir)?, health)
}

/// Makes the names durable that a start finds in `dir`: a process that was killed may have given
/// them and not synced them, and a power cut would take all that is built on them.
fn sync_found(dir: &Path, health: &DiskHealth) -> Result<()> {
    if is_planted(Bug::BelieveFoundNames) { Ok(()) } else { sync_dir(dir, health) }
}

fn open_dir(dir: &Path) -> Result<Box<dyn PlainFile>> {
    files().open(dir, Opening::Directory).map_err(|error| failed(dir, &error))
}

/// As [`sync_dir`], of a directory that is open as `file`.
fn sync_opened(dir: &Path, file: &dyn PlainFile, health: &DiskHealth) -> Result<()> {
    health.flush(dir, || file.sync_all())
}

fn failed(path: &Path, error: &io::Error) -> Error {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "; make it writable for this user, or choose another directory (log.dirs or --data-dir)"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "; free space and try again",
        _ => "",
    };
    let kind = if Error::is_out_of_resources(error) { Kind::Full } else { Kind::Fatal };
    Error::new(kind, format!("{}: {error}{remedy}", path.display()))
}

fn corrupt(path: &Path, reason: &str) -> Error {
    let message = format!(
        "{}: {reason}; the metadata was not changed; restore the directory from a backup",
        path.display()
    );
    Error::new(Kind::Corrupt, message)
}

fn about(path: &Path, error: &Error) -> Error {
    Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
