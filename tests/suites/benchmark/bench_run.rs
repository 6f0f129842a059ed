//! `millrace bench` as others use it: a command, its exit code and the files that it leaves.
//!
//! The arithmetic is proven in the bench itself, in virtual time; here are real records, a real
//! broker, and one that stalls, which every record that it held up has to show.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    path::Path,
    process::{Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_bench::result::{Delivery, RunResult, TargetResult};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{done, failed, run},
    kernel::{self, Signal},
    proxy::Proxy,
    speed::{self, TIMEOUT},
    wire::Connection,
};

/// Exit code of a run whose figures do not count.
const INVALID: i32 = 3;

/// Runs a scenario of 1 s of warm-up and 2 s of load, 1,000 records/s; what it found and how it
/// ended.
fn measure(out: &Path, arguments: &[&str]) -> (RunResult, Output) {
    let fixed = ["run", "small-latency", "--rate=1000", "--warmup=1", "--duration=2"];
    bench(out, &[&fixed, arguments].concat())
}

/// The same of any command that leaves a result.
pub(super) fn bench(out: &Path, arguments: &[&str]) -> (RunResult, Output) {
    let out_dir = out.to_str().expect("our own name");
    let output = run(&[&["bench"], arguments, &["--out", out_dir]].concat(), "");
    let complaint = String::from_utf8_lossy(&output.stderr);
    let text = std::fs::read_to_string(out.join("result.json"));
    let text = text.unwrap_or_else(|error| panic!("{error}: {complaint}"));
    assert!(!text.contains("the consumers did not read"), "{output:?}");
    (RunResult::from_json(&text).expect("a result"), output)
}

/// As many leaders as there are cores.
const PER_CORE: &str = "--targets=millrace+listeners=per-core";

fn only(result: &RunResult) -> &TargetResult {
    let [target] = &result.targets[..] else { panic!("{result:?}") };
    target
}

/// Waits until the first partition of the bench's topic has a record.
fn await_load(broker: &Broker) {
    let began = Instant::now();
    let mut link = Connection::open(broker.address()).expect("it answers");
    loop {
        let topics = done(broker, &["topics", "list", "--exclude-internal"], "");
        if topics.lines().any(|topic| link.end_offset(topic, 0).is_ok_and(|end| end > 0)) {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "no load begins");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Each of so many subscriptions got the 2,000 records of [`measure`] once and in order.
fn assert_all_delivered(target: &TargetResult, subscriptions: u64) {
    let delivered_bytes = 200_000 * subscriptions;
    let all = Delivery { sent: 2_000, acknowledged: 2_000, delivered_bytes, ..Delivery::default() };
    assert_eq!(target.delivery, all, "{}: {:?}", target.name, target.invalid_reason);
}

/// Sends 2,000 records in 2 s through a proxy that stalls for 600 ms after the first request.
pub(super) fn measure_with_stall(arguments: &[&str]) -> (RunResult, Output) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound above");
    let options = Options { advertised_port: Some(address.port()), ..Options::default() };
    let broker = Broker::start(options.with_shards(1));
    let proxy = Proxy::start(listener, broker.address()).expect("the proxy listens");
    proxy.set_trap(Box::new(|| thread::sleep(Duration::from_millis(600))));
    let server = format!("--bootstrap-server={address}");
    let fixed = ["run", "small-latency", "--rate=1000", "--warmup=0", "--duration=2", &server];
    bench(fresh_folder("bench").path(), &[&fixed, arguments].concat())
}

#[test]
fn a_run_leaves_every_record_counted_and_nothing_on_the_broker() {
    let broker = Broker::start(Options::default().with_shards(1));
    let out = fresh_folder("bench");
    let arguments = ["--bootstrap-server", &broker.bootstrap(), "--producers=3", "--consumers=2"];
    let (result, output) = measure(out.path(), &arguments);
    let target = only(&result);
    assert_all_delivered(target, 1);
    let ack = &target.ack_latency_us;
    let end_to_end = target.end_to_end_latency_us.as_ref().expect("there are consumers");
    assert_eq!((ack.count, end_to_end.count), (2_000, 2_000));
    assert!(ack.p50 < ack.p99 && ack.p99 <= ack.max && ack.p99.is_some(), "{ack:?}");
    assert_eq!(ack.p99_9, None, "two records are no percentile");
    assert!(target.broker_cpu_us_per_record.is_some_and(|us| us > 0.0), "found by its port");
    assert!(target.durability.contains("flushed"), "{}", target.durability);
    // A host that is busy with other tests may be late; then it has to say so.
    assert_eq!(output.status.code(), Some(if result.valid { 0 } else { INVALID }));
    for name in ["report.html", "result.csv"] {
        assert!(out.path().join(name).exists(), "{name}");
    }
    let name = broker.bootstrap().replace(':', "-");
    for kind in ["ack", "service", "end-to-end"] {
        assert!(out.path().join(format!("{name}-{kind}.hdr")).exists(), "{kind}");
    }
    assert_eq!(done(&broker, &["topics", "list"], ""), "", "the topic is deleted");
}

#[test]
fn a_stall_is_charged_to_every_record_that_it_held_up() {
    let (result, _) = measure_with_stall(&[]);
    let ack = &only(&result).ack_latency_us;
    // Of 2,000 records 600 were due meanwhile, and waited for 300 ms on the average.
    let (p90, max) = (ack.p90.expect("enough records"), ack.max.expect("there are records"));
    assert!(p90 > 200_000.0 && max > 550_000.0, "{ack:?}");
}

#[test]
fn a_broker_that_holds_up_the_schedule_makes_the_run_invalid() {
    // Room for few records, so that the producer has to wait.
    let small = "--producer-property=buffer.memory=20000";
    let (result, output) = measure_with_stall(&[small]);
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(INVALID), "{complaint}");
    assert!(complaint.contains("the requested rate was not sustained"), "{complaint}");
    assert!(!result.valid && result.invalid_reason.is_some());
}

#[test]
fn a_broker_is_started_for_the_run_and_goes_with_its_data() {
    let out = fresh_folder("bench");
    let arguments = ["--targets=millrace", "--repetitions=2", "--consumers=0"];
    let (result, _) = measure(out.path(), &arguments);
    let target = only(&result);
    assert_eq!((target.name.as_str(), target.repetitions.len()), ("millrace", 2));
    assert_eq!((target.delivery.acknowledged, target.delivery.lost), (4_000, 0), "read afterwards");
    assert_eq!(target.end_to_end_latency_us, None, "nobody read along");
    assert!(!out.path().join("brokers").exists());
}

#[test]
fn the_fsync_floor_follows_the_schedule_in_each_repetition_and_leaves_no_file() {
    let (out, disk) = (fresh_folder("bench"), fresh_folder("floor"));
    let flag = format!("--fsync-floor={}", disk.path().display());
    let arguments = ["--targets=millrace+shards=1", "--repetitions=2", "--producers=2", &flag];
    let short = ["run", "small-latency", "--rate=1000", "--warmup=0", "--duration=1"];
    let (result, output) = bench(out.path(), &[&short[..], &arguments].concat());
    let floor = result.fsync_floor.as_ref().expect("it was asked for");
    assert_eq!((floor.latency_us.count, floor.repetitions.len()), (2_000, 2));
    assert!((2..=2_000).contains(&floor.commit_us.count), "{:?}", floor.commit_us);
    assert!(floor.latency_us.max >= floor.commit_us.max, "a record waits for its commit");
    assert_eq!(only(&result).delivery.acknowledged, 2_000, "the sink's records do not count");
    assert!(String::from_utf8_lossy(&output.stdout).contains("times the fsync floor"));
    assert_eq!(std::fs::read_dir(disk.path()).expect("it is ours").count(), 0);
    let out = format!("--out={}", out.path().display());
    let saturated = ["bench", "run", "throughput-1k", "--targets=millrace", &flag, &out];
    assert!(failed(&saturated, "").contains("--mode paced"));
}

/// The broker never removes this directory, as Kafka does not for a minute by default.
#[test]
fn deleted_files_of_a_broker_given_by_address_are_waited_for_and_reported() {
    let (broker, out) = (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let deleted = broker.data_dir().join("millrace-bench-left-delete");
    std::fs::create_dir(deleted).expect("the broker is ours");
    let began = Instant::now();
    let load = ["run", "small-latency", "--rate=100", "--warmup=0", "--duration=1"];
    let server = format!("--bootstrap-server={}", broker.bootstrap());
    let (result, output) = bench(out.path(), &[&load[..], &[&server]].concat());
    assert!(began.elapsed() > Duration::from_secs(6), "5 s for the files and 1 s of load");
    assert_eq!(only(&result).repetitions[0].disk_was_idle, Some(false));
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("the disk was not idle before 1 of the loads"), "{said}");
}

#[test]
fn a_broker_that_is_killed_and_comes_back_costs_time_and_no_record() {
    let mut broker = Broker::start(Options::default().with_shards(1));
    let (out, bootstrap) = (fresh_folder("bench"), broker.bootstrap());
    thread::scope(|scope| {
        let long = ["run", "small-latency", "--rate=1000", "--warmup=0", "--duration=8"];
        let arguments = [&long[..], &["--bootstrap-server", &bootstrap]].concat();
        let load = scope.spawn(move || bench(out.path(), &arguments));
        await_load(&broker);
        broker.kill();
        thread::sleep(Duration::from_millis(300));
        broker.restart();
        let (result, _) = load.join().expect("it ends");
        let delivery = only(&result).delivery;
        assert_eq!((delivery.acknowledged, delivery.lost, delivery.duplicated), (8_000, 0, 0));
        assert!(only(&result).ack_latency_us.max > Some(250_000.0), "the kill was in the load");
    });
}

#[test]
fn a_sweep_has_each_point_and_a_replay_has_them_again() {
    let (out, again) = (fresh_folder("bench"), fresh_folder("bench"));
    let (first, _) = measure(out.path(), &["--targets=millrace+shards=1", "--vary=acks=0,all"]);
    let (second, _) = bench(again.path(), &["replay", out.path().to_str().expect("our own name")]);
    assert_eq!(first.manifest.scenario_toml, second.manifest.scenario_toml);
    let is_valid = first.valid;
    for result in [first, second] {
        let points = result.targets.iter().map(|it| (&*it.name, &*it.client["acks"]));
        let expected = [("millrace+shards=1 acks=0", "0"), ("millrace+shards=1 acks=all", "all")];
        assert_eq!(points.collect::<Vec<_>>(), expected);
        result.targets.iter().for_each(|point| assert_all_delivered(point, 1));
    }
    let page = std::fs::read_to_string(out.path().join("report.html")).expect("a report");
    assert!(page.contains("Best settings") || !is_valid, "an invalid point is no best point");
    assert!(page.contains("2. acks=all"));
    assert!(failed(&["bench", "sweep", "small-latency"], "").contains("--vary"));
}

#[test]
fn a_bound_that_no_rate_keeps_has_no_knee() {
    let out = fresh_folder("bench");
    let command = "knee small-latency --targets=millrace --max-latency-ms=0.001 --searches=1 \
                   --rate=2000 --warmup=0 --duration=1";
    let (result, output) = bench(out.path(), &command.split(' ').collect::<Vec<_>>());
    let sent: Vec<u64> = result.targets.iter().map(|it| it.delivery.sent).collect();
    assert_eq!((sent, result.knees[0].records_per_s), (vec![2_000, 2_000, 1_000, 1_000], None));
    assert!(String::from_utf8_lossy(&output.stdout).contains("at no rate"));
    assert_eq!(output.status.code(), Some(4), "a missed limit");
}

#[test]
fn workers_share_a_load_and_their_histograms_are_one() {
    let secret = concat!("--secret-file=", env!("CARGO_MANIFEST_DIR"), "/../rustfmt.toml");
    let mut workers = [(); 2].map(|()| {
        let mut command = millrace(binary());
        kernel::end_with_parent(command.args(["bench", "worker", "--listen=127.0.0.1:0", secret]));
        command.stdout(Stdio::piped()).spawn().expect("it starts")
    });
    let addresses = workers.each_mut().map(|worker| {
        let mut lines = BufReader::new(worker.stdout.take().expect("piped")).lines();
        let line = lines.next().expect("it says where").expect("text");
        line.rsplit(' ').next().expect("a word").to_owned()
    });
    let (out, both) = (fresh_folder("bench"), format!("--workers={}", addresses.join(",")));
    let clients = ["--producers=3", "--consumers=3", "--subscriptions=2", "--keys=9", secret];
    let (result, _) = measure(out.path(), &[&[PER_CORE, &both], &clients[..]].concat());
    assert_all_delivered(only(&result), 2);
    // On a busy host, the clocks cannot be compared well enough.
    let page = std::fs::read_to_string(out.path().join("report.html")).expect("a report");
    let expected = (!page.contains("end-to-end latency is withheld")).then_some(4_000);
    assert_eq!(only(&result).end_to_end_latency_us.as_ref().map(|it| it.count), expected);
    assert_eq!(result.manifest.clocks.len(), 2);
    assert!(failed(&["bench", "worker"], "").contains("--secret-file"));
}

#[test]
fn a_metric_is_scraped_each_second() {
    let exporter = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("--prometheus=http://{}/", exporter.local_addr().expect("bound"));
    thread::spawn(move || {
        for (count, mut socket) in exporter.incoming().map_while(Result::ok).enumerate() {
            BufReader::new(&socket).lines().map_while(Result::ok).find(String::is_empty);
            write!(socket, "HTTP/1.0 200 OK\r\n\r\nasked {count}\n").expect("it listens");
        }
    });
    let (broker, out) = (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let arguments = ["--bootstrap-server", &broker.bootstrap(), &url, "--metric=asked"];
    let (result, _) = measure(out.path(), &arguments);
    let asked = only(&result).seconds.iter().filter_map(|it| it.metrics.get("asked").copied());
    let asked: Vec<f64> = asked.collect();
    if speed::is_checked() {
        assert_eq!(asked.get(..2), Some(&[1.0, 2.0][..]));
    }
    // A busy host makes the scraper skip some seconds.
    assert!(!asked.is_empty() && asked.is_sorted_by(|a, b| a < b), "{asked:?}");
}

#[test]
fn an_interrupted_run_takes_its_topic_along() {
    let (broker, out) = (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let mut command = millrace(binary());
    command.args(["bench", "run", "small-latency", "--bootstrap-server", &broker.bootstrap()]);
    let mut load = command.arg("--out").arg(out.path()).spawn().expect("it starts");
    await_load(&broker);
    assert!(kernel::signal(load.id(), Signal::Terminate), "it runs");
    assert_eq!(load.wait().expect("our own child").code(), Some(1));
    assert_eq!(done(&broker, &["topics", "list"], ""), "");
}

/// Its bounds in wall time are for an idle host, which that of a test is not.
#[test]
fn the_self_test_counts_what_its_servers_count() {
    let output = run(&["bench", "self-test", "--repetitions=1"], "");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(printed.matches("ok     virtual time").count(), 6, "{output:?}");
    assert!(printed.contains("ok     wall time: 10000 records"), "{output:?}");
    assert_eq!(printed.matches("null sink").count(), 2, "{output:?}");
    assert_eq!(output.status.code(), Some(if printed.contains("MISSED") { INVALID } else { 0 }));
}

#[test]
#[ignore = "long: builds librdkafka once more, and needs Java and Maven"]
fn every_driver_delivers_every_record_by_way_of_either_broker() {
    let out = fresh_folder("bench");
    let arguments = "--targets=millrace,kafka --preheat=0 --vary=driver=native,librdkafka,java \
                     --producers=2 --consumers=2 --keys=9 --compression-type=zstd";
    let (result, _) = measure(out.path(), &arguments.split(' ').collect::<Vec<_>>());
    assert_eq!(result.targets.len(), 6);
    for (both, client) in result.targets.chunks(2).zip(["millrace", "librdkafka", "kafka-clients"])
    {
        for target in both {
            assert_all_delivered(target, 1);
            assert!(target.client["driver"].starts_with(client), "{:?}", target.client);
            let p50_us = target.end_to_end_latency_us.as_ref().and_then(|it| it.p50);
            assert!(p50_us.is_some_and(|us| (10.0..3e7).contains(&us)), "one clock: {p50_us:?}");
        }
    }
}

#[test]
#[ignore = "long: downloads a second Kafka, and needs Java and Maven"]
fn kafka_starts_with_the_chosen_version_heap_and_settings() {
    let out = fresh_folder("bench");
    let target = "--targets=kafka+version=3.9.1+heap=768m+num.io.threads=3";
    let (result, _) = measure(out.path(), &[target, "--preheat=0"]);
    assert_all_delivered(only(&result), 1);
    let broker = &only(&result).broker;
    assert!(broker["product"].ends_with("Kafka 3.9.1"), "{broker:?}");
    assert!(broker["JVM options"].contains("-Xmx768m"), "{broker:?}");
    assert_eq!(broker["num.io.threads"], "3");
}

/// Java's consumer outlived its load, made the topic again and complained hundreds of times.
#[test]
#[ignore = "long: builds librdkafka once more, and needs Java and Maven"]
fn no_driver_outlives_its_load() {
    let (broker, out) = (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let drivers = "--vary=driver=java,librdkafka,native";
    let arguments = ["--bootstrap-server", &broker.bootstrap(), "--preheat=0", drivers];
    let (_, output) = measure(out.path(), &arguments);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("unknown topic"), "{output:?}");
    // librdkafka asks for a coordinator though it joins no group, which makes the groups' topic.
    assert_eq!(done(&broker, &["topics", "list", "--exclude-internal"], ""), "");
}
