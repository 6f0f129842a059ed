//! Metrics of the process, the cluster, the replicas, the shards and the disks.

use std::{collections::BTreeSet, path::Path, time::Instant};

use millrace_engine::{
    limits::FLUSH_BUDGET,
    meta::PROTOCOL_LEVEL_MAX,
    metrics::{DISK_METRICS, DeviceState, DiskMetrics, Distribution, WRITE_METRICS},
    notice,
    shard::{Activity, CacheStatistics},
    types::{LimitUse, MirrorState},
};

use super::writer::{Labels, Number, Page, label};
use crate::{
    audit,
    limits::BULK_TOPICS_NAMED_MAX,
    monitor::{
        collector::{Collector, ShardState},
        process,
        view::{Census, View},
    },
    wire::SERVED_APIS,
};

pub(super) fn process(page: &mut Page, view: &View<'_>) {
    let version = label("version", env!("CARGO_PKG_VERSION"));
    page.each("millrace_build_info", "The version of this node.", [(version, true)]);
    let identity = view.image.map(|image| {
        ([label("cluster_id", image.cluster_id()), label("node", image.node_id().0)].concat(), true)
    });
    page.each("millrace_node_info", "The cluster ID and node.id of this node.", identity);
    page.one("millrace_ready", "1 if /readyz succeeds.", view.why_not_ready.is_none());
    let help = "Log lines that standard error did not accept.";
    page.one("millrace_logging_dropped_lines_total", help, notice::dropped_lines());
    let cpu_seconds = process::cpu_seconds(Path::new("/proc/self"));
    page.one("process_cpu_seconds_total", "User and system CPU time.", cpu_seconds);
    page.one("process_resident_memory_bytes", "Resident memory.", process::resident_bytes());
    page.one("process_open_fds", "Open file descriptors.", process::open_descriptors());
    page.one("process_max_fds", "The limit on file descriptors.", process::descriptor_limit());
    let started = view.started_ms / 1_000;
    page.one("process_start_time_seconds", "When the node started, in Unix time.", started);
}

pub(super) fn security(page: &mut Page, view: &View<'_>) {
    let help = "Connections that failed TLS or a login.";
    page.one("millrace_authentication_failures_total", help, audit::failed_logins());
    let help = "Operations that the authorizer denied.";
    page.one("millrace_authorization_denials_total", help, audit::denials());
    let log = view.security.audit();
    let (records, delay) = log.backlog();
    page.one("millrace_audit_enabled", "1 while auditing is on.", log.is_on());
    page.one("millrace_audit_queued_events", "Audit events that wait for their topic.", records);
    let help = "How long the oldest of them has waited.";
    page.one("millrace_audit_delay_seconds", help, delay.as_secs_f64());
    let dropped =
        [("changes", audit::CHANGES), ("access", audit::ACCESS), ("clients", audit::CLIENTS)]
            .map(|(name, partition)| (label("queue", name), log.queue(partition).dropped()));
    let help = "Audit events for which there was no space.";
    page.each("millrace_audit_dropped_events_total", help, dropped);
    let expiries = view.security.expiries().into_iter().map(|(listener, store, expiry_s)| {
        ([label("listener", listener), label("store", store)].concat(), expiry_s)
    });
    let help = "When the first certificate of a store expires, in Unix time.";
    page.each("millrace_certificate_expiry_timestamp_seconds", help, expiries);
}

pub(super) fn cluster(page: &mut Page, view: &View<'_>, census: &Census) {
    let help = "1 if this node is the active controller.";
    page.one("millrace_controller_active", help, view.is_controller());
    let help = "The active controller as this node sees it, or -1.";
    page.one("millrace_controller_id", help, view.controller().map_or(-1, |it| i64::from(it.0)));
    let term = view.quorum.as_ref().map_or(0, |quorum| quorum.term);
    page.one("millrace_controller_epoch", "The term of the metadata quorum.", term);
    let version = view.image.map(|image| image.version());
    page.one("millrace_metadata_version", "Metadata records that this node has applied.", version);
    let level = view.image.map(|image| u64::from(image.protocol_level()));
    page.one("millrace_protocol_level", "The protocol level that the cluster uses.", level);
    let help = "The highest protocol level that this node supports.";
    page.one("millrace_protocol_level_supported", help, u64::from(PROTOCOL_LEVEL_MAX));
    let (online, fenced) = view.brokers();
    // A node without metadata knows of no fault, and must not report that there is none.
    let known = |count| view.image.map(|_| count);
    let brokers = [("online", online), ("fenced", fenced)];
    let brokers = brokers.map(|(state, count)| (label("state", state), known(count as u64)));
    page.each("millrace_cluster_brokers", "Registered brokers.", brokers);
    let topics = view.image.map(|image| image.topic_count());
    page.one("millrace_cluster_topics", "Topics in the cluster.", topics);
    page.one(
        "millrace_cluster_partitions",
        "Partitions in the cluster.",
        known(census.cluster.all),
    );
    let help = "Partitions in the cluster that have no leader.";
    page.one("millrace_cluster_offline_partitions", help, known(census.cluster.offline));
    let members = view.quorum.iter().flat_map(|quorum| &quorum.members);
    let silent = members.filter(|it| it.is_voter && Some(it.node) != view.node());
    let help = "Voters that this node has not heard from a moment ago.";
    let silent = silent.filter(|it| !it.is_reachable()).count();
    page.one("millrace_cluster_unreachable_voters", help, silent);
}

pub(super) fn replicas(page: &mut Page, view: &View<'_>, census: &Census) {
    let (led, changes) = (&census.led, &view.changes);
    page.one("millrace_replicas", "Replicas on this node.", census.replicas);
    let help = "Replicas on this node that are not open or refuse appends.";
    page.one("millrace_failed_replicas", help, view.failed_replicas());
    let help = "Replicas on this node that are known to have corrupt or missing records.";
    let damaged = view.collector.logs().filter(|log| log.is_damaged).count();
    page.one("millrace_corrupt_replicas", help, damaged);
    let help = "Followers on this node that refuse to drop committed records.";
    page.one(
        "millrace_diverged_replicas",
        help,
        view.collector.sum(|it| it.load.diverged_replicas),
    );
    page.one("millrace_leader_partitions", "Partitions that this node leads.", led.all);
    let help = "Led partitions with a replica outside the ISR.";
    page.one("millrace_under_replicated_partitions", help, led.under_replicated);
    let help = "Led partitions whose ISR is below min.insync.replicas.";
    page.one("millrace_under_min_isr_partitions", help, led.under_min_isr);
    let help = "Led partitions that are being reassigned.";
    page.one("millrace_reassigning_partitions", help, led.reassigning);
    let help = "Times that the ISR of a led partition lost replicas.";
    page.one("millrace_isr_shrinks_total", help, changes.isr_shrinks);
    let help = "Times that the ISR of a led partition gained replicas.";
    page.one("millrace_isr_expands_total", help, changes.isr_expands);
    let help = "Times that this node took over as a partition's leader.";
    page.one("millrace_leader_elections_total", help, changes.elections);
    let help = "Those of these elections that may have lost records.";
    page.one("millrace_unclean_leader_elections_total", help, changes.unclean_elections);
}

fn by_shard<N: Number>(
    collector: &Collector,
    number: impl Fn(&ShardState) -> N,
) -> impl Iterator<Item = (Labels, N)> {
    collector.shards().iter().map(move |it| (label("shard", it.feed.shard), number(it)))
}

pub(super) fn shards(page: &mut Page, collector: &Collector) {
    let series = by_shard(collector, ShardState::cpu_seconds);
    page.each("millrace_shard_cpu_seconds_total", "CPU time of the shard's thread.", series);
    let series = by_shard(collector, |shard| {
        let durations = SERVED_APIS.iter().map(|api| shard.feed.counters.durations(api.key));
        Distribution::of(durations).count()
    });
    page.each("millrace_shard_requests_total", "Requests on the shard's connections.", series);
    let series = by_shard(collector, |shard| shard.load.hops);
    page.each("millrace_shard_messages_total", "Messages sent to other shards.", series);
    let series = by_shard(collector, |shard| shard.load.fetches.visits);
    let help = "Times that a fetch has looked at a partition of the shard.";
    page.each("millrace_shard_partition_visits_total", help, series);
    let series = by_shard(collector, |shard| shard.load.fetches.watchers);
    let help = "Consumer connections that watch partitions of the shard.";
    page.each("millrace_shard_watching_consumers", help, series);
    let series = by_shard(collector, |shard| shard.feed.counters.all_connections());
    page.each("millrace_shard_connections", "Client connections of the shard.", series);
    let series = by_shard(collector, |shard| shard.feed.counters.all_moved_in());
    let help = "Client connections that other shards have handed to the shard.";
    page.each("millrace_shard_connections_moved_total", help, series);
    let series = by_shard(collector, |shard| shard.logs.len());
    page.each("millrace_shard_replicas", "Open logs of the shard.", series);
    let series = by_shard(collector, |shard| shard.load.buffer_bytes);
    page.each("millrace_shard_buffer_used_bytes", "Buffer memory in use.", series);
    let series = by_shard(collector, |shard| shard.load.buffer_budget_bytes);
    page.each("millrace_shard_buffer_limit_bytes", "Buffer memory that it may use.", series);
    let series = by_shard(collector, |shard| shard.load.admission_window_bytes);
    let help = "Bytes of Produce requests that the shard's connections may have in flight.";
    page.each("millrace_shard_admission_window_bytes", help, series);
    let series = by_shard(collector, |shard| shard.silence(Instant::now()).as_secs_f64());
    let help = "Time since the shard last reported, which it does every second.";
    page.each("millrace_shard_report_age_seconds", help, series);
    let series = by_shard(collector, |shard| shard.feed.turns.longest_seconds());
    let help = "Most CPU time that the shard has spent without polling for I/O.";
    page.each("millrace_shard_longest_turn_seconds", help, series);
    let turns = Distribution::of(collector.shards().iter().map(|it| it.feed.turns.durations()));
    let help = "CPU time of the turns over 2.5 ms, in which a shard did not poll for I/O.";
    page.histograms("millrace_shard_long_turn_seconds", help, [(Labels::new(), turns)]);
    let backends = collector.shards().iter().map(|it| {
        ([label("shard", it.feed.shard), label("backend", it.feed.io_backend)].concat(), true)
    });
    page.each("millrace_shard_io_backend_info", "The shard's I/O backend.", backends);
}

pub(super) fn limits(page: &mut Page, collector: &Collector) {
    let all = collector.shards().iter().flat_map(|shard| &shard.load.limits);
    let highest = LimitUse::highest(all.cloned());
    let series = highest.iter().map(|it| (label("limit", it.name()), it.ratio()));
    page.each("millrace_limit_used_ratio", "Share of a limit that the fullest shard uses.", series);
}

pub(super) fn cache(page: &mut Page, collector: &Collector) {
    let sum = |number: fn(&CacheStatistics) -> u64| collector.sum(|it| number(&it.load.cache));
    let help = "Memory of the record cache.";
    page.one("millrace_cache_used_bytes", help, sum(|it| it.used_bytes));
    let help = "Memory that the record cache may use now.";
    page.one("millrace_cache_limit_bytes", help, sum(|it| it.share_bytes));
    let help = "Bytes of batches that were read from memory.";
    page.one("millrace_cache_hit_bytes_total", help, sum(|it| it.hit_bytes));
    let help = "Bytes of batches that were read from disk.";
    page.one("millrace_cache_miss_bytes_total", help, sum(|it| it.miss_bytes));
}

pub(super) fn compaction(page: &mut Page, collector: &Collector) {
    let sum = |number: fn(&Activity) -> u64| collector.sum(|shard| number(&shard.load.activity));
    let help = "Compaction passes that made progress.";
    page.one("millrace_compactions_total", help, sum(|it| it.compactions));
    let help = "Compaction passes that failed.";
    page.one("millrace_compaction_failures_total", help, sum(|it| it.failed_compactions));
    let seconds = sum(|it| it.compaction_ns) as f64 / 1e9;
    page.one("millrace_compaction_seconds_total", "Duration of all compaction passes.", seconds);
    let help = "Logs that were due for compaction at the last check.";
    page.one("millrace_compaction_due_logs", help, sum(|it| it.compactions_due));
    let stopped = collector.logs().filter(|log| log.has_stopped_compaction).count();
    let help = "Logs whose compaction is off until a restart.";
    page.one("millrace_compaction_stopped_logs", help, stopped);
}

pub(super) fn transactions(page: &mut Page, collector: &Collector) {
    let each = || collector.shards().iter().map(|shard| shard.load.transactions);
    let ids: usize = each().map(|it| it.ids).sum();
    page.one("millrace_transactional_ids", "Transactional IDs that this node coordinates.", ids);
    let open: usize = each().map(|it| it.open).sum();
    page.one("millrace_open_transactions", "Their transactions that have not completed.", open);
    let seconds = each().map(|it| it.oldest_ms).max().unwrap_or(0) as f64 / 1e3;
    page.one("millrace_oldest_transaction_age_seconds", "Age of the oldest of those.", seconds);
    let replicas = collector.logs().filter(|log| log.open_transactions > 0).count();
    let help = "Replicas on this node that have an open transaction.";
    page.one("millrace_replicas_with_open_transactions", help, replicas);
    let lag = collector.logs().map(|log| log.stable_lag).max().unwrap_or(0);
    let help = "Most records of a replica between its last stable offset and its high watermark.";
    page.one("millrace_last_stable_offset_lag_records", help, lag);
    let held = collector.shards().iter().map(ShardState::longest_hold).max().unwrap_or_default();
    let help = "Longest time for which an open transaction has held a last stable offset.";
    page.one("millrace_last_stable_offset_age_seconds", help, held.as_secs_f64());
}

pub(super) fn mirrors(page: &mut Page, collector: &Collector) {
    let each = || collector.shards().iter().flat_map(|shard| &shard.mirrors);
    let count = |state: MirrorState| each().filter(|it| it.state == state).count();
    let series = MirrorState::ALL.iter().map(|it| (label("state", it.name()), count(*it)));
    page.each("millrace_mirror_partitions", "Led partitions of mirrored or fenced topics.", series);
    let help = "Led partitions that the mirror has stopped copying.";
    page.one("millrace_mirror_stopped_partitions", help, each().filter(|it| it.is_stopped).count());
    let lag = each().map(|it| it.lag_records).fold(0, i64::saturating_add);
    page.one("millrace_mirror_lag_records", "Offsets that led partitions have yet to copy.", lag);
    let seconds = each().map(|it| it.lag_ns).max().unwrap_or(0) as f64 / 1e9;
    let help = "Longest time since a led partition had all records of its source.";
    page.one("millrace_mirror_lag_seconds", help, seconds);
    let seconds = each().map(|it| it.silence_ns).max().unwrap_or(0) as f64 / 1e9;
    let help = "Longest time since the mirror reported on a led partition.";
    page.one("millrace_mirror_report_age_seconds", help, seconds);
}

fn disk_schedulers(page: &mut Page, collector: &Collector) {
    let mut sums = std::collections::BTreeMap::<_, (u64, f64)>::new();
    for disk in collector.shards().iter().flat_map(|shard| shard.feed.disks.iter()) {
        for (class, (requests, waited)) in disk.scheduler_waits() {
            let labels = [label("log_dir", disk.directory()), label("class", class)].concat();
            let sum = sums.entry(labels).or_default();
            *sum = (sum.0 + requests, sum.1 + waited.as_secs_f64());
        }
    }
    let series = sums.iter().map(|(labels, sum)| (labels.clone(), sum.0));
    let help = "Requests that the disk's scheduler has started.";
    page.each("millrace_disk_scheduled_requests_total", help, series);
    let series = sums.iter().map(|(labels, sum)| (labels.clone(), sum.1));
    let help = "Time that these requests have waited for the scheduler.";
    page.each("millrace_disk_scheduler_wait_seconds_total", help, series);
}

fn journal_bypasses(page: &mut Page, collector: &Collector) {
    let mut sums = std::collections::BTreeMap::<_, u64>::new();
    for disk in collector.shards().iter().flat_map(|shard| shard.feed.disks.iter()) {
        for (reason, bytes) in disk.bypassed_bytes() {
            let labels = [label("log_dir", disk.directory()), label("reason", reason)].concat();
            *sums.entry(labels).or_default() += bytes;
        }
    }
    let help = "Appended bytes that went straight to their segments.";
    page.each("millrace_disk_unjournaled_bytes_total", help, sums);
}

fn devices(page: &mut Page, directories: &[DiskMetrics]) {
    let mut each = |name, help, value: fn(&DeviceState) -> Option<f64>| {
        let series = directories.iter();
        page.each(
            name,
            help,
            series.map(|it| (label("log_dir", it.directory()), value(&it.device()))),
        );
    };
    let help = "Write bandwidth of the device, once it is learned or stated.";
    each("millrace_disk_bandwidth_bytes_per_second", help, |it| it.bandwidth);
    let help = "Most requests per second of the device, once that is learned or stated.";
    each("millrace_disk_max_requests_per_second", help, |it| it.requests);
    let help = "Share of the device that writes have used in the last second.";
    each("millrace_disk_used_ratio", help, DeviceState::used_ratio);
    let help = "Bytes written for each byte that was appended in the last second.";
    each("millrace_disk_write_amplification_ratio", help, DeviceState::amplification);
}

fn bulk_topics(page: &mut Page, collector: &Collector) {
    let shards = collector.shards().iter();
    let topics: BTreeSet<_> = shards.flat_map(|shard| &shard.load.bulk_topics).collect();
    let help = "Topics that wait for their turn at a disk, so that light topics go first.";
    page.one("millrace_bulk_topics", help, topics.len());
    let named = topics.iter().take(BULK_TOPICS_NAMED_MAX).map(|it| (label("topic", it), true));
    page.each("millrace_bulk_topic_info", "The first 100 of those topics, by name.", named);
}

pub(super) fn disks(page: &mut Page, collector: &Collector) {
    let of_directory = |disk: &DiskMetrics| label("log_dir", disk.directory());
    let help = "Duration above which an fsync counts as slow.";
    page.one("millrace_disk_flush_budget_seconds", help, FLUSH_BUDGET.as_secs_f64());
    for metric in DISK_METRICS.iter().chain(WRITE_METRICS) {
        let series = collector.shards().iter().flat_map(|shard| {
            shard.feed.disks.iter().map(|disk| {
                (
                    [of_directory(disk), label("shard", shard.feed.shard)].concat(),
                    disk.value(metric),
                )
            })
        });
        page.each(metric.name, metric.help, series);
    }
    // All shards have the same directories in the same order.
    let directories = collector.shards().first().map_or(&[][..], |shard| &shard.feed.disks);
    let series = directories.iter().map(|disk| (of_directory(disk), disk.has_failed()));
    let help = "1 if an fsync has failed and writes are refused until a restart.";
    page.each("millrace_disk_failed", help, series);
    let series = directories.iter().map(|disk| (of_directory(disk), disk.is_slow()));
    let help = "1 while commits take many times as long as those of other nodes.";
    page.each("millrace_disk_slow", help, series);
    let series = directories.iter().map(|disk| (of_directory(disk), disk.window_bytes()));
    let help = "Bytes that the scheduler lets the disk have in flight, apart from commits.";
    page.each("millrace_disk_window_bytes", help, series);
    journal_bypasses(page, collector);
    disk_schedulers(page, collector);
    devices(page, directories);
    bulk_topics(page, collector);
    let series = directories.iter().enumerate().map(|(at, disk)| {
        let of_shards = collector.shards().iter().map(|it| it.feed.disks[at].flush_durations());
        (of_directory(disk), Distribution::of(of_shards))
    });
    let help = "Durations of the fsyncs of appended records.";
    page.histograms("millrace_disk_flush_duration_seconds", help, series);
    let spaces = || directories.iter().map(of_directory).zip(collector.spaces());
    let series = spaces().map(|(labels, space)| (labels, space.map(|it| it.total_bytes)));
    page.each("millrace_disk_size_bytes", "Size of the file system.", series);
    let series = spaces().map(|(labels, space)| (labels, space.map(|it| it.usable_bytes)));
    page.each("millrace_disk_free_bytes", "Space that the broker can still use.", series);
    let usages = || directories.iter().map(of_directory).zip(collector.set_aside());
    let series = usages().map(|(labels, usage)| (labels, usage.map(|it| it.bytes)));
    page.each("millrace_set_aside_bytes", "Size of the set-aside records.", series);
    let series = usages().map(|(labels, usage)| (labels, usage.map(|it| it.max_bytes)));
    page.each("millrace_set_aside_max_bytes", "The budget for set-aside records.", series);
}
