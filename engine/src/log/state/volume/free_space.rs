//! What a volume knows of its disk's free space, and what that allows.
//!
//! Each preallocation reads the free space, so the last reading is recent while a log grows.

use std::{cell::Cell, path::Path};

use super::Volume;
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env, Space},
    limits::SPACE_CHECK_INTERVAL,
};

/// How full a disk is. The better place for a new partition comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fullness {
    Ample,
    /// It takes records, but no large copy.
    Low,
    Full,
}

/// The last reading of the free space.
#[derive(Default)]
pub(super) struct Reading {
    space: Cell<Option<Space>>,
    is_being_repeated: Cell<bool>,
    /// Whether a paused copy was logged since the space was last ample.
    has_paused_copy: Cell<bool>,
}

impl Fullness {
    fn of(space: Space) -> Self {
        if space.usable_bytes < space.headroom_bytes() / 8 * 9 {
            Self::Full
        } else if space.admits_copy(u64::MAX) {
            Self::Ample
        } else {
            Self::Low
        }
    }
}

impl<E: Env> Volume<E> {
    /// Keeps a reading of the free space.
    pub(in crate::log) fn note_space(&self, space: Space) {
        let reading = &self.inner.shortages.reading;
        reading.space.set(Some(space));
        if Fullness::of(space) == Fullness::Ample {
            reading.has_paused_copy.set(false);
        }
    }

    /// The last reading, unless that found ample space.
    pub(in crate::log) fn scarce_space(&self) -> Option<Space> {
        self.inner.shortages.reading.space.get().filter(|it| Fullness::of(*it) != Fullness::Ample)
    }

    /// How full the disk of `dir` is now. That is the same for all shards, except that a disk also
    /// counts as full while a log of this shard is out of space, as under a quota.
    pub(crate) async fn fullness(&self, dir: &Path) -> Fullness {
        if self.is_out_of_space() {
            Fullness::Full
        } else if self.keeps_headroom() {
            self.disk().space(dir).await.map_or(Fullness::Low, Fullness::of)
        } else {
            Fullness::Ample
        }
    }

    /// The last reading, unless that found ample space. Such a reading is repeated soon, because a
    /// copy that it pauses preallocates nothing.
    pub(crate) fn watch_scarce_space(&self, dir: &Path) -> Option<Space> {
        let space = self.scarce_space()?;
        if !self.inner.shortages.reading.is_being_repeated.replace(true) {
            let volume = self.clone();
            let dir = dir.to_owned();
            self.env().spawn(async move {
                volume.env().sleep(SPACE_CHECK_INTERVAL).await;
                if let Ok(space) = volume.disk().space(&dir).await {
                    volume.note_space(space);
                }
                volume.inner.shortages.reading.is_being_repeated.set(false);
            });
        }
        Some(space)
    }

    /// Notes that a copy waits for free space. Returns whether it is the first.
    pub(crate) fn note_paused_copy(&self) -> bool {
        !self.inner.shortages.reading.has_paused_copy.replace(true)
    }

    /// Refuses a copy of `whole_bytes` in `dir` if its last `left_bytes` would take the space that
    /// the other partitions need.
    pub(crate) async fn admit_copy(
        &self,
        dir: &Path,
        whole_bytes: u64,
        left_bytes: u64,
    ) -> Result<()> {
        let path = dir.display();
        let space = self.disk().space(dir).await;
        let space = space.map_err(|error| Error::from_io(&path.to_string(), &error))?;
        let reserve_bytes = space.copy_reserve_bytes(whole_bytes);
        if space.usable_bytes.checked_sub(left_bytes).is_some_and(|it| it >= reserve_bytes) {
            return Ok(());
        }
        let text = format!(
            "{path} has only {} bytes free, and a copy of {whole_bytes} bytes must leave \
             {reserve_bytes} for the other partitions; free disk space",
            space.usable_bytes
        );
        Err(Error::new(Kind::Full, text))
    }
}
