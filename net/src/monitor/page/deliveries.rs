//! The metrics of delivery to share groups, for the partitions that this node leads.

use millrace_engine::share::Statistics;

use super::writer::{Page, label};
use crate::monitor::collector::Collector;

pub(super) fn add(page: &mut Page, collector: &Collector) {
    let sum = |number: fn(&Statistics) -> u64| collector.sum(|it| number(&it.load.deliveries));
    page.one("millrace_share_sessions", "Open share sessions.", sum(|it| it.sessions));
    let help = "Records delivered to share consumers, including redeliveries.";
    page.one("millrace_share_delivered_records_total", help, sum(|it| it.delivered));
    let series = [
        (label("type", "accept"), sum(|it| it.accepted)),
        (label("type", "release"), sum(|it| it.released)),
        (label("type", "reject"), sum(|it| it.rejected)),
        (label("type", "renew"), sum(|it| it.renewed)),
    ];
    let help = "Records that share consumers have acknowledged.";
    page.each("millrace_share_acknowledged_records_total", help, series);
    let help = "Records whose lock has expired.";
    page.one("millrace_share_expired_locks_total", help, sum(|it| it.expired));
    let help = "Records that have reached the delivery limit.";
    page.one("millrace_share_exhausted_records_total", help, sum(|it| it.exhausted));
    let help = "Records written to dead-letter topics.";
    page.one("millrace_share_dead_letters_total", help, sum(|it| it.dead_letters));
    let (help, failed) =
        ("Failed writes to dead-letter topics.", sum(|it| it.failed_dead_letter_writes));
    page.one("millrace_share_dead_letter_failures_total", help, failed);
    let help = "Share-partitions that wait for a dead-letter topic or at a corrupt batch.";
    page.one("millrace_share_stalled_partitions", help, sum(|it| it.stalled));
    let help = "Failed attempts to load or save the state of a share-partition.";
    page.one("millrace_share_state_failures_total", help, sum(|it| it.failed_saves));
}
