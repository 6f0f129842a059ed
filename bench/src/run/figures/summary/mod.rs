//! From what was seen of a target to the figures that are published.

use std::{collections::BTreeMap, time::Duration};

use super::{
    application, capacity, events, faults,
    note::{JITTER, note},
    verdict::{self, DeliveryCheck},
};
use crate::{
    accounting::Spent,
    compare::estimates,
    latency::{Distribution, microseconds},
    recording::{Requests, Times},
    result::{
        Delivery, HeatMap, HostFigures, Latency, LimitCheck, PartitionFigures, Repetition, Second,
        Stages, TargetResult,
    },
    run::{
        clients::{
            consumers::{PartitionTotals, add_to_partition},
            driver::producer_settings,
        },
        host_watch,
        measurement::{Measurement, end_to_end, value_bytes},
        observe::{read_back::BatchSample, stalls::Stalls},
    },
    scenario::{Driver, Latencies, Limit, Mode, Scenario},
};

/// Bytes of a record's key, where it has one.
const KEY_BYTES: f64 = 8.0;

/// Shortest time over which a use of CPU says anything: the kernel counts idle time in ticks.
const SPENT_MIN: Duration = Duration::from_millis(500);

/// The figures of the target `name`, from its loads in the order in which they ran.
pub(crate) fn target(name: &str, scenario: &Scenario, loads: &[Measurement]) -> TargetResult {
    let fates: Vec<DeliveryCheck> = loads.iter().map(verdict::fate).collect();
    let invalid_reason = reason(scenario, loads, &fates);
    let times = loads.iter().fold(Times::default(), |mut all, load| {
        all.add(&load.acks.times);
        all
    });
    let records = times.ack.count();
    let throughput = throughput(loads, scenario);
    let record_bytes =
        value_bytes(loads, scenario) + if scenario.keys > 0 { KEY_BYTES } else { 0.0 };
    let batches: f64 = loads.iter().map(|load| load.acks.batches).sum();
    let sees_batches = scenario.driver == Driver::Native;
    let records_per_batch = (sees_batches && batches > 0.0).then(|| records as f64 / batches);
    let mut stages = Stages { delivered_us: delivered(loads), ..times.stages() };
    if !sees_batches {
        (stages.sealed_us, stages.sent_us) = (None, None);
    }
    let resident = loads.iter().flat_map(|load| &load.samples).filter_map(|sample| sample.broker);
    let mut result = TargetResult {
        name: name.to_owned(),
        valid: invalid_reason.is_none(),
        invalid_reason,
        durability: loads.first().map_or_else(String::new, |load| durability(scenario, load)),
        broker: loads.first().map(|load| load.broker.clone()).unwrap_or_default(),
        throughput_records_per_s: throughput,
        throughput_bytes_per_s: throughput * record_bytes,
        ack_latency_us: times.ack.published(),
        end_to_end_latency_us: end_to_end(loads).map(|latency| latency.published()),
        service_latency_us: times.service.published(),
        stages,
        delivery: fates.iter().fold(Delivery::default(), |all, fate| sum(all, fate.delivery)),
        broker_cpu_us_per_record: cpu_us(loads, scenario, |spent| spent.broker_cpu),
        client_cpu_us_per_record: cpu_us(loads, scenario, |spent| spent.client_cpu),
        broker_resident_bytes: resident.map(|usage| usage.rss_bytes).max(),
        records_per_batch: records_per_batch.or(requests(loads).records_per_batch()),
        commits_per_s: commits_per_s(loads, scenario),
        commit_latency_us: commits(loads).map(|latency| latency.published()),
        seconds: over_time(loads, scenario),
        ack_heat_map: heat_map(loads),
        repetition_ack_p99_us: loads
            .iter()
            .filter_map(|load| load.acks.times.ack.beyond_us(100))
            .collect(),
        repetitions: loads.iter().map(|load| repetition(scenario, load)).collect(),
        client: loads.first().map(|load| client(scenario, load)).unwrap_or_default(),
        faults: (1..).zip(loads).flat_map(|(at, it)| faults::results(it, scenario, at)).collect(),
        ..observed(loads, scenario)
    };
    result.guarantee = Some(result.guarantee());
    application::add_figures(&mut result, scenario, loads);
    let note = loads.first().map(|load| note(&result, load, scenario)).unwrap_or_default();
    let limits = limits(scenario, &result, &times.ack, loads);
    TargetResult { note, limits, estimates: estimates(&result, scenario.seed), ..result }
}

/// What was seen of the broker, the partitions and the host beside the records' latencies.
fn observed(loads: &[Measurement], scenario: &Scenario) -> TargetResult {
    let busy = Spent::host_cpu;
    let host = Stalls::figures(loads.iter().map(|load| &load.stalls));
    TargetResult {
        batches_per_request: requests(loads).batches_per_request(),
        throttling: requests(loads).throttling(),
        unread_records: loads.iter().map(|load| verdict::fate(load).unread).sum(),
        capacity: capacity::figures(loads, scenario),
        events: (1..).zip(loads).flat_map(|(at, it)| events::results(it, scenario, at)).collect(),
        topic: loads.first().map(|load| load.topic.facts.clone()).unwrap_or_default(),
        stored_batches: BatchSample::figures(loads.iter().map(|load| &load.batches)),
        host: host.map(|it| HostFigures { cpu_us_per_record: cpu_us(loads, scenario, busy), ..it }),
        hosts: host_watch::figures(loads.iter().map(|load| &load.hosts[..])),
        partitions: partitions(loads),
        committed_offsets: loads
            .iter()
            .filter_map(|load| load.committed)
            .reduce(u64::saturating_add),
        ..TargetResult::default()
    }
}

fn limits(
    scenario: &Scenario,
    result: &TargetResult,
    ack: &Distribution,
    loads: &[Measurement],
) -> Vec<LimitCheck> {
    let latencies = Latencies {
        ack,
        end_to_end: end_to_end(loads),
        commit: commits(loads),
        reply: application::judged_reply_latency(scenario, loads),
    };
    Limit::all(scenario).iter().map(|it| it.judge(result, &latencies)).collect()
}

fn requests(loads: &[Measurement]) -> Requests {
    loads.iter().map(|load| load.handed.requests).fold(Requests::default(), Requests::plus)
}

/// The partitions that delivered records.
fn partitions(loads: &[Measurement]) -> Vec<PartitionFigures> {
    let mut all = Vec::new();
    for read in loads.iter().flat_map(|load| &load.read) {
        read.partitions.iter().enumerate().for_each(|(at, it)| add_to_partition(&mut all, at, *it));
    }
    let figures = |(partition, it): (i32, PartitionTotals)| PartitionFigures {
        partition,
        records: it.records,
        mean_us: microseconds(it.latency) / it.records as f64,
        max_us: microseconds(it.longest),
    };
    (0..).zip(all).filter(|it| it.1.records > 0).map(figures).collect()
}

fn client(scenario: &Scenario, load: &Measurement) -> BTreeMap<String, String> {
    let mut facts = producer_settings(scenario).unwrap_or_default();
    facts.extend(load.handed.settings.clone());
    facts.insert("driver".to_owned(), load.client.clone());
    facts
}

/// The figures of one load alone.
fn repetition(scenario: &Scenario, load: &Measurement) -> Repetition {
    let (ack, alone) = (&load.acks.times.ack, std::slice::from_ref(load));
    let backlog = load.backlog.map(|it| it.figures(&load.read, value_bytes(alone, scenario)));
    Repetition {
        throughput_records_per_s: throughput(alone, scenario),
        ack_p50_us: ack.beyond_us(2),
        ack_p99_us: ack.beyond_us(100),
        ack_p99_9_us: ack.beyond_us(1_000),
        end_to_end_p50_us: end_to_end(alone).and_then(|latency| latency.beyond_us(2)),
        end_to_end_p99_us: end_to_end(alone).and_then(|latency| latency.beyond_us(100)),
        broker_cpu_us_per_record: cpu_us(alone, scenario, |spent| spent.broker_cpu),
        valid: Some(verdict::invalid(load, &verdict::fate(load), scenario).is_none()),
        disk_was_idle: load.disk_was_idle,
        commits_per_s: commits_per_s(alone, scenario),
        commit_p99_us: commits(alone).and_then(|latency| latency.beyond_us(100)),
        client_cpu_us_per_record: cpu_us(alone, scenario, |spent| spent.client_cpu),
        ..backlog.unwrap_or_default()
    }
}

/// Why the figures do not count; of several loads the first that does not.
fn reason(scenario: &Scenario, loads: &[Measurement], fates: &[DeliveryCheck]) -> Option<String> {
    let reasons =
        loads.iter().zip(fates).map(|(load, fate)| verdict::invalid(load, fate, scenario));
    let (number, reason) = (1..).zip(reasons).find_map(|(number, it)| Some((number, it?)))?;
    Some(if loads.len() > 1 { format!("repetition {number}: {reason}") } else { reason })
}

fn durability(scenario: &Scenario, load: &Measurement) -> String {
    match scenario.acks.as_str() {
        "0" => "acks=0: nobody acknowledges, a record counts once it is sent".to_owned(),
        acks => format!("acks={acks}, {}", load.topic.durability()),
    }
}

/// Records acknowledged behind the warm-up. At saturation a full buffer of them was due in it, and
/// to leave those out would make a broker look the slower the slower it is.
fn worked(loads: &[Measurement], scenario: &Scenario) -> u64 {
    let seconds = loads.iter().flat_map(|load| (0..).zip(&load.acks.seconds));
    match scenario.mode {
        Mode::Paced | Mode::Sustainable => {
            loads.iter().map(|load| load.acks.times.ack.count()).sum()
        }
        Mode::Saturate => {
            seconds.filter(|(at, _)| *at >= scenario.warmup_s).map(|(_, it)| it.acknowledged).sum()
        }
    }
}

/// Records per second of the measured time.
fn throughput(loads: &[Measurement], scenario: &Scenario) -> f64 {
    per_second(worked(loads, scenario), loads, scenario)
}

fn commits_per_s(loads: &[Measurement], scenario: &Scenario) -> Option<f64> {
    commits(loads).map(|commits| per_second(commits.count(), loads, scenario))
}

/// How long the commits took, if the loads had transactions.
fn commits(loads: &[Measurement]) -> Option<Distribution> {
    let each = loads.iter().filter_map(|load| load.handed.commits.clone());
    each.reduce(|mut all, one| {
        all.add(&one);
        all
    })
}

/// The time from the warm-up to the `end` of a load. If a backlog was left then, it lasts until the
/// `last` acknowledgement. The ordinary `latency` of the last records is no backlog.
pub(crate) fn measured_time(
    scenario: &Scenario,
    end: Duration,
    last: Duration,
    latency: &Distribution,
) -> Duration {
    let ordinary = Duration::from_millis(scenario.linger_ms) + latency.at(0.0) * 2 + JITTER;
    let kept_up = scenario.mode != Mode::Saturate && last <= end + ordinary;
    (if kept_up { end } else { end.max(last) }).saturating_sub(scenario.warmup())
}

fn per_second(count: u64, loads: &[Measurement], scenario: &Scenario) -> f64 {
    let measured = loads.iter().map(|load| {
        let (last, latency) = load.arrival(scenario);
        measured_time(scenario, load.end(scenario), last, latency)
    });
    let seconds = measured.sum::<Duration>().as_secs_f64();
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

/// From the acknowledgement of records to their delivery, if consumers read along.
fn delivered(loads: &[Measurement]) -> Option<Latency> {
    let mut times = Distribution::new();
    for load in loads {
        for read in &load.read {
            load.acks.moments.distances(&read.moments, &load.handed.first, &mut times);
        }
    }
    (times.count() > 0).then(|| times.published())
}

fn sum(left: Delivery, right: Delivery) -> Delivery {
    Delivery {
        sent: left.sent + right.sent,
        acknowledged: left.acknowledged + right.acknowledged,
        lost: left.lost + right.lost,
        duplicated: left.duplicated + right.duplicated,
        reordered: left.reordered + right.reordered,
        delivered_bytes: left.delivered_bytes + right.delivered_bytes,
        failed: left.failed + right.failed,
    }
}

/// CPU time behind the warm-up for each record; none where one load does not tell.
fn cpu_us(
    loads: &[Measurement],
    scenario: &Scenario,
    of: impl Fn(&Spent) -> Option<Duration>,
) -> Option<f64> {
    let warmup = usize::try_from(scenario.warmup_s).ok()?;
    let spent = loads.iter().map(|load| {
        let (from, to) = (load.samples.get(warmup)?, load.samples.last()?);
        of(&to.since(from))
    });
    let all: Duration = spent.sum::<Option<Duration>>()?;
    let records = worked(loads, scenario);
    (records > 0).then(|| microseconds(all) / records as f64)
}

/// Each second of each load, one load after the other; each begins anew with 0.
fn over_time(loads: &[Measurement], scenario: &Scenario) -> Vec<Second> {
    let mut all = Vec::new();
    for load in loads {
        all.extend((0..).zip(0..length_s(load)).map(|(at_s, second)| Second {
            at_s,
            warm_up: u64::from(at_s) < scenario.warmup_s,
            ..of_second(load, second)
        }));
    }
    all
}

/// Seconds from the start to the last acknowledgement.
fn length_s(load: &Measurement) -> usize {
    load.handed.due.len().max(load.acks.seconds.len())
}

fn of_second(load: &Measurement, second: usize) -> Second {
    let acks = load.acks.seconds.get(second);
    let spent = load.samples.get(second).zip(load.samples.get(second + 1));
    let spent = spent.map(|(from, to)| to.since(from)).filter(|spent| spent.time >= SPENT_MIN);
    let spent = spent.unwrap_or_default();
    let cores = |cpu: Option<Duration>| Some(cpu?.as_secs_f64() / spent.time.as_secs_f64());
    let usage = load.samples.get(second).and_then(|sample| sample.broker);
    Second {
        due_records: load.handed.due.get(second).copied().unwrap_or(0),
        acknowledged_records: acks.map_or(0, |acks| acks.acknowledged),
        ack_p50_us: acks.and_then(|acks| acks.latencies.beyond_us(2)),
        ack_p99_us: acks.and_then(|acks| acks.latencies.beyond_us(100)),
        ack_max_us: acks.and_then(|acks| acks.latencies.max_us()),
        end_to_end_max_us: (load.read.iter())
            .filter_map(|it| it.latency_by_second.get(&(second as u64))?.max_us())
            .reduce(f64::max),
        broker_cpu_cores: cores(spent.broker_cpu),
        broker_resident_bytes: usage.map(|usage| usage.rss_bytes),
        broker_context_switches: spent.broker_switches,
        client_cpu_cores: cores(spent.client_cpu),
        disk_written_bytes: spent.disk_written_bytes,
        disk_flushes: spent.disk_flushes,
        steal_cores: cores(spent.steal),
        host_stall_us: load.stalls.by_second.get(second).copied().map(microseconds),
        network_sent_bytes: spent.network_sent_bytes,
        network_received_bytes: spent.network_received_bytes,
        core_loads: spent.core_loads,
        metrics: load.metrics.get(second).cloned().unwrap_or_default(),
        ..Second::default()
    }
}

/// Ten rows for each power of ten, from the quickest record to the slowest.
fn heat_map(loads: &[Measurement]) -> HeatMap {
    let seconds =
        || loads.iter().flat_map(|load| (0..length_s(load)).map(|at| load.acks.seconds.get(at)));
    let known = || seconds().flatten().filter(|second| second.latencies.count() > 0);
    let quickest = known().filter_map(|second| second.latencies.min_us()).reduce(f64::min);
    let slowest = known().filter_map(|second| second.latencies.max_us()).reduce(f64::max);
    let (Some(quickest), Some(slowest)) = (quickest, slowest) else { return HeatMap::default() };
    let bounds: Vec<f64> = (0..90).map(|tenth| 10_f64.powf(f64::from(tenth) / 10.0)).collect();
    let row = |us: f64| bounds.partition_point(|bound| *bound <= us).max(1);
    let rows_us = bounds[row(quickest) - 1..row(slowest)].to_vec();
    let column = |second: Option<&crate::recording::SecondOfAcks>| {
        second.map_or_else(|| vec![0; rows_us.len()], |second| second.latencies.rows(&rows_us))
    };
    HeatMap { columns: seconds().map(column).collect(), rows_us }
}

#[cfg(test)]
mod tests;
