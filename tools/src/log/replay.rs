//! Reads partitions together with the journals of their log directories.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use millrace_engine::{
    io::file::ReadOnlyDisk,
    log::inspect::{Journals, Replayed, Stats},
    node_files::is_log_directory,
};

/// How often a partition that seems damaged is read, if a running broker changes the journals.
const READS_MAX: usize = 3;

/// Holds the journals of one log directory at a time.
#[derive(Default)]
pub(super) struct Replay {
    log_dir: PathBuf,
    journals: Journals,
    /// Whether a second read has found the same journals, as on a stopped node.
    is_still: bool,
    /// Why acknowledged records may be missing from what was read, a line each.
    pub(super) damage: BTreeSet<String>,
    /// What is wrong with journals that promise nothing, a line each.
    pub(super) remarks: BTreeSet<String>,
}

impl Replay {
    /// The files of the partition in `dir`.
    pub(super) fn open(&mut self, dir: &Path) -> io::Result<Replayed> {
        let files = self.files_of(dir)?;
        self.note_missing_segment(dir, &files);
        Ok(files)
    }

    /// Does `work` on the partition in `dir`. `None` if that has been deleted or moved meanwhile.
    ///
    /// Journals that were read a while ago may not fit the files of a running broker, so a result
    /// that is not `fine` counts only if they are current.
    pub(super) fn read<T>(
        &mut self,
        dir: &Path,
        work: impl AsyncFn(&Replayed) -> io::Result<T>,
        fine: impl Fn(&T) -> bool,
    ) -> io::Result<Option<T>> {
        let mut reads = 0;
        loop {
            reads += 1;
            let seen = self.files_of(dir).and_then(|it| Ok((ReadOnlyDisk::wait(work(&it))?, it)));
            let (result, files) = match seen {
                Err(error) if error.kind() == io::ErrorKind::NotFound && !dir.exists() => {
                    return Ok(None);
                }
                seen => seen?,
            };
            let is_fine = fine(&result) && files.missing_segment().is_none();
            if is_fine || reads == READS_MAX || !self.refresh() {
                self.note_missing_segment(dir, &files);
                return Ok(Some(result));
            }
        }
    }

    /// Why the partition in `dir`, which was read last, may have more records than `stats` count.
    pub(super) fn doubt(&self, dir: &Path, stats: &Stats) -> Option<String> {
        // A log directory of Kafka has no journals.
        let is_whole =
            is_log_directory(&self.log_dir) || self.log_dir.join("meta.properties").exists();
        (!stats.is_self_contained() && !is_whole).then(|| {
            format!(
                "{}: its last records may be missing, because it is not in a log directory with \
                 journals, and its files show no clean shutdown; copy and check whole log \
                 directories",
                dir.display()
            )
        })
    }

    fn files_of(&mut self, dir: &Path) -> io::Result<Replayed> {
        let path = in_log_dir(dir)?;
        let log_dir = path.parent().unwrap_or(&path);
        if self.log_dir != log_dir {
            log_dir.clone_into(&mut self.log_dir);
            self.journals = Journals::default();
            self.journals = self.read_journals();
            self.is_still = false;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        ReadOnlyDisk::wait(self.journals.replayed(&name, dir))
    }

    /// Reads the journals again, and returns whether they have changed.
    fn refresh(&mut self) -> bool {
        if !self.is_still {
            let journals = self.read_journals();
            self.is_still = journals == self.journals;
            self.journals = journals;
        }
        !self.is_still
    }

    fn read_journals(&mut self) -> Journals {
        let dir = &self.log_dir;
        let journals = ReadOnlyDisk::wait(Journals::read(dir)).unwrap_or_else(|error| {
            // The copy of a partition may lie in any directory.
            if error.kind() != io::ErrorKind::PermissionDenied || is_log_directory(dir) {
                self.damage.insert(format!("{}: cannot read the journals: {error}", dir.display()));
            }
            Journals::default()
        });
        self.damage.extend(journals.damage().iter().cloned());
        self.remarks.extend(journals.remarks().iter().cloned());
        journals
    }

    fn note_missing_segment(&mut self, dir: &Path, files: &Replayed) {
        self.damage.extend(files.missing_segment().map(|base| {
            format!(
                "{}: a journal has records of the segment with offset {base}, which is missing or \
                 was replaced; put that file back",
                dir.display()
            )
        }));
    }
}

/// The path under which a broker knows the partition directory `dir`. That may be a link to another
/// place, or be given through one.
fn in_log_dir(dir: &Path) -> io::Result<PathBuf> {
    let given = std::path::absolute(dir)?;
    match given.parent().zip(given.file_name()) {
        Some((parent, name)) if is_log_directory(parent) => Ok(parent.canonicalize()?.join(name)),
        _ => dir.canonicalize(),
    }
}
