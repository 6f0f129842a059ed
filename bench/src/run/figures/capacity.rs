//! What limited a load with shaped batches: the client, the brokers' CPU, their disk, or none.

use std::ops::Range;

use crate::{
    accounting::{DiskSpent, Spent},
    result::{Bottleneck, Capacity},
    run::measurement::{Measurement, value_bytes},
    scenario::Scenario,
    spread::Spread,
};

/// The share of the time from which a thread, a core or a disk counts as full.
pub(crate) const FULL: f64 = 0.9;

/// The cores that the brokers must use themselves for a full core to be their doing. The kernel's
/// threads and interrupts do another part of their work.
const OWN_CORES_MIN: f64 = 0.5;

/// The medians over `loads`; `None` without shaped batches.
pub(crate) fn figures(loads: &[Measurement], scenario: &Scenario) -> Option<Capacity> {
    let median = |of: &dyn Fn(&Measurement) -> Option<f64>| {
        Some(Spread::of(loads.iter().filter_map(of)).median).filter(|it| it.is_finite())
    };
    let client_busy_share = median(&|it| scenario.is_shaped().then_some(it.handed.busy_share))?;
    let broker_cpu_cores = median(&|load| {
        spent(load, scenario).and_then(|it| Some(it.broker_cpu?.div_duration_f64(it.time)))
    });
    let broker_core_load = median(&|load| {
        load.broker_core_loads(&spent(load, scenario)?).into_iter().reduce(f64::max)
    });
    let consumed_records_per_s = median(&|load| {
        let records: u64 = load.read.iter().map(|it| it.during_load).sum();
        let time = load.end(scenario).saturating_sub(scenario.warmup());
        (scenario.consumers > 0).then(|| records as f64 / time.as_secs_f64())
    });
    let disk_bytes_per_acknowledged_byte = median(&|load| {
        let bytes = acknowledged_bytes(load, scenario).filter(|it| *it > 0.0)?;
        Some(disk_spent(load, scenario)?.written_bytes as f64 / bytes)
    });
    let disk_busy_share = median(&|load| {
        let busy = disk_spent(load, scenario)?.busy;
        Some(busy.div_duration_f64(spent(load, scenario)?.time).min(1.0))
    });
    let bottleneck = bottleneck(client_busy_share, broker_cpu_cores.zip(broker_core_load));
    Some(Capacity {
        bottleneck,
        client_busy_share,
        broker_cpu_cores,
        broker_core_load,
        consumed_records_per_s,
        disk_bytes_per_acknowledged_byte,
        disk_busy_share,
        disk_is_bottleneck: disk_busy_share
            .map(|share| bottleneck == Bottleneck::Neither && share >= FULL),
    })
}

/// The whole seconds between the warm-up and the end, if there are any.
fn seconds(load: &Measurement, scenario: &Scenario) -> Option<Range<usize>> {
    let start = usize::try_from(scenario.warmup().as_secs()).ok()?;
    let end = usize::try_from(load.end(scenario).as_secs()).ok()?;
    (start < end).then_some(start..end)
}

/// What these seconds took, if the brokers can be seen.
fn spent(load: &Measurement, scenario: &Scenario) -> Option<Spent> {
    let Range { start, end } = seconds(load, scenario)?;
    let spent = load.samples.get(end)?.since(load.samples.get(start)?);
    (spent.broker_cpu.is_some() && !spent.time.is_zero()).then_some(spent)
}

/// What the brokers' disks did in these seconds, if they can be seen.
fn disk_spent(load: &Measurement, scenario: &Scenario) -> Option<DiskSpent> {
    let Range { start, end } = seconds(load, scenario)?;
    load.disk_samples.get(end)?.as_ref()?.since(load.disk_samples.get(start)?.as_ref()?)
}

/// The bytes of the values that were acknowledged in these seconds.
fn acknowledged_bytes(load: &Measurement, scenario: &Scenario) -> Option<f64> {
    let Range { start, end } = seconds(load, scenario)?;
    let records: u64 =
        load.acks.seconds.iter().take(end).skip(start).map(|it| it.acknowledged).sum();
    Some(records as f64 * value_bytes(std::slice::from_ref(load), scenario))
}

/// `broker` has the cores that the brokers used, and the load of their busiest core.
fn bottleneck(client_busy_share: f64, broker: Option<(f64, f64)>) -> Bottleneck {
    match broker {
        _ if client_busy_share >= FULL => Bottleneck::Client,
        Some((cores, load)) if load >= FULL && cores >= OWN_CORES_MIN => Bottleneck::BrokerCpu,
        Some(_) => Bottleneck::Neither,
        None => Bottleneck::NotClient,
    }
}

/// A notice for each way in which `loads` had another shape or length than was asked for.
pub(crate) fn notices(scenario: &Scenario, loads: &[Measurement]) -> Vec<String> {
    let mut notices = Vec::new();
    if loads.iter().any(|it| it.handed.limited_at.is_some()) {
        notices.push("a load reached --write-limit, and was shorter than --duration".to_owned());
    }
    let mut batches = loads.iter().filter_map(|it| it.handed.requests.batches_per_request());
    if scenario.is_shaped() && batches.any(|it| it < f64::from(scenario.request_batches)) {
        notices.push(format!(
            "requests had fewer than {} batches, because a leader has fewer partitions; raise \
             --partitions",
            scenario.request_batches
        ));
    }
    notices
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        accounting::{DiskSample, Sample, process::Usage},
        payload::Stamp,
    };

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Three seconds in which CPU 0 is full and the broker may use only CPU 1.
    fn load(client_busy_share: f64, broker_ms: Option<u64>, idle_ms: u64) -> Measurement {
        let sample = |second: u64| {
            let broker = broker_ms.map(|it| Usage { cpu: ms(it * second), rss_bytes: 0 });
            let mut sample = Sample { at: ms(1_000 * second), broker, ..Sample::default() };
            sample.machine.idle = vec![ms(0), ms(idle_ms * second)];
            sample
        };
        let mut load = Measurement {
            samples: (0..4).map(sample).collect(),
            broker_cpus: [1].into(),
            ..Measurement::default()
        };
        load.handed.busy_share = client_busy_share;
        load
    }

    /// The disk writes 30 kB in each second, and is busy for `busy_ms` of it.
    fn with_disk(load: Measurement, busy_ms: u64) -> Measurement {
        let sample = |second: u64| {
            let counters = DiskSpent { written_bytes: 30_000 * second, busy: ms(busy_ms * second) };
            Some(DiskSample::from_iter([("vda".to_owned(), counters)]))
        };
        Measurement { disk_samples: (0..4).map(sample).collect(), ..load }
    }

    /// The first second is the warm-up.
    fn capacity(load: Measurement) -> Capacity {
        let scenario = Scenario {
            batch_records: 1,
            record_size_bytes: 100,
            warmup_s: 1,
            duration_s: 2,
            ..Scenario::default()
        };
        figures(&[load], &scenario).expect("it is shaped")
    }

    fn judged(client_busy_share: f64, broker_ms: Option<u64>, idle_ms: u64) -> Bottleneck {
        capacity(load(client_busy_share, broker_ms, idle_ms)).bottleneck
    }

    #[test]
    fn the_bottleneck_is_who_had_no_time_left() {
        assert_eq!(judged(0.95, Some(800), 20), Bottleneck::Client);
        assert_eq!(judged(0.3, Some(800), 20), Bottleneck::BrokerCpu);
        assert_eq!(judged(0.3, Some(600), 330), Bottleneck::Neither);
        assert_eq!(judged(0.3, Some(100), 0), Bottleneck::Neither, "another program");
        assert_eq!(judged(0.3, None, 0), Bottleneck::NotClient);
    }

    #[test]
    fn a_busy_disk_is_the_bottleneck_if_the_client_and_the_cores_had_time_left() {
        let name = |load, busy_ms| capacity(with_disk(load, busy_ms)).bottleneck_name();
        assert_eq!(name(load(0.3, Some(600), 330), 950), "disk");
        assert_eq!(name(load(0.3, Some(600), 330), 850), "neither");
        assert_eq!(name(load(0.3, Some(800), 20), 950), "broker CPU");
        assert_eq!(name(load(0.95, Some(600), 330), 950), "client");
        assert_eq!(name(load(0.3, None, 330), 950), "not the client");
    }

    #[test]
    fn written_and_acknowledged_bytes_are_those_of_the_same_seconds() {
        let bytes_per_byte = |acknowledged: [u32; 4], limited_at| {
            let mut load = with_disk(load(0.3, Some(600), 330), 500);
            for (second, records) in (0..).zip(acknowledged) {
                let due = ms(1_000 * second);
                let first = Stamp { producer: 0, sequence: 1_000 * second, due };
                load.acks.take_request(first, records, due, true);
            }
            load.handed.limited_at = limited_at;
            capacity(load).disk_bytes_per_acknowledged_byte
        };
        assert_eq!(bytes_per_byte([999, 100, 300, 999], None), Some(1.5));
        assert_eq!(bytes_per_byte([999, 100, 300, 999], Some(ms(2_500))), Some(3.0));
        assert_eq!(bytes_per_byte([999, 100, 300, 999], Some(ms(1_500))), None);
        assert_eq!(bytes_per_byte([999, 0, 0, 999], None), None);
    }

    #[test]
    fn an_unseen_disk_has_no_figures() {
        let capacity = capacity(load(0.3, Some(600), 330));
        assert_eq!(capacity.disk_bytes_per_acknowledged_byte, None);
        assert_eq!((capacity.disk_busy_share, capacity.disk_is_bottleneck), (None, None));
    }
}
