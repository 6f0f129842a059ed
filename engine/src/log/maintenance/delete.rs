//! Deletes the files of a segment or a whole partition directory.
//!
//! The file or directory is renamed durably first, so that no crash brings back a part of it. Its
//! space is then freed in the background, at the rate that the volume allows.

use std::{
    io,
    path::{Path, PathBuf},
    rc::Rc,
    time::Duration,
};

use crate::{
    error::{Error, Kind, Result},
    io::{DirChange, Disk, DiskFile, Env, OpenMode},
    limits::{RECLAIM_SMALL_FILES_PER_STEP, SHORTAGE_PAUSE_MS},
    log::{
        format::{
            files::{self, ignore_missing},
            names::{DELETED_SUFFIX, LOG_SUFFIX, file_name, name_aside},
            set_aside::Reason,
        },
        state::{
            FileOf, PathGuard, Shared,
            volume::{Volume, reclaim::ReclaimPermit},
        },
        write::{journal, recycle},
    },
    types::{Offset, TopicId},
};

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// Ends the name of a partition's directory that is to be removed, behind a dot and 16 digits.
const DELETED_DIRECTORY_SUFFIX: &str = "-delete";

/// Unlinks the segment's renamed files after `delay`, in the background; again and again where
/// anything is short. What is left over at worst the next startup removes.
pub(crate) fn unlink_later<E: Env>(shared: &Rc<Shared<E>>, base: Offset, delay: Duration) {
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_background(async move {
        recycle::keep(&shared, base, delay).await;
        recycle::withdraw(&shared, base).await;
        loop {
            match unlink_in_steps(&shared, base).await {
                Err(error) if Error::is_out_of_resources(&error) => shared.env.sleep(PAUSE).await,
                _done_or_left => return,
            }
        }
    });
}

/// Unlinks the segment's renamed files, the batches in steps. Ends where it stands when the log is
/// deleted: what is left goes with the directory.
async fn unlink_in_steps<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    let mut permit = ReclaimPermit::of_segment(&shared.volume).await;
    let file = open_renamed(shared, base).await;
    let left_bytes =
        shrink(&mut permit, file.as_ref(), || !shared.state.borrow().status.is_deleted()).await;
    if file.is_some_and(|file| file.links().is_ok_and(|links| links == 0)) {
        // Compaction has given the name to another file, which is deleted separately.
        return Ok(());
    }
    let unlink = async {
        let Some(_paths) = PathGuard::begin(shared) else { return Ok(()) };
        files::unlink_renamed(shared.disk(), &shared.dir, base).await
    };
    permit.free(left_bytes, unlink).await
}

/// Empties what waits under the segment's renamed name, if anything does, for as long as it
/// `should_continue`: another rename to that name would free all of it at once.
pub(crate) async fn make_way<E: Env>(
    shared: &Rc<Shared<E>>,
    base: Offset,
    should_continue: impl Fn() -> bool,
) {
    let file = open_renamed(shared, base).await;
    shrink(&mut ReclaimPermit::without_queueing(&shared.volume), file.as_ref(), should_continue)
        .await;
}

/// Holds the path guard only briefly, because deletion and truncation wait for it.
async fn open_renamed<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> Option<FileOf<E>> {
    let _paths = PathGuard::begin(shared)?;
    let path = shared.dir.join(file_name(base, LOG_SUFFIX) + DELETED_SUFFIX);
    open_to_shrink(shared.disk(), &path).await
}

/// `None` where the file is to be unlinked in one go: somebody keeps it under another name, or
/// descriptors are short.
async fn open_to_shrink<D: Disk>(disk: &D, path: &Path) -> Option<D::File> {
    let file = disk.open(path, OpenMode::WriteExisting).await.ok()?;
    (file.links().ok()? <= 1).then_some(file)
}

/// Returns the bytes that are known to be left for the unlinking to free.
async fn shrink<E: Env>(
    permit: &mut ReclaimPermit<'_, E>,
    file: Option<&impl DiskFile>,
    should_continue: impl Fn() -> bool,
) -> u64 {
    let Some(file) = file else { return 0 };
    permit.shrink(file, 0, should_continue).await.unwrap_or(0)
}

/// Deletes a segment of a directory that no log has open, and waits until its space is free.
pub(crate) async fn remove_segment<E: Env>(
    volume: &Volume<E>,
    dir: &Path,
    base: Offset,
) -> io::Result<()> {
    let disk = volume.disk();
    files::rename_segment_files(disk, dir, base).await?;
    disk.sync_dir(dir).await?;
    let mut permit = ReclaimPermit::without_queueing(volume);
    let file = open_to_shrink(disk, &dir.join(file_name(base, LOG_SUFFIX) + DELETED_SUFFIX)).await;
    let left_bytes = shrink(&mut permit, file.as_ref(), || true).await;
    drop(file);
    permit.free(left_bytes, files::unlink_renamed(disk, dir, base)).await
}

/// A name for the directory `name` under which a startup removes it; `id` tells several apart.
pub(crate) fn deleted_name(name: &str, id: u64) -> String {
    name_aside(name, &format!(".{id:016x}{DELETED_DIRECTORY_SUFFIX}"))
}

/// Whether a directory of this name is a partition's that [`crate::log::Log::delete`] has renamed.
pub(crate) fn is_deleted_name(name: &str) -> bool {
    let id = name.strip_suffix(DELETED_DIRECTORY_SUFFIX).and_then(|rest| rest.rsplit_once('.'));
    id.is_some_and(|(_, id)| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Removes a partition's directory and all in it, large files in steps; also one that an earlier
/// process renamed to `-delete` and left. No error when it is gone already.
///
/// # Errors
/// The disk's; what is left can be removed by another call.
async fn remove_directory<E: Env>(volume: &Volume<E>, dir: &Path) -> io::Result<()> {
    let (mut permit, disk) = (ReclaimPermit::of_directory(volume).await, volume.disk());
    let names = match disk.list(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    let (segments, small): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|it| it.contains(LOG_SUFFIX));
    for path in segments.iter().map(|name| dir.join(name)) {
        let left_bytes =
            shrink(&mut permit, open_to_shrink(disk, &path).await.as_ref(), || true).await;
        ignore_missing(permit.free(left_bytes, disk.remove_file(&path)).await)?;
    }
    let mut rest = small.into_iter().map(DirChange::Unlink).chain([DirChange::Remove]).peekable();
    while rest.peek().is_some() {
        let step = rest.by_ref().take(RECLAIM_SMALL_FILES_PER_STEP).collect();
        permit.free(0, disk.change_dir(dir, step)).await?;
    }
    // One sync covers all queued directories. Startup removes any that a power cut brings back.
    let is_last = permit.is_last();
    drop(permit);
    match dir.parent().filter(|_| is_last) {
        Some(parent) => disk.sync_dir(parent).await,
        None => Ok(()),
    }
}

/// The name under which the directory `name` of `topic` is kept while no such topic is known.
pub(crate) fn stray_name(name: &str, topic: TopicId) -> String {
    name_aside(name, &format!(".{topic}-stray"))
}

/// Gives a partition's directory up as Kafka does: renamed to `<topic>-<partition>.<id>-delete`,
/// durably, when it completes; then removed in the background, or by the next startup.
///
/// # Errors
/// The disk's: the directory has its name still, or may have it again after a power cut; but for
/// that, it is removed.
pub(crate) async fn delete_directory<E: Env>(volume: &Volume<E>, dir: &Path) -> io::Result<()> {
    let (env, disk) = (volume.env(), volume.disk());
    let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let target = dir.with_file_name(deleted_name(&name, env.next_u64()));
    match disk.rename(dir, &target).await {
        // The new name may need a block, which the directory's own segments can give.
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            empty_segments(disk, dir).await?;
            disk.rename(dir, &target).await?;
        }
        renamed => renamed?,
    }
    let synced = match target.parent() {
        Some(parent) => disk.sync_dir(parent).await,
        None => Ok(()),
    };
    // Its topic is gone for good, whatever a power cut brings back.
    remove_later(volume, target);
    synced
}

/// The other files stay, so a startup can still tell whose directory it is.
async fn empty_segments<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
    for name in disk.list(dir).await?.iter().filter(|name| name.contains(LOG_SUFFIX)) {
        if let Some(file) = open_to_shrink(disk, &dir.join(name)).await {
            file.set_length(0).await?;
        }
    }
    Ok(())
}

/// Removes a directory that was renamed for deletion, in the background; again and again where
/// descriptors are short.
pub(crate) fn remove_later<E: Env>(volume: &Volume<E>, target: PathBuf) {
    let (env, volume) = (volume.env(), volume.clone());
    env.spawn_background(async move {
        loop {
            match remove_directory(&volume, &target).await {
                Ok(()) => return,
                Err(error) if Error::is_out_of_resources(&error) => volume.env().sleep(PAUSE).await,
                Err(error) => {
                    return crate::notice!(
                        "millrace: cannot remove {}, the directory of a deleted partition: \
                         {error}; remove it by hand, or the next startup tries again",
                        target.display()
                    );
                }
            }
        }
    });
}

/// Deletes the whole log: no append is taken any more, and its directory is given up once no task
/// of the log can name a file in it, since the next log of that name may be there at once.
pub(crate) async fn delete<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    stop_all_tasks(shared).await;
    let deleted = delete_directory(&shared.volume, &shared.dir).await;
    deleted.map_err(|error| Error::from_io(&shared.dir.display().to_string(), &error))
}

/// A name under which the corrupt directory `name` is kept; `id` tells several apart.
pub(crate) fn corrupt_name(name: &str, id: u64) -> String {
    Reason::Corrupt.directory_name(name, id)
}

/// As [`delete`], but the files stay, in a directory whose name ends in the `reason`.
pub(crate) async fn set_aside<E: Env>(shared: &Rc<Shared<E>>, reason: Reason) -> Result<()> {
    stop_all_tasks(shared).await;
    let (disk, dir) = (shared.disk(), &shared.dir);
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let aside = reason.directory_name(&name, shared.env.next_u64());
    let renamed = async {
        disk.rename(dir, &dir.with_file_name(aside)).await?;
        disk.sync_dir(dir.parent().unwrap_or(dir)).await
    };
    renamed.await.map_err(|error| Error::from_io(&dir.display().to_string(), &error))
}

/// Completes when no task of the log changes a file any more, and frees its memory.
pub(crate) async fn stop_all_tasks<E: Env>(shared: &Rc<Shared<E>>) {
    // After an error the disk has failed, and refuses to rename the directory.
    let _reported_by_the_rename = journal::leave(shared).await;
    shared.state.borrow_mut().status.mark_deleted();
    let text = format!("{}: the partition was deleted", shared.dir.display());
    shared.fail(Error::new(Kind::NotOwner, text));
    shared.changed.notify();
    shared
        .changed
        .wait_for(|| {
            let state = shared.state.borrow();
            let busy = state.is_writing_segments() || state.tasks.checkpointer.is_writing();
            (!busy && !state.status.are_paths_in_use()).then_some(())
        })
        .await;
    abandon(shared);
}

/// Gives all memory of a log back, none of whose tasks is at work: its files are others' now.
pub(crate) fn abandon<E: Env>(shared: &Rc<Shared<E>>) {
    let mut state = shared.state.borrow_mut();
    state.status.mark_deleted();
    // For late readers. The log's listener is not told: it listens to the next one by now.
    let text = format!(
        "{}: the partition was moved or truncated; retry the request",
        shared.dir.display()
    );
    state.status.fail(Error::new(Kind::NotOwner, text));
    state.release();
    drop(state);
    shared.volume.read_ahead().forget_before(shared, Offset(i64::MAX));
    shared.forget_all_cached();
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, path::Path};

    use super::*;
    use crate::io::{Spawn, fake::Sim, health::DiskHealth};

    /// One made a file again that the other had unlinked, to shrink it, and the other found the
    /// directory not empty.
    #[test]
    fn a_directory_may_be_removed_twice_at_a_time() {
        let dir = Path::new("/data/gone-0.0123456789abcdef-delete");
        for seed in 0..500 {
            let sim = Sim::new(seed);
            let disk = sim.disk();
            sim.block_on(async move {
                disk.create_dir(dir).await.expect("made");
                for name in ["0.log", "1.log", "2.log"] {
                    disk.open(&dir.join(name), OpenMode::Write).await.expect("made");
                }
            });
            let removed = Rc::new(Cell::new(0));
            for _ in 0..2 {
                // As two shards do.
                let volume = Volume::new(sim.env(), sim.disk(), DiskHealth::new(), 0);
                let removed = removed.clone();
                sim.env().spawn(async move {
                    remove_directory(&volume, dir).await.expect("it goes");
                    removed.set(removed.get() + 1);
                });
            }
            sim.settle();
            assert_eq!((removed.get(), sim.disk().names(dir).len()), (2, 0), "seed {seed}");
        }
    }
}
