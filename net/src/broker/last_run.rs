//! Finds out when the node has last run, by its own clock.

use std::{fs, path::Path, time::UNIX_EPOCH};

use millrace_engine::log::ClockRecord;

/// Reads the record in the first log directory. Without one, as after an upgrade, the last change
/// of a partition's directory stands in, so call this before recovery. `None` on a new node.
pub(super) fn find(dirs: &[impl AsRef<Path>]) -> Option<ClockRecord> {
    let stored = fs::read(dirs.first()?.as_ref().join(ClockRecord::FILE_NAME)).ok();
    stored.and_then(|bytes| ClockRecord::decode(&bytes)).or_else(|| {
        let entries = dirs.iter().flat_map(fs::read_dir).flatten().flatten();
        let partitions = entries.filter(|it| it.path().join("partition.metadata").exists());
        let newest = partitions.filter_map(|it| it.metadata().ok()?.modified().ok()).max()?;
        Some(ClockRecord::at(newest.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()?))
    })
}
