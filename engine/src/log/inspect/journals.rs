//! A partition's files as a startup would find them after it has replayed the journals.
//!
//! The journals' bytes stay in memory, and cover those of the segments when these are read.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    rc::Rc,
};

use super::{LOOKS_MAX, while_files_go};
use crate::{
    io::{
        Disk, DiskFile, FlushScope, OpenMode, Space,
        buf::{IoRange, Slice},
        file::{ReadOnlyDisk, refused},
    },
    limits::DIRECT_ALIGNMENT_BYTES,
    log::{
        format::{
            in_memory,
            names::{LOG_SUFFIX, file_name},
        },
        recovery::journal::{
            Run,
            preview::{Preview, Target},
        },
    },
    types::Offset,
};

/// The journals of one log directory, in memory.
#[derive(Default, PartialEq, Eq)]
pub struct Journals {
    runs: BTreeMap<String, BTreeMap<Offset, Rc<[Run]>>>,
    damage: Vec<String>,
    remarks: Vec<String>,
}

impl Journals {
    /// Reads the journals in `directory`.
    ///
    /// # Errors
    /// The disk's, or if a later release has written one.
    pub async fn read(directory: &Path) -> io::Result<Self> {
        let look = async || Preview::read(&ReadOnlyDisk, directory).await;
        let mut preview = while_files_go(look).await?;
        // A journal that is written meanwhile can seem damaged, but not twice with the same bytes.
        for _ in 1..LOOKS_MAX {
            if preview.damage.is_empty() && preview.remarks.is_empty() {
                break;
            }
            let before = std::mem::replace(&mut preview, while_files_go(look).await?);
            if before == preview {
                break;
            }
        }
        let Preview { runs, damage, remarks } = preview;
        let runs = runs.into_iter().map(|(name, segments)| {
            (name, segments.into_iter().map(|(base, runs)| (base, Rc::from(runs))).collect())
        });
        Ok(Self { runs: runs.collect(), damage, remarks })
    }

    /// Why acknowledged records may be missing from any partition of the directory, a line each.
    #[must_use]
    pub fn damage(&self) -> &[String] {
        &self.damage
    }

    /// What is wrong with journals that promise nothing, a line each.
    #[must_use]
    pub fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// The files in `dir`, which the journals know as `name`.
    ///
    /// # Errors
    /// The disk's.
    pub async fn replayed(&self, name: &str, dir: &Path) -> io::Result<Replayed> {
        let mut patches = BTreeMap::new();
        let mut missing_segment = None;
        for (base, runs) in self.runs.get(name).into_iter().flatten() {
            let find = async || Target::find(&ReadOnlyDisk, dir, *base, runs).await;
            match while_files_go(find).await? {
                Target::File(file) => {
                    let patch = Patch { file, runs: runs.clone() };
                    patches.insert(file_name(*base, LOG_SUFFIX), patch);
                }
                Target::Missing => missing_segment = missing_segment.or(Some(*base)),
                Target::Nowhere => {}
            }
        }
        Ok(Replayed { patches: Rc::new(patches), missing_segment })
    }
}

/// What the journals add to one segment.
struct Patch {
    /// The name that the segment's file has on the disk.
    file: String,
    runs: Rc<[Run]>,
}

impl Patch {
    /// The length that a replay would give the file at least. It writes whole blocks.
    fn length(&self) -> u64 {
        let end = self.runs.iter().map(|run| run.position + run.bytes.len()).max();
        end.unwrap_or(0).next_multiple_of(DIRECT_ALIGNMENT_BYTES) as u64
    }
}

/// The files of one partition directory, with the records of the journals.
#[derive(Clone)]
pub struct Replayed {
    /// By the name of the segment.
    patches: Rc<BTreeMap<String, Patch>>,
    missing_segment: Option<Offset>,
}

impl Replayed {
    /// The base of a segment that has records in a journal, and is missing from the log's end.
    #[must_use]
    pub fn missing_segment(&self) -> Option<Offset> {
        self.missing_segment
    }

    /// The name of each prepared file that has become a segment, and that segment's name.
    pub fn renamed(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.patches.iter().map(|(name, patch)| (patch.file.as_str(), name.as_str()));
        all.filter(|(file, name)| file != name)
    }

    /// The path of the file on the disk, and what the journals add to it.
    async fn find(&self, path: &Path) -> (PathBuf, Option<&Patch>) {
        let patch = path.file_name().and_then(|name| self.patches.get(name.to_str()?));
        let found = patch.map_or_else(|| path.to_owned(), |it| path.with_file_name(&it.file));
        // A running broker may have renamed it by now.
        let is_renamed = found != path && ReadOnlyDisk.file_length(&found).await.is_err();
        (if is_renamed { path.to_owned() } else { found }, patch)
    }
}

impl Disk for Replayed {
    type File = ReplayedFile;

    refused! {
        flush() -> ();
        create_dir(&Path) -> ();
        rename(&Path, &Path) -> ();
        remove_file(&Path) -> ();
        remove_dir(&Path) -> ();
        sync_dir(&Path) -> ();
        write_file(&Path, &[u8]) -> ();
    }

    fn flush_scope(&self) -> FlushScope {
        ReadOnlyDisk.flush_scope()
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<ReplayedFile> {
        let (path, patch) = self.find(path).await;
        Ok(ReplayedFile {
            file: ReadOnlyDisk.open(&path, mode).await?,
            runs: patch.map(|it| it.runs.clone()).unwrap_or_default(),
            least_bytes: patch.map_or(0, Patch::length),
        })
    }

    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = ReadOnlyDisk.list(dir).await?;
        for (prepared, segment) in self.renamed() {
            let found = names.iter_mut().find(|name| *name == prepared);
            found.into_iter().for_each(|name| segment.clone_into(name));
        }
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    async fn file_lengths<const N: usize>(&self, paths: [PathBuf; N]) -> [io::Result<u64>; N] {
        let mut lengths = std::array::from_fn(|_| Ok(0));
        for (length, path) in lengths.iter_mut().zip(paths) {
            let (path, patch) = self.find(&path).await;
            let least_bytes = patch.map_or(0, Patch::length);
            *length = ReadOnlyDisk.file_length(&path).await.map(|it| it.max(least_bytes));
        }
        lengths
    }

    async fn space(&self, dir: &Path) -> io::Result<Space> {
        ReadOnlyDisk.space(dir).await
    }

    /// No segment is read this way.
    async fn read_file(&self, path: &Path, cap_bytes: u64) -> io::Result<Vec<u8>> {
        ReadOnlyDisk.read_file(path, cap_bytes).await
    }
}

/// An open file of [`Replayed`].
#[derive(Clone)]
pub struct ReplayedFile {
    file: <ReadOnlyDisk as Disk>::File,
    runs: Rc<[Run]>,
    least_bytes: u64,
}

impl DiskFile for ReplayedFile {
    refused! {
        write_at(&[IoRange], u64) -> ();
        allocate(u64, u64) -> bool;
        write_zeros(u64, u64) -> ();
        sync() -> ();
        set_length(u64) -> ();
    }

    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Slice> {
        let stored = self.file.read_at(offset, length).await?;
        if offset >= self.least_bytes {
            return Ok(stored);
        }
        let start = in_memory(offset);
        let mut bytes = stored.to_vec();
        bytes.resize(bytes.len().max(length.min(in_memory(self.least_bytes - offset))), 0);
        for run in self.runs.iter() {
            let from = run.position.max(start);
            let to = (run.position + run.bytes.len()).min(start + bytes.len());
            if from < to {
                let piece = &run.bytes[from - run.position..to - run.position];
                bytes[from - start..to - start].copy_from_slice(piece);
            }
        }
        Ok(Slice::copy_of(&bytes))
    }

    async fn length(&self) -> io::Result<u64> {
        Ok(self.file.length().await?.max(self.least_bytes))
    }

    fn links(&self) -> io::Result<u64> {
        self.file.links()
    }

    async fn is_overwritable(&self) -> bool {
        false
    }
}
