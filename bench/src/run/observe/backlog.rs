//! What the read of a backlog took: time, CPU and disk reads.
//!
//! The read ends when a consumer sees its last record. The counters are read up to one polling
//! interval later, which adds nothing because the broker and the consumers are idle by then.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    accounting::{both, disk_read_bytes, process::Usage},
    latency::microseconds,
    result::Repetition,
    run::clients::consumers::Read,
};

/// The counters at one end of the read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Counters {
    broker_cpu: Option<Duration>,
    client_cpu: Duration,
    disk_read_bytes: Option<u64>,
}

impl Counters {
    /// Now, of brokers and clients that have used this much. The disks count only if a
    /// broker is on this host.
    pub(crate) fn take(brokers: Option<Usage>, client: Usage) -> Self {
        let broker_cpu = brokers.map(|it| it.cpu);
        let disk_read_bytes = broker_cpu.and_then(|_| disk_read_bytes());
        Self { broker_cpu, client_cpu: client.cpu, disk_read_bytes }
    }

    /// Adds the brokers and the disks of another host.
    pub(crate) fn with_host(self, other: Self) -> Self {
        let disk_read_bytes = both(self.disk_read_bytes, other.disk_read_bytes);
        Self { broker_cpu: both(self.broker_cpu, other.broker_cpu), disk_read_bytes, ..self }
    }
}

/// The read of one load's backlog.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BacklogRead {
    /// When the consumers were let go, since the start of the load.
    pub(crate) began: Duration,
    /// The counters just before that.
    pub(crate) before: Counters,
    /// The counters after the last record.
    pub(crate) after: Counters,
}

impl BacklogRead {
    /// A repetition with only the figures of the backlog, given what each subscription `read`.
    /// It has none if nothing arrived.
    pub(crate) fn figures(&self, read: &[Read], record_bytes: f64) -> Repetition {
        let bytes = read.iter().map(|it| it.bytes).sum::<u64>() as f64;
        let ended = read.iter().map(|it| it.last_delivered).max().unwrap_or_default();
        let duration = ended.saturating_sub(self.began);
        if duration.is_zero() {
            return Repetition::default();
        }
        let Self { before, after, .. } = *self;
        let per_record = |(from, to): (Duration, Duration)| {
            microseconds(to.saturating_sub(from)) * record_bytes / bytes
        };
        let (broker, client) =
            (before.broker_cpu.zip(after.broker_cpu), (before.client_cpu, after.client_cpu));
        let disk = before.disk_read_bytes.zip(after.disk_read_bytes);
        Repetition {
            backlog_read_bytes_per_s: Some(bytes / duration.as_secs_f64()),
            backlog_read_duration_us: Some(microseconds(duration)),
            backlog_read_broker_cpu_us_per_record: broker.map(per_record),
            backlog_read_client_cpu_us_per_record: Some(per_record(client)),
            backlog_read_disk_bytes: disk.map(|(from, to)| to.saturating_sub(from) as f64),
            ..Repetition::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_read_lasts_until_the_slowest_subscription_has_everything() {
        let ms = Duration::from_millis;
        let counters = |broker_ms, client_ms, disk| Counters {
            broker_cpu: Some(ms(broker_ms)),
            client_cpu: ms(client_ms),
            disk_read_bytes: Some(disk),
        };
        let (before, after) = (counters(900, 700, 50), counters(906, 704, 80));
        let mut backlog = BacklogRead { began: ms(3_000), before, after };
        let read = |at| Read { bytes: 100_000, last_delivered: ms(at), ..Read::default() };
        let read = [read(3_500), read(3_250)];
        let mut expected = Repetition {
            backlog_read_bytes_per_s: Some(400_000.0),
            backlog_read_duration_us: Some(500_000.0),
            backlog_read_broker_cpu_us_per_record: Some(3.0),
            backlog_read_client_cpu_us_per_record: Some(2.0),
            backlog_read_disk_bytes: Some(30.0),
            ..Repetition::default()
        };
        assert_eq!(backlog.figures(&read, 100.0), expected);
        assert_eq!(backlog.figures(&[Read::default()], 100.0), Repetition::default());
        backlog.after = Counters::take(None, Usage { cpu: ms(704), rss_bytes: 0 });
        expected.backlog_read_broker_cpu_us_per_record = None;
        expected.backlog_read_disk_bytes = None;
        assert_eq!(backlog.figures(&read, 100.0), expected, "a remote broker");
    }
}
