//! Directories that a power cut does not take away with all that was flushed in them.

#![expect(
    clippy::disallowed_methods,
    reason = "the seam itself: a failed flush goes up marked as one, and none is tried again"
)]

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use crate::error::FlushFailed;

/// Makes the entries of a directory durable. What keeps it from being opened, want of descriptors
/// for one, is no failed flush.
pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all().map_err(FlushFailed::mark)
}

/// Makes `dir` and those above it that are missing, each durably in the one above it. One that is
/// there is left as it is.
pub(super) fn create_dir_durably(dir: &Path) -> io::Result<()> {
    create(dir, &mut sync_dir)
}

/// As [`create_dir_durably`], for a start: of what is there the last one is made durable as well,
/// since a process that made it may have ended before that.
pub(in crate::io) fn create_data_dir(dir: &Path) -> io::Result<()> {
    create_anew(dir, &mut sync_dir)
}

fn create(dir: &Path, sync: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let above = above(dir);
    create(above, sync)?;
    match fs::create_dir(dir) {
        // Another shard may have been quicker.
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists || !dir.is_dir() => Err(error),
        _ => sync(above),
    }
}

fn create_anew(dir: &Path, sync: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    if let Some(found) = dir.ancestors().find(|one| one.is_dir()) {
        match sync_entry(found, sync) {
            // It was made by somebody else, for this user.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            synced => synced?,
        }
    }
    create(dir, sync)
}

/// Makes the entry of `dir`, which is there, durable in the directory that has it, by whatever name
/// it was given. That of a mount point is none of this file system.
fn sync_entry(dir: &Path, sync: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let dir = fs::canonicalize(dir)?;
    let Some(above) = dir.parent() else { return Ok(()) };
    if fs::metadata(above)?.dev() != fs::metadata(&dir)?.dev() {
        return Ok(());
    }
    sync(above)
}

/// The directory that has the entry of `dir`.
fn above(dir: &Path) -> &Path {
    match dir.parent() {
        Some(above) if !above.as_os_str().is_empty() => above,
        _ => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    type Make = fn(&Path, &mut dyn FnMut(&Path) -> io::Result<()>) -> io::Result<()>;

    /// Which directories are synced while `dir` is made.
    fn synced(make: Make, dir: &Path) -> Vec<PathBuf> {
        let mut synced = Vec::new();
        make(dir, &mut |one| {
            synced.push(one.to_owned());
            Ok(())
        })
        .expect("made");
        assert!(dir.is_dir());
        synced
    }

    /// A data directory was made without a sync of those above it, and one that an earlier process
    /// had made and not synced was taken for durable.
    #[test]
    fn every_directory_that_is_made_is_synced_in_the_one_above() {
        let folder = tempfile::tempdir().expect("a directory");
        let root = fs::canonicalize(folder.path()).expect("there");
        let (a, deep) = (root.join("a"), root.join("a/b/c"));
        let above_root = root.parent().expect("a temporary directory").to_owned();
        let later: Make = |dir, mut sync| create(dir, &mut sync);
        let at_start: Make = |dir, mut sync| create_anew(dir, &mut sync);
        assert_eq!(synced(at_start, &a), [above_root, root.clone()]);
        let again = synced(at_start, &a.join("../a/."));
        assert_eq!(again, std::slice::from_ref(&root), "again at each start");
        assert_eq!(synced(later, &deep), [a.clone(), a.join("b")]);
        assert_eq!(synced(later, &deep), Vec::<PathBuf>::new());
        let link = root.join("link");
        std::os::unix::fs::symlink(&deep, &link).expect("made");
        assert_eq!(synced(at_start, &link), [a.join("b")], "the directory, not the link");
        assert_eq!(synced(at_start, Path::new("/proc")), Vec::<PathBuf>::new(), "a mount point");
        assert_eq!(synced(at_start, Path::new("/")), Vec::<PathBuf>::new());
    }

    #[test]
    fn a_name_alone_lies_in_the_working_directory() {
        assert_eq!(above(Path::new("data")), Path::new("."));
        assert_eq!(above(Path::new("data/log")), Path::new("data"));
        assert_eq!(above(Path::new("/data")), Path::new("/"));
    }

    /// Who runs the broker need not be able to read what lies above its directory; what fails there
    /// otherwise stops the start.
    #[test]
    fn a_directory_made_by_somebody_else_is_enough() {
        let folder = tempfile::tempdir().expect("a directory");
        for (code, starts) in [(libc::EACCES, true), (libc::EIO, false)] {
            let refuse = || io::Error::from_raw_os_error(code);
            let made = create_anew(folder.path(), &mut |_| Err(refuse()));
            assert_eq!(made.is_ok(), starts);
            create_anew(&folder.path().join("new"), &mut |_| Err(refuse()))
                .expect_err("not durable");
            fs::remove_dir(folder.path().join("new")).unwrap_or_default();
        }
    }
}
