//! A directory that stands in for a bucket. Each object is a file, and all calls block.
//!
//! A write goes to a temporary file, which is fsynced and renamed. A lock file makes conditional
//! writes atomic among the processes that share the directory.

use std::{
    fs::{self, File},
    hash::{BuildHasher, DefaultHasher, Hasher, RandomState},
    io::{self, ErrorKind, Write},
    ops::Range,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use millrace_engine::io::{
    bucket::{BucketError, Condition, Object, Page, Version},
    file::{check_mounted, plain::read_slice_at},
};

use super::Outcome;
use crate::limits::{BUCKET_LEFTOVER_AGE, BUCKET_PAGE_KEYS};

/// Topics may start with a dot, but no folder of the bucket lacks an ID at its end.
const SCRATCH: &str = ".scratch";

/// Begins the folder of each cluster's metadata backup.
const BACKUPS: &str = "__cluster_metadata-";

pub(super) struct Directory {
    root: PathBuf,
    /// Whether the root has been seen. If it disappears later, that is an outage.
    was_found: AtomicBool,
}

fn version_of(bytes: &[u8]) -> Version {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    Version::new(format!("{:x}-{:x}", hasher.finish(), bytes.len()))
}

fn if_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    outcome
        .map(Some)
        .or_else(|it| if it.kind() == ErrorKind::NotFound { Ok(None) } else { Err(it) })
}

impl Directory {
    pub(super) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), was_found: AtomicBool::new(false) }
    }

    /// A file that is not found counts as missing only if the directory is there.
    fn checked<T>(&self, outcome: io::Result<Option<T>>) -> Outcome<Option<T>> {
        let failed = |error: io::Error| {
            let cause = (error.kind() == ErrorKind::NotFound).then(|| check_mounted(&self.root));
            let cause = cause.and_then(Result::err).unwrap_or(error);
            BucketError::Failed(format!("{}: {cause}", self.root.display()))
        };
        let found = outcome.map_err(failed)?;
        if found.is_none() {
            // A copy may lack the scratch folder, but an unmounted volume has no backup either.
            let is_backup =
                |it: fs::DirEntry| it.file_name().to_string_lossy().starts_with(BACKUPS);
            let is_copy = || fs::read_dir(&self.root).is_ok_and(|all| all.flatten().any(is_backup));
            if let Some(error) = fs::metadata(self.root.join(SCRATCH)).err().filter(|_| !is_copy())
            {
                return Err(failed(error));
            }
        }
        Ok(found)
    }

    pub(super) fn get(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        max_bytes: usize,
    ) -> Outcome<Object> {
        let read = |file: File| {
            let length = file.metadata()?.len();
            let span = range.clone().unwrap_or(0..length);
            let size = usize::try_from(span.end - span.start).ok();
            let Some(size) = size.filter(|size| span.end <= length && *size <= max_bytes) else {
                return Ok(None);
            };
            read_slice_at(&file, span.start, size).map(Some)
        };
        let found = self.checked(if_found(File::open(self.root.join(key)).and_then(read)))?;
        let bytes = found.ok_or(BucketError::Missing)?.ok_or(BucketError::WrongSize)?;
        let version = version_of(if range.is_none() { &bytes } else { &[] });
        Ok((bytes, version))
    }

    pub(super) fn put(&self, key: &str, bytes: &[u8], condition: &Condition) -> Outcome<Version> {
        let temporary =
            self.root.join(SCRATCH).join(format!("{:x}.tmp", RandomState::new().hash_one(key)));
        let stored = self.prepare().and_then(|()| self.store(&temporary, key, bytes, condition));
        if !matches!(stored, Ok(true)) {
            let _it_may_not_exist = fs::remove_file(&temporary);
        }
        match self.checked(stored.map(Some))? {
            Some(true) => Ok(version_of(if *condition == Condition::None { &[] } else { bytes })),
            _ => Err(BucketError::Conflict),
        }
    }

    /// Before the first write, creates the directory and removes what crashes have left.
    fn prepare(&self) -> io::Result<()> {
        if self.was_found.load(Ordering::Relaxed) {
            return Ok(());
        }
        if !self.root.join(SCRATCH).try_exists()? {
            check_mounted(&self.root)?;
        }
        fs::create_dir_all(self.root.join(SCRATCH))?;
        for entry in fs::read_dir(self.root.join(SCRATCH))?.flatten() {
            let age =
                entry.metadata().and_then(|it| it.modified()).ok().and_then(|it| it.elapsed().ok());
            if entry.path().extension().is_some()
                && age.is_some_and(|age| age > BUCKET_LEFTOVER_AGE)
            {
                if_found(fs::remove_file(entry.path()))?;
            }
        }
        self.was_found.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Excludes other conditional writes, and the removal of folders, until it is dropped.
    fn lock(&self) -> io::Result<File> {
        let file = File::create(self.root.join(SCRATCH).join("lock"))?;
        file.lock().map(|()| file)
    }

    /// Returns `false` if the condition does not hold.
    fn store(
        &self,
        temporary: &Path,
        key: &str,
        bytes: &[u8],
        condition: &Condition,
    ) -> io::Result<bool> {
        let mut file = File::create_new(temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        let (path, lock) = (self.root.join(key), self.lock()?);
        let holds = match condition {
            Condition::Absent => !path.try_exists()?,
            Condition::Unchanged(version) => {
                if_found(fs::read(&path))?.is_some_and(|stored| version_of(&stored) == *version)
            }
            _ => true,
        };
        if !holds {
            return Ok(false);
        }
        let folder = path.parent().expect("a key is inside the directory");
        let is_new = !folder.try_exists()?;
        // The root is left out, so that one which has just been moved away is not created again.
        let below_root: Vec<_> = folder.ancestors().take_while(|it| **it != *self.root).collect();
        for folder in below_root.into_iter().rev().filter(|it| !it.exists()) {
            fs::create_dir(folder)?;
        }
        fs::rename(temporary, &path)?;
        // The next writer finds the folder, and does not sync its name again.
        let _lock = is_new.then_some(lock);
        let changed = folder.ancestors().take_while(|it| it.starts_with(&self.root));
        for folder in changed.take(if is_new { usize::MAX } else { 1 }) {
            if_found(File::open(folder).and_then(|it| it.sync_all()))?;
        }
        Ok(true)
    }

    pub(super) fn list(&self, folder: &str, after: Option<&str>) -> Outcome<Page> {
        let (mut keys, mut page) = (Vec::new(), Vec::new());
        self.checked(self.walk(folder, after.unwrap_or_default(), &mut keys))?;
        keys.sort_unstable();
        // A size costs a system call, so only the keys of this page get theirs.
        for key in keys {
            let found = self.checked(if_found(fs::symlink_metadata(self.root.join(&key))))?;
            page.extend(found.map(|it| (key, it.len())));
            if page.len() > BUCKET_PAGE_KEYS {
                break;
            }
        }
        let has_more = page.len() > BUCKET_PAGE_KEYS;
        page.truncate(BUCKET_PAGE_KEYS);
        Ok((page, has_more))
    }

    /// `None` if there is no such folder.
    fn walk(&self, folder: &str, after: &str, keys: &mut Vec<String>) -> io::Result<Option<()>> {
        let Some(entries) = if_found(fs::read_dir(self.root.join(folder)))? else {
            return Ok(None);
        };
        for entry in entries {
            let entry = entry?;
            let key = format!("{folder}/{}", entry.file_name().to_string_lossy());
            match if_found(entry.file_type())? {
                Some(found) if found.is_dir() => drop(self.walk(&key, after, keys)?),
                Some(_) if *key > *after => keys.push(key),
                _ => {}
            }
        }
        Ok(Some(()))
    }

    pub(super) fn folders(&self) -> Outcome<Vec<String>> {
        let read = || {
            let mut names = Vec::new();
            for entry in fs::read_dir(&self.root)? {
                let entry = entry?;
                if entry.path().is_dir() && entry.file_name() != SCRATCH {
                    names.push(entry.file_name().to_string_lossy().into_owned());
                }
            }
            names.sort_unstable();
            Ok(Some(names))
        };
        Ok(self.checked(read())?.unwrap_or_default())
    }

    pub(super) fn delete(&self, key: &str) -> Outcome<()> {
        let (path, remove) = (self.root.join(key), |path: &Path| if_found(fs::remove_file(path)));
        let removed = self.lock().and_then(|_lock| {
            remove(&path)?;
            // A bucket has no empty folders.
            let folders = path.ancestors().skip(1).take_while(|it| *it != self.root);
            Ok(Some(folders.take_while(|folder| fs::remove_dir(folder).is_ok()).count()))
        });
        self.checked(removed).map(drop)
    }
}
