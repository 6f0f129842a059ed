//! The log directories of one broker, and how much may be copied to each.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::{io::Space, limits::PREALLOCATE_STEP_MIN_BYTES};

use crate::client::{
    admin::{Admin, LogDir},
    error::Result,
};

/// The log directories of a broker. With per-core listeners, each of its IDs has a part of them.
pub struct Disks {
    pub dirs: Vec<LogDir>,
    /// The broker ID that has named each replica.
    pub listed_as: BTreeMap<(Arc<str>, i32), i32>,
}

impl Disks {
    pub fn read(admin: &mut Admin, ids: &[i32]) -> Result<Self> {
        let (mut dirs, mut listed_as) = (Vec::<LogDir>::new(), BTreeMap::new());
        for id in ids {
            for mut dir in admin.log_dirs(*id)? {
                listed_as.extend(
                    dir.logs.iter().map(|it| ((it.topic.as_str().into(), it.partition), *id)),
                );
                match dirs.iter_mut().find(|it| it.path == dir.path) {
                    Some(known) => known.logs.append(&mut dir.logs),
                    None => dirs.push(dir),
                }
            }
        }
        if let Some(id) = ids.first() {
            admin.find_cordoned(*id, &mut dirs)?;
        }
        Ok(Self { dirs, listed_as })
    }

    /// Whether a replica is moving between them.
    pub fn has_copies(&self) -> bool {
        self.dirs.iter().flat_map(|it| &it.logs).any(|it| it.is_future)
    }
}

/// `None` if the broker does not report it.
pub fn space_of(dir: &LogDir) -> Option<Space> {
    let bytes = |reported: Option<i64>| u64::try_from(reported?).ok();
    Some(Space { total_bytes: bytes(dir.total_bytes)?, usable_bytes: bytes(dir.usable_bytes)? })
}

/// The bytes that a plan may bring to a disk. Of what the broker allows copies to use, they leave a
/// tenth of the disk free, and a fuller disk takes only a small share. Both leave twice as much as
/// the broker demands, because partitions grow during their copy.
pub fn room_bytes(dir: &LogDir) -> u64 {
    match space_of(dir) {
        _ if dir.failure.is_some() || dir.is_cordoned => 0,
        Some(space) => {
            let free_bytes = space.usable_bytes.saturating_sub(space.copy_reserve_bytes(0));
            free_bytes.saturating_sub(space.total_bytes / 10).max(free_bytes / 200)
        }
        None => 1 << 50,
    }
}

/// The room that a replica with `bytes` needs. An empty one needs some for its first record.
pub fn needed_bytes(bytes: u64) -> u64 {
    bytes.saturating_add(PREALLOCATE_STEP_MIN_BYTES)
}
