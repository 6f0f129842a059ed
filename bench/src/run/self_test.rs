//! The bench on the bench: whether its figures are true on this host, and what its drivers cost.
//!
//! All against sinks, by the same client sets and arithmetic as any load.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use millrace_client::{
    allowed_cpus,
    error::{ClientError, Result},
    keep_on,
    sink::{self, SinkOptions},
};

use super::{
    clients::client_set::{ClientSet, Local},
    figures::{summary, verdict},
    job::Job,
    measure::load,
    measurement::Measurement,
    runner::order,
};
use crate::{
    latency::{Distribution, microseconds},
    random::Random,
    recording::truth::{self, Truth},
    result::{Latency, TargetResult},
    scenario::{Driver, Mode, Pacer, Scenario},
    spread::Spread,
    target::Target,
    units,
};

const MS: Duration = Duration::from_millis(1);

/// Most that the native driver may add to the median record, in microseconds.
const OVERHEAD_MAX_US: f64 = 20.0;

/// The native driver is to be this many times as fast as librdkafka.
const LEAD_MIN: f64 = 1.5;

/// One line of a self-test.
#[derive(Clone, Debug)]
pub struct Check {
    /// What was found.
    pub text: String,
    /// Whether it is as it must be; `None` for a figure without a bound.
    pub holds: Option<bool>,
}

impl fmt::Display for Check {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = self.holds.map_or("", |holds| if holds { "ok" } else { "MISSED" });
        write!(out, "{mark:7}{}", self.text)
    }
}

/// Percentiles up to p99.99 against a server of known delays and stalls, in virtual time.
#[must_use]
pub fn virtual_time() -> Vec<Check> {
    let ways = truth::virtual_load();
    compared("virtual time", &Truth::of_ways(&ways), &truth::published(ways), 10_000)
}

/// The same up to p99 with real sockets and clocks, in 5 s. The server knows when each record was
/// due from the rate alone, and its stall fills the producer's buffer.
///
/// # Errors
/// When there is no port on loopback.
pub fn wall_time() -> Result<Vec<Check>> {
    let answers = Arc::new(Mutex::new(Vec::new()));
    let noted = answers.clone();
    let before_answer = Box::new(move |records| {
        let mut answers = noted.lock().unwrap_or_else(PoisonError::into_inner);
        let before = answers.len() as u64;
        let stalls = [(2_000, MS * 600), (7_000, MS * 100)].into_iter();
        let stall = stalls.filter(|(at, _)| (before..before + records).contains(at)).map(|it| it.1);
        thread::sleep(
            MS * 3 + (MS * 3).mul_f64(-Random::new(before).share().ln()) + stall.sum::<Duration>(),
        );
        let now = Instant::now();
        answers.extend((0..records).map(|_| now));
    });
    let producer_property = vec!["buffer.memory=40000".to_owned()];
    let scenario =
        Scenario { rate: 2_000.0, warmup_s: 0, duration_s: 5, producer_property, ..small() };
    let options = SinkOptions { partitions: 1, keeps_records: false, before_answer };
    let seen = against(options, &scenario, None)?;
    let start = seen.clock.expect("it has run").start();
    let answers = answers.lock().unwrap_or_else(PoisonError::into_inner);
    let due = |number: u32| start + Duration::from_secs_f64(f64::from(number) / scenario.rate);
    let truth = Truth::of((0..).zip(answers.iter()).map(|(number, at)| *at - due(number)));
    let reported = summary::target("", &scenario, &[seen]).ack_latency_us;
    Ok(compared("wall time", &truth, &reported, 100))
}

fn compared(title: &str, truth: &Truth, reported: &Latency, one_in: usize) -> Vec<Check> {
    let checks = truth.compare(reported, one_in).into_iter();
    checks
        .map(|(text, holds)| Check { text: format!("{title}: {text}"), holds: Some(holds) })
        .collect()
}

/// What the native driver adds to a record at 20,000 records/s, in 4 s: from its instant until its
/// request is ready for the kernel, and from the kernel's word that it can be read to its delivery.
/// The pacer has a core to itself where there are two.
///
/// # Errors
/// When there is no port on loopback.
pub fn overhead() -> Result<Vec<Check>> {
    let scenario = Scenario { rate: 20_000.0, pacer: Pacer::Spin, duration_s: 3, ..small() };
    let options = SinkOptions { partitions: 1, keeps_records: true, ..SinkOptions::default() };
    let seen = with_an_idle_core(|cpu| against(options, &scenario, cpu))?;
    let mut own = Distribution::new();
    let both = seen.acks.overheads.pairs(&seen.read[0].overheads, &seen.handed.first);
    both.for_each(|(sending, reading)| own.record(sending + reading));
    let [p50, p90] = [0.5, 0.9].map(|quantile| microseconds(own.at(quantile)));
    let text = format!(
        "overhead outside the kernel at 20,000 records/s, spinning pacer: p50 {p50:.1} us (under \
         {OVERHEAD_MAX_US}), p90 {p90:.1} us"
    );
    Ok(vec![Check { text, holds: Some(own.count() > 0 && p50 < OVERHEAD_MAX_US) }])
}

fn small() -> Scenario {
    Scenario { record_size_bytes: 100, linger_ms: 0, warmup_s: 1, ..Scenario::default() }
}

/// Gives `work` a CPU that the threads which it starts keep off, unless there is only one.
fn with_an_idle_core<T>(work: impl FnOnce(Option<usize>) -> Result<T>) -> Result<T> {
    let failed = |error: io::Error| ClientError::from_io("local host", &error);
    let cpus = allowed_cpus().map_err(failed)?;
    let Some((idle, others @ [_, ..])) = cpus.split_last() else { return work(None) };
    keep_on(others).map_err(failed)?;
    let done = work(Some(*idle));
    keep_on(&cpus).map_err(failed).and(done)
}

fn against(options: SinkOptions, scenario: &Scenario, cpu: Option<usize>) -> Result<Measurement> {
    let starts = if options.keeps_records { vec![(0, 0)] } else { Vec::new() };
    let failed = |error: io::Error| ClientError::from_io("the sink", &error);
    let address = sink::start(0, options).map_err(failed)?.to_string();
    let job = Job::on_topic(scenario, &address, "self-test", starts)?;
    load(&job, &mut [Box::new(Local::producing_on(cpu))], None, &mut |_, _| true)
}

/// The highest rate of one producer of each driver, and its CPU per record, against a null `sink`
/// in another process: medians of `repetitions` loads of 3 s in turn, at 100 B and 1 KiB.
///
/// # Errors
/// When a driver cannot be built, or a load is invalid.
pub fn cost(sink: &Target, drivers: &[Driver], repetitions: u32) -> Result<Vec<Check>> {
    let (mut client_sets, mut checks) =
        ([Box::new(Local::default()) as Box<dyn ClientSet>], Vec::new());
    for record_size_bytes in [100, 1_024] {
        let mut results = vec![Vec::new(); drivers.len()];
        for at in order(drivers.len(), repetitions) {
            let scenario = Scenario {
                mode: Mode::Saturate,
                driver: drivers[at],
                record_size_bytes,
                // librdkafka sends one batch a request, and is at its best with large ones.
                batch_size_bytes: 256 << 10,
                linger_ms: 5,
                duration_s: 2,
                ..small()
            };
            let job = Job::on_topic(&scenario, &sink.servers, "self-test", Vec::new())?;
            let seen = load(&job, &mut client_sets, None, &mut |_, _| true)?;
            if let Some(reason) = verdict::invalid(&seen, &verdict::fate(&seen), &scenario) {
                return Err(ClientError::invalid(reason).during(&seen.client));
            }
            results[at].push(summary::target(&seen.client.clone(), &scenario, &[seen]));
        }
        checks.extend(costs(record_size_bytes, drivers, &results));
    }
    Ok(checks)
}

fn costs(bytes: usize, drivers: &[Driver], results: &[Vec<TargetResult>]) -> Vec<Check> {
    let rate =
        |loads: &[TargetResult]| Spread::of(loads.iter().map(|it| it.throughput_records_per_s));
    let cpu_us = |loads: &[TargetResult]| {
        Spread::of(loads.iter().filter_map(|it| it.client_cpu_us_per_record)).median
    };
    let alone = results.iter().filter_map(|loads| {
        let text = format!(
            "null sink, {bytes} B, {}: {} records/s (spread {:.0} %), {:.2} us CPU each",
            loads.first()?.name,
            units::whole(rate(loads).median),
            rate(loads).percent(),
            cpu_us(loads),
        );
        Some(Check { text, holds: None })
    });
    let of = |driver| Some(&results[drivers.iter().position(|it| *it == driver)?]);
    let lead = of(Driver::Native).zip(of(Driver::Librdkafka)).map(|(ours, theirs)| {
        let (rate, cpu) = (rate(ours).median / rate(theirs).median, cpu_us(ours) / cpu_us(theirs));
        let text = format!(
            "null sink, {bytes} B, native to librdkafka: rate {rate:.2} (at least {LEAD_MIN}), CPU \
             {cpu:.2} (under 1)"
        );
        Check { text, holds: Some(rate >= LEAD_MIN && cpu < 1.0) }
    });
    alone.chain(lead).collect()
}
