//! The native driver batches as the real clients do, and all drivers report throttling.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_bench::result::{RunResult, TargetResult};
use millrace_net::client::{config::ProducerConfig, producer::DirectProducer};
use millrace_tests::command::done;

use crate::{access::security_tools::words, benchmark::bench_workloads::Bench};

#[test]
fn records_without_keys_fill_their_batches() {
    let bench = Bench::start();
    done(&bench.broker, &words("topics create --topic t --partitions 6"), "");
    let mut producer = DirectProducer::connect(ProducerConfig::new(bench.broker.bootstrap()), "t")
        .expect("it is up");
    for _ in 0..600 {
        assert_eq!(producer.offer(Instant::now(), None, &[0; 1_024], &[], ()), Ok(true));
    }
    let mut batches = Vec::new();
    while !producer.is_idle() {
        let ended = producer.poll(Instant::now() + Duration::from_secs(1)).expect("a socket");
        batches.extend(ended.map(|it| it.into_results().1.count()));
    }
    assert_eq!(batches, [15; 40]);
}

fn assert_throttled(bench: &Bench, flags: &str) {
    let quota = "configs alter --entity-type clients --entity-name millrace-bench \
                 --add-config producer_byte_rate=20000";
    done(&bench.broker, &words(quota), "");
    let throttling = measure(bench, flags).throttling.expect("the quota was exceeded");
    assert!((1..=throttling.total_ms).contains(&throttling.longest_ms), "{throttling:?}");
    assert!(bench.text("out/summary.md").contains("throttled by a quota"));
}

fn measure(bench: &Bench, flags: &str) -> TargetResult {
    let line = format!(
        "run -b {} --warmup=0 --preheat=0 --consumers=0 --durability=written {flags}",
        bench.broker.bootstrap()
    );
    bench.command("out", &words(&line));
    RunResult::read(bench.path("out").as_ref()).expect("a result").targets.remove(0)
}

#[test]
fn throttle_time_is_reported() {
    assert_throttled(&Bench::start(), "--duration=1 --rate=1 --record-size=230kB --partitions=1");
}

#[test]
#[ignore = "long: builds librdkafka once more, and needs Java and Maven"]
fn the_real_clients_report_throttle_time() {
    for driver in ["java", "librdkafka"] {
        assert_throttled(&Bench::start(), &format!("--driver={driver} --duration=6 --rate=60"));
    }
}

/// The duration in seconds and the flags of each load.
const LOADS: [(u32, &str); 6] = [
    (12, "--linger-ms=50"),
    (12, "--linger-ms=500"),
    (12, "--linger-ms=500 --payload=json --compression-type=lz4"),
    (12, "--linger-ms=100 --keys=10k"),
    (12, "--linger-ms=1000 --keys=10k --partitions=4"),
    // Java sends one request per second here, and one or two more in a run of any length.
    (48, "--linger-ms=1000 --keys=10k --partitions=200 --batch-size=256k"),
];

/// Runs each load with the driver that `flag` selects. Returns the records per batch and the
/// batches per request.
fn batching(flag: &str) -> [[f64; 2]; LOADS.len()] {
    let bench = Bench::start();
    LOADS.map(|(seconds, load)| {
        let target = measure(&bench, &format!("{flag} --rate=190 --duration={seconds} {load}"));
        [target.records_per_batch, target.batches_per_request].map(|it| it.expect("known"))
    })
}

#[test]
#[ignore = "long: builds librdkafka, and needs Java, Maven and a quiet host"]
fn batches_and_requests_are_within_a_tenth_of_the_real_clients() {
    let clients = ["java", "librdkafka"];
    // The first run of a driver builds it, which must not disturb the measurements.
    for client in clients {
        measure(&Bench::start(), &format!("--driver={client} --rate=190 --duration=1"));
    }
    // The loads need little CPU, so the drivers run side by side, each with its own broker.
    let results = thread::scope(|scope| {
        let start = |flag: String| scope.spawn(move || batching(&flag));
        let runs =
            clients.map(|it| [format!("--batch-as={it}"), format!("--driver={it}")].map(start));
        runs.map(|pair| pair.map(|it| it.join().expect("each run has a result")))
    });
    let mut misses = Vec::new();
    for (client, [native, real]) in clients.into_iter().zip(results) {
        for ((native, real), (_, load)) in native.into_iter().zip(real).zip(LOADS) {
            let line = format!("{client} {load}: native {native:.2?}, real {real:.2?}");
            println!("{line}");
            if native.iter().zip(real).any(|(native, real)| (native / real - 1.0).abs() > 0.1) {
                misses.push(line);
            }
        }
    }
    assert!(misses.is_empty(), "records per batch, and batches per request: {misses:#?}");
}
