//! Reads what brokers use from `/proc`, from their metrics and from the kernel's TCP statistics.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    ops::RangeInclusive,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use millrace_net::limits::REPORT_INTERVAL;
use millrace_tests::{cluster::eventually, kernel};

/// The names of the threads that start on demand, in the broker's pools or in the kernel.
const ON_DEMAND: [&str; 4] = ["blocking", "long-work", "iou-", "disk"];

/// What a process holds.
pub(super) struct Footprint {
    /// Resident memory without program code.
    data_kib: u64,
    shard_threads: u64,
    /// The other threads that always run.
    other_threads: u64,
    descriptors: u64,
}

impl Footprint {
    pub(super) fn of(pid: u32) -> Self {
        let list = |name| fs::read_dir(format!("/proc/{pid}/{name}")).expect("it runs").flatten();
        let names = list("task").filter_map(|it| fs::read_to_string(it.path().join("comm")).ok());
        let names: Vec<_> =
            names.filter(|name| !ON_DEMAND.iter().any(|it| name.starts_with(it))).collect();
        // The control threads of a cluster member are named `shard-0` too.
        let shards: BTreeSet<_> = names.iter().filter(|name| name.starts_with("shard-")).collect();
        // An idle broker's only pipes are inherited from the librdkafka clients of other tests.
        let targets = list("fd").filter_map(|it| fs::read_link(it.path()).ok());
        let descriptors = targets.filter(|it| !it.to_string_lossy().starts_with("pipe:"));
        Self {
            data_kib: kernel::anonymous_bytes(pid).expect("it runs") >> 10,
            shard_threads: shards.len() as u64,
            other_threads: (names.len() - shards.len()) as u64,
            descriptors: descriptors.count() as u64,
        }
    }

    /// Checks that a node without topics, but with `peers` other nodes, is linear in its shards.
    pub(super) fn assert_linear(&self, shards: u64, peers: u64) {
        let fixed_mib = if peers == 0 { 8 } else { 48 };
        assert_eq!(self.shard_threads, shards, "{self}");
        assert!(self.other_threads <= 10, "{self}");
        assert!(self.data_kib <= (fixed_mib + 2 * shards) << 10, "{self}");
        // A shard has its ring, its eventfd, a handle for flushes and the journal's two files.
        assert!(self.descriptors <= 32 + 5 * shards + 2 * peers, "{self}");
    }
}

impl fmt::Display for Footprint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { data_kib, shard_threads, other_threads, descriptors } = self;
        let mib = *data_kib as f64 / 1024.0;
        write!(out, "{mib:.1} MiB, {shard_threads} + {other_threads} threads, ")?;
        write!(out, "{descriptors} descriptors")
    }
}

/// Counts the messages between the shards of some nodes.
pub(super) struct Messages {
    /// The addresses of the nodes' metrics listeners.
    listeners: Vec<String>,
    /// The messages that are accounted for.
    counted: u64,
}

impl Messages {
    /// Starts to count once the shards have stopped sending.
    pub(super) fn when_quiet(listeners: Vec<String>) -> Self {
        let mut messages = Self { listeners, counted: 0 };
        messages.counted = messages.final_total();
        messages
    }

    /// Checks that exactly `count` more messages are sent.
    pub(super) fn assert_sent(&mut self, count: u64, what: &str) {
        self.assert_sent_within(count..=count, what);
    }

    /// Checks that the number of further messages is in `range`, and returns it.
    pub(super) fn assert_sent_within(&mut self, range: RangeInclusive<u64>, what: &str) -> u64 {
        eventually(&format!("{what} has sent {range:?} messages"), || {
            thread::sleep(REPORT_INTERVAL / 2);
            (self.total() >= self.counted + range.start()).then_some(())
        });
        let sent = self.final_total() - self.counted;
        assert!(range.contains(&sent), "{what} has sent {sent} messages instead of {range:?}");
        self.counted += sent;
        sent
    }

    /// The total, once every shard has had the time to report it twice.
    fn final_total(&self) -> u64 {
        eventually("the shards are quiet", || {
            let before = self.total();
            thread::sleep(REPORT_INTERVAL * 2);
            Some(self.total()).filter(|total| *total == before)
        })
    }

    fn total(&self) -> u64 {
        self.listeners.iter().flat_map(|it| by_shard(it, "millrace_shard_messages_total")).sum()
    }
}

/// The value of a metric for each shard.
pub(super) fn by_shard(listener: &str, name: &str) -> Vec<u64> {
    let page = minreq::get(format!("http://{listener}/metrics")).send().expect("metrics");
    let (lines, start) = (page.as_str().expect("text").lines(), format!("{name}{{"));
    let series = lines.filter(|line| line.starts_with(&start));
    series.map(|it| it.rsplit_once(' ').expect(it).1.parse().expect(it)).collect()
}

/// The TCP connections to some peer ports at one moment.
pub(super) struct Links {
    /// The segments with data in both directions, by the addresses of the two ends.
    segments: BTreeMap<String, u64>,
    taken_at: Instant,
}

impl Links {
    pub(super) fn to(ports: &[u16]) -> Self {
        let filter: Vec<_> = ports.iter().map(|port| format!("dst 127.0.0.1:{port}")).collect();
        let mut command = Command::new("ss");
        command.args(["-tinHO", "state", "established", &filter.join(" or ")]);
        let output = command.output().expect("ss of iproute2 is installed");
        assert!(output.status.success(), "{output:?}");
        let link = |line: &str| {
            let words: Vec<_> = line.split_whitespace().collect();
            let counts = words.iter().filter_map(|it| it.strip_prefix("data_segs_"));
            let counts = counts.map(|it| it.split_once(':').expect(it).1.parse::<u64>().expect(it));
            (words[2..4].join(" "), counts.sum())
        };
        let segments = String::from_utf8_lossy(&output.stdout).lines().map(link).collect();
        Self { segments, taken_at: Instant::now() }
    }

    pub(super) fn count(&self) -> u64 {
        self.segments.len() as u64
    }

    /// Leaves out the connections that `others` has too.
    pub(super) fn without(mut self, others: &Self) -> Self {
        self.segments.retain(|ends, _| !others.segments.contains_key(ends));
        self
    }

    /// The segments and the time since `earlier`, which must have the same connections.
    pub(super) fn since(&self, earlier: &Self) -> (u64, Duration) {
        assert!(self.segments.keys().eq(earlier.segments.keys()), "no link was opened or closed");
        let total = |links: &Self| links.segments.values().sum::<u64>();
        (total(self) - total(earlier), self.taken_at - earlier.taken_at)
    }
}
