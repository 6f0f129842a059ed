//! Results made up by chance, so that a page can be looked at before anything was measured. Their
//! names say so: no broker ever had these figures.

use std::collections::BTreeMap;

use millrace_bench::result::{
    CurvePoint, Delivery, HeatMap, Latency, Manifest, Repetition, RunResult, Second, Stages,
    TargetResult, VERSION,
};
use millrace_engine::io::fake::Random;

const RATE: u32 = 2_000;
const WARM_UP_S: u32 = 10;
const SECONDS: u32 = 70;
/// Rows of a decade in the heat map.
const ROWS: i32 = 12;

/// How a made-up broker behaves.
pub(crate) struct Habits {
    pub name: &'static str,
    /// Typical latency.
    pub median_us: f64,
    /// Seconds between pauses, and how long each is.
    pub pause: (u32, f64),
    /// CPU for each record.
    pub cpu_us: f64,
    /// Whether it runs where its CPU and memory can be seen.
    pub is_local: bool,
}

pub(crate) const STEADY: Habits = Habits {
    name: "steady",
    median_us: 380.0,
    pause: (47, 160_000.0),
    cpu_us: 6.0,
    is_local: true,
};
pub(crate) const SPIKY: Habits =
    Habits { name: "spiky", median_us: 950.0, pause: (9, 45_000.0), cpu_us: 31.0, is_local: true };
pub(crate) const REMOTE: Habits = Habits {
    name: "broker-7.storage.example:9092",
    median_us: 700.0,
    pause: (23, 90_000.0),
    cpu_us: 0.0,
    is_local: false,
};

/// A run of such brokers.
pub(crate) fn run(seed: u64, habits: &[Habits]) -> RunResult {
    let mut random = Random::new(seed);
    let targets = habits.iter().map(|it| target(it, &mut random)).collect();
    let facts = [("kernel", "none: sample data"), ("cpu", "none: sample data"), ("memory", "0 B")];
    RunResult {
        version: VERSION,
        valid: true,
        invalid_reason: None,
        scenario: "sample-data".to_owned(),
        manifest: Manifest {
            started_at: "2026-01-01T00:00:00Z".to_owned(),
            command: ["millrace", "bench", "run", "sample data"].map(str::to_owned).to_vec(),
            load: format!(
                "Made up by chance, measured nowhere: {RATE} records/s of 1 KiB for 60 s after \
                 {WARM_UP_S} s of warm-up, acks=all, linger.ms=0"
            ),
            seed,
            scenario_toml: format!("rate = {RATE}\nacks = \"all\"\nlinger_ms = 0\n"),
            host: facts.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..Manifest::default()
        },
        targets,
        ..RunResult::default()
    }
}

/// The same run after its schedule was not held.
pub(crate) fn invalid(mut run: RunResult) -> RunResult {
    let reason =
        "the requested rate was not sustained: 4.2 % of records were sent more than 10 ms late";
    run.valid = false;
    run.invalid_reason = Some(reason.to_owned());
    let last = run.targets.last_mut().expect("a run has a target");
    last.valid = false;
    last.invalid_reason = Some(reason.to_owned());
    run
}

fn target(habits: &Habits, random: &mut Random) -> TargetResult {
    let seconds: Vec<Vec<f64>> = (0..SECONDS).map(|at| second(habits, at, random)).collect();
    let counted: Vec<f64> = seconds[WARM_UP_S as usize..].concat();
    let scaled = |factor: f64| latency(counted.iter().map(|us| us * factor).collect());
    let records = counted.len() as u64;
    let repetitions: Vec<Repetition> = (0..5).map(|_| repetition(habits, random)).collect();
    TargetResult {
        name: habits.name.to_owned(),
        valid: true,
        invalid_reason: None,
        durability: "flushed to disk before it is acknowledged".to_owned(),
        broker: BTreeMap::from([("flush.messages".to_owned(), "1".to_owned())]),
        client: BTreeMap::from([("acks".to_owned(), "all".to_owned())]),
        topic: [("flush.messages", "1"), ("replication.factor", "1")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        throughput_records_per_s: f64::from(RATE) - 0.4,
        throughput_bytes_per_s: f64::from(RATE) * 1024.0,
        ack_latency_us: scaled(1.0),
        end_to_end_latency_us: habits.is_local.then(|| scaled(1.4)),
        service_latency_us: latency(
            counted.iter().map(|us| us.min(habits.median_us * 8.0)).collect(),
        ),
        stages: stages(&scaled),
        delivery: Delivery { sent: records, acknowledged: records, ..Delivery::default() },
        broker_cpu_us_per_record: habits.is_local.then_some(habits.cpu_us),
        client_cpu_us_per_record: Some(2.1),
        broker_resident_bytes: habits.is_local.then_some(52_000_000),
        records_per_batch: Some(1.3),
        note: "The flush dominated.".to_owned(),
        seconds: seconds.iter().zip(0..).map(|it| of_second(habits, it, random)).collect(),
        ack_heat_map: heat_map(&seconds),
        repetition_ack_p99_us: repetitions.iter().filter_map(|it| it.ack_p99_us).collect(),
        repetitions,
        ..TargetResult::default()
    }
}

/// Latencies of the records due in one second; a pause holds up all that come while it lasts.
fn second(habits: &Habits, at: u32, random: &mut Random) -> Vec<f64> {
    let (every, length_us) = habits.pause;
    let cold = if at < 4 { 4.0 - f64::from(at) } else { 1.0 };
    let latency = |record: u32| {
        let due_us = f64::from(record) * 1e6 / f64::from(RATE) - 300_000.0;
        let is_held = at % every == every - 1 && (0.0..length_us).contains(&due_us);
        let held_us = if is_held { length_us - due_us } else { 0.0 };
        let tail = if random.below(150) == 0 { 4.0 } else { 1.0 };
        let spread: f64 = (0..6).map(|_| random.below(1000) as f64 / 1000.0 - 0.5).sum();
        held_us + habits.median_us * cold * tail * (spread * 0.45).exp()
    };
    (0..RATE).map(latency).collect()
}

fn latency(mut values: Vec<f64>) -> Latency {
    values.sort_by(f64::total_cmp);
    let count = values.len();
    let ranks: Vec<f64> = (1..=count).map(|rank| rank as f64).collect();
    let at = |quantile: f64| {
        let place = ranks.partition_point(|rank| *rank < quantile * count as f64 - 1e-6);
        values[place.min(count - 1)]
    };
    let told = |quantile: f64| ((1.0 - quantile) * count as f64 >= 9.999).then(|| at(quantile));
    let halves = (0..60).map(|step| 1.0 - 0.5_f64.powf(f64::from(step) / 3.0));
    let quantiles = halves.take_while(|it| (1.0 - it) * count as f64 >= 1.0).chain([1.0]);
    Latency {
        count: count as u64,
        mean: Some(values.iter().sum::<f64>() / count as f64),
        p50: told(0.5),
        p90: told(0.9),
        p99: told(0.99),
        p99_9: told(0.999),
        p99_99: told(0.9999),
        max: values.last().copied(),
        curve: quantiles.map(|quantile| CurvePoint { quantile, us: at(quantile) }).collect(),
    }
}

fn stages(scaled: &impl Fn(f64) -> Latency) -> Stages {
    Stages {
        accepted_us: Some(scaled(0.02)),
        sealed_us: Some(scaled(0.11)),
        sent_us: Some(scaled(0.05)),
        acknowledged_us: Some(scaled(0.82)),
        delivered_us: Some(scaled(0.4)),
    }
}

fn repetition(habits: &Habits, random: &mut Random) -> Repetition {
    let factor = 0.9 + random.below(250) as f64 / 1000.0;
    Repetition {
        throughput_records_per_s: f64::from(RATE),
        ack_p50_us: Some(habits.median_us * factor),
        ack_p99_us: Some(habits.median_us * 2.4 * factor),
        ack_p99_9_us: Some(habits.median_us * 40.0 * factor),
        end_to_end_p99_us: habits.is_local.then_some(habits.median_us * 3.4 * factor),
        broker_cpu_us_per_record: habits.is_local.then_some(habits.cpu_us * factor),
        ..Repetition::default()
    }
}

fn of_second(habits: &Habits, (values, at): (&Vec<f64>, u32), random: &mut Random) -> Second {
    let mut sorted = values.clone();
    sorted.sort_by(f64::total_cmp);
    let cores = f64::from(RATE) * habits.cpu_us / 1e6 * (0.9 + random.below(200) as f64 / 1000.0);
    let flushes = 900 + random.below(200) as u64;
    Second {
        at_s: at,
        warm_up: at < WARM_UP_S,
        due_records: u64::from(RATE),
        acknowledged_records: u64::from(RATE) - random.below(30) as u64,
        ack_p50_us: Some(sorted[sorted.len() / 2]),
        ack_p99_us: Some(sorted[sorted.len() * 99 / 100]),
        ack_max_us: sorted.last().copied(),
        broker_cpu_cores: habits.is_local.then_some(cores),
        broker_resident_bytes: habits.is_local.then(|| 48_000_000 + u64::from(at) * 60_000),
        broker_context_switches: habits.is_local.then_some(flushes * 3),
        client_cpu_cores: Some(0.2 + random.below(20) as f64 / 1000.0),
        disk_written_bytes: Some(flushes * 5_000),
        disk_flushes: Some(flushes),
        steal_cores: Some(if random.below(9) == 0 { 0.12 } else { 0.01 }),
        ..Second::default()
    }
}

fn heat_map(seconds: &[Vec<f64>]) -> HeatMap {
    let bound = |row: i32| 10_f64.powf(f64::from(row) / f64::from(ROWS));
    let rows_us: Vec<f64> = std::iter::once(0.0).chain((ROWS..7 * ROWS).map(bound)).collect();
    let column = |values: &Vec<f64>| {
        let mut column = vec![0; rows_us.len()];
        for us in values {
            column[rows_us.partition_point(|bound| bound <= us) - 1] += 1;
        }
        column
    };
    let columns = seconds.iter().map(column).collect();
    HeatMap { rows_us, columns }
}
