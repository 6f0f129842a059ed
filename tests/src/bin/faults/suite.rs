//! The suites, and the bugs by which each shows that it can fail.

use clap::ValueEnum;

use crate::check::Harm;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Suite {
    /// kill -9, on the disk of the build
    Kill,
    /// Power cuts below ext4
    Ext4,
    /// Power cuts below xfs
    Xfs,
}

impl Suite {
    /// Its name, and that of its file system if it has one.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }

    /// Whether it has a disk of its own.
    pub fn cuts_power(self) -> bool {
        self != Self::Kill
    }

    /// What it has to catch, and by what harm.
    pub fn bugs(self) -> &'static [(Bug, Harm)] {
        match self {
            Self::Kill => &[(Bug::NoIdempotence, Harm::Doubled)],
            Self::Ext4 | Self::Xfs => {
                &[(Bug::AcknowledgeBeforeFlush, Harm::Lost), (Bug::LyingDevice, Harm::Lost)]
            }
        }
    }
}

/// Planted around the broker, which is the one that users get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The topic's `flush.messages` is relaxed.
    AcknowledgeBeforeFlush,
    /// Flushes succeed and do nothing.
    LyingDevice,
    /// Producers have no ids, so a batch that comes again is not known.
    NoIdempotence,
}
