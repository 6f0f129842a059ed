//! The kernel settings that `apply` and `undo` may write, with the values that each can have.
//!
//! No other file is ever written. `queue/write_cache` must not be added: writing "write through"
//! there stops the kernel from flushing the disk's cache, and leaves that cache on.

use std::io;

use millrace_engine::io::topology::parse_cpus;

use super::host::Host;

const GOVERNORS: [&str; 6] =
    ["performance", "powersave", "userspace", "ondemand", "conservative", "schedutil"];
const SCHEDULERS: [&str; 4] = ["none", "mq-deadline", "kyber", "bfq"];
const HUGE_PAGE_MODES: [&str; 3] = ["always", "madvise", "never"];
const DEFRAG_MODES: [&str; 5] = ["always", "defer", "defer+madvise", "madvise", "never"];

/// One file in `/sys` or `/proc`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tunable {
    /// The frequency governor of a CPU.
    Governor(u32),
    /// The CPUs that may handle an interrupt.
    IrqAffinity(u32),
    /// The I/O scheduler of a disk.
    Scheduler(String),
    /// `vm.swappiness`.
    Swappiness,
    /// `net.core.somaxconn`.
    ListenBacklog,
    /// Which memory gets transparent huge pages.
    HugePages,
    /// Whether a page fault waits for a huge page.
    HugePageDefrag,
    /// The clock source.
    ClockSource,
}

impl Tunable {
    /// The path of its file.
    pub(crate) fn path(&self) -> String {
        match self {
            Self::Governor(cpu) => {
                format!("/sys/devices/system/cpu/cpu{cpu}/cpufreq/scaling_governor")
            }
            Self::IrqAffinity(irq) => format!("/proc/irq/{irq}/smp_affinity_list"),
            Self::Scheduler(disk) => format!("/sys/block/{disk}/queue/scheduler"),
            Self::Swappiness => "/proc/sys/vm/swappiness".into(),
            Self::ListenBacklog => "/proc/sys/net/core/somaxconn".into(),
            Self::HugePages => "/sys/kernel/mm/transparent_hugepage/enabled".into(),
            Self::HugePageDefrag => "/sys/kernel/mm/transparent_hugepage/defrag".into(),
            Self::ClockSource => {
                "/sys/devices/system/clocksource/clocksource0/current_clocksource".into()
            }
        }
    }

    /// The setting whose path is exactly `path`.
    pub(crate) fn from_path(path: &str) -> Option<Self> {
        let part = |index| path.split('/').nth(index);
        let candidates = [
            part(5).and_then(|cpu| cpu.strip_prefix("cpu")?.parse().ok()).map(Self::Governor),
            part(3).and_then(|irq| irq.parse().ok()).map(Self::IrqAffinity),
            part(3).filter(|disk| is_name(disk)).map(|disk| Self::Scheduler(disk.to_owned())),
            Some(Self::Swappiness),
            Some(Self::ListenBacklog),
            Some(Self::HugePages),
            Some(Self::HugePageDefrag),
            Some(Self::ClockSource),
        ];
        candidates.into_iter().flatten().find(|candidate| candidate.path() == path)
    }

    /// Whether the setting can have `value`.
    pub(crate) fn accepts(&self, value: &str) -> bool {
        let is_at_most = |most| decimal(value).is_some_and(|number| number <= most);
        match self {
            Self::Governor(_) => GOVERNORS.contains(&value),
            Self::IrqAffinity(_) => parse_cpus(value).is_some(),
            Self::Scheduler(disk) => is_name(disk) && SCHEDULERS.contains(&value),
            Self::Swappiness => is_at_most(200),
            Self::ListenBacklog => is_at_most(0x7fff_ffff),
            Self::HugePages => HUGE_PAGE_MODES.contains(&value),
            Self::HugePageDefrag => DEFRAG_MODES.contains(&value),
            Self::ClockSource => is_name(value),
        }
    }

    /// Its current value, which [`Tunable::write`] can restore.
    pub(crate) fn read(&self, host: &Host) -> io::Result<String> {
        let text = host.read(self.path())?;
        // A file that lists all choices has the current one in brackets.
        let chosen = text.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
        match chosen.map_or(text.as_str(), |(value, _)| value) {
            value if self.accepts(value) => Ok(value.to_owned()),
            value => Err(io::Error::other(format!("unknown value '{value}'"))),
        }
    }

    /// Sets it, and reads it back because the kernel ignores some writes without an error.
    pub(crate) fn write(&self, host: &Host, value: &str) -> io::Result<()> {
        assert!(self.accepts(value), "values are checked before they are planned or restored");
        host.write(self.path(), value)?;
        match self.read(host)? {
            found if found == value => Ok(()),
            found => Err(io::Error::other(format!("the kernel kept '{found}'"))),
        }
    }
}

/// A new value for a setting.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// The setting.
    pub tunable: Tunable,
    /// Its value when the change was planned.
    pub from: String,
    /// The value to write.
    pub to: String,
}

/// A number without a sign or a leading zero, which a sysctl would read as octal.
fn decimal(text: &str) -> Option<usize> {
    text.parse().ok().filter(|number: &usize| number.to_string() == text)
}

/// Whether `text` could be the kernel's name for a disk or a clock source.
fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.!".contains(letter))
}
