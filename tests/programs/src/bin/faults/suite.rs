//! The suites, and the bugs by which each shows that it can fail.

use clap::ValueEnum;

use crate::check::Harm;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Suite {
    /// kill -9, on the disk of the build
    Kill,
    /// Power cuts below ext4
    Ext4,
    /// Power cuts below xfs
    Xfs,
    /// Power cuts below ext4, with each kind of space in turn and with data=journal
    FlushExt4,
    /// Power cuts below xfs, with each kind of space in turn, reflink copies included
    FlushXfs,
    /// A crash, EIO and ENOSPC at each I/O step, on the fake disk
    Steps,
}

impl Suite {
    /// Its name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
            Self::FlushExt4 => "flush-ext4",
            Self::FlushXfs => "flush-xfs",
            Self::Steps => "steps",
        }
    }

    /// That of its own disk, if it has one.
    pub(crate) fn file_system(self) -> Option<&'static str> {
        match self {
            Self::Kill | Self::Steps => None,
            Self::Ext4 | Self::FlushExt4 => Some("ext4"),
            Self::Xfs | Self::FlushXfs => Some("xfs"),
        }
    }

    /// What its lives choose from.
    pub(crate) fn spaces(self) -> &'static [Space] {
        use Space::{Journaled, Punched, Recycled, Reserved, Shared, Zeroed};
        match self {
            Self::FlushExt4 => &[Recycled, Reserved, Zeroed, Journaled, Punched],
            Self::FlushXfs => &[Recycled, Reserved, Zeroed, Shared, Punched],
            Self::Kill => &[Zeroed, Reserved, Recycled],
            Self::Ext4 | Self::Xfs | Self::Steps => &[Zeroed, Reserved],
        }
    }

    /// What it has to catch, and by what harm.
    pub(crate) fn bugs(self) -> &'static [(Bug, Harm)] {
        match self {
            Self::Kill => &[(Bug::NoIdempotence, Harm::Doubled)],
            Self::Steps => &[],
            Self::Ext4 | Self::Xfs | Self::FlushExt4 | Self::FlushXfs => {
                &[(Bug::AcknowledgeBeforeFlush, Harm::Lost), (Bug::LyingDevice, Harm::Lost)]
            }
        }
    }
}

/// What the appends of a life go into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Space {
    /// Zeros that were written ahead.
    Zeroed,
    /// Extents that were never written, as one log grows so fast.
    Reserved,
    /// Files of segments that retention has removed.
    Recycled,
    /// A file system that journals data: the start has to see that no flush covers all its files.
    Journaled,
    /// Extents shared with a reflink copy of the live directory.
    Shared,
    /// Holes that `fallocate --dig-holes` has made in the zero-filled space.
    Punched,
}

/// Planted around the broker, which is the one that users get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// The topic's `flush.messages` is relaxed.
    AcknowledgeBeforeFlush,
    /// Flushes succeed and do nothing.
    LyingDevice,
    /// Producers have no ids, so a batch that comes again is not known.
    NoIdempotence,
}
