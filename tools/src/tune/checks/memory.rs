//! Swap and transparent huge pages.

use crate::tune::{
    finding::{Finding, Status},
    host::Host,
    tunable::Tunable,
};

const SWAPS: &str = "/proc/swaps";

/// The findings about memory.
pub(crate) fn check(host: &Host) -> [Finding; 4] {
    let tuning = |finding: Finding, tunable: Tunable, fine: &[&str]| {
        let current = tunable.read(host);
        finding.tuning(tunable, current, |value| fine.contains(&value))
    };
    let swappiness = "With a low value, the kernel drops cached files before it swaps out the \
                      broker's memory.";
    let huge_pages = "The broker asks for huge pages for its busy buffers. With never it gets \
                      none, and with always the rest of its memory grows too.";
    let defrag = "With defer or never, a shard does not wait while the kernel compacts memory \
                  for a huge page.";
    [
        swap(host),
        tuning(Finding::new("swappiness", "1", swappiness), Tunable::Swappiness, &["0", "1"]),
        tuning(Finding::new("huge-pages", "madvise", huge_pages), Tunable::HugePages, &["madvise"]),
        tuning(
            Finding::new("huge-page-defrag", "defer", defrag),
            Tunable::HugePageDefrag,
            &["defer", "never"],
        ),
    ]
}

fn swap(host: &Host) -> Finding {
    let reason = "A shard that touches a swapped page stalls all its partitions. apply leaves \
                  swap on, because turning it off can make the host run out of memory.";
    let finding = Finding::new("swap", "off, or unused", reason);
    let table = match host.read(SWAPS) {
        Ok(table) => table,
        Err(error) => return finding.unreadable(SWAPS, &error),
    };
    // After a header, the columns are the name, type, size, used size and priority, in KiB.
    let sum_kib = |column| {
        let cells = table.lines().skip(1).filter_map(|row| row.split_whitespace().nth(column));
        cells.filter_map(|cell| cell.parse().ok()).fold(0, u64::saturating_add)
    };
    match (sum_kib(2), sum_kib(3)) {
        (0, _) => finding.found(Status::Ok, "off"),
        (size, used) => {
            let current = format!("{} of {} MiB used", used.div_ceil(1024), size.div_ceil(1024));
            finding.found(Status::Note.unless(used == 0), current)
        }
    }
}
