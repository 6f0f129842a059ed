//! `millrace bench run capacity`. A write limit ends most loads, so their work is fixed.

use std::{net::TcpListener, process::Output, sync::Arc};

use millrace_bench::result::{Delivery, RunResult, TargetResult};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    command::{done, run},
    proxy::Proxy,
};

use crate::benchmark::bench_workloads::Bench;

/// A multiple of the request size of each load that is counted exactly.
const LIMIT_BYTES: u64 = 960_000;

/// Runs `capacity` until it has written [`LIMIT_BYTES`].
fn capacity(flags: &str, out: &str) -> (RunResult, Output) {
    let line = format!(
        "bench run capacity --warmup=0 --duration=10m --repetitions=1 --write-limit={LIMIT_BYTES} \
         {flags} --out"
    );
    let output = run(&Vec::from_iter(line.split_whitespace().chain([out])), "");
    (RunResult::read(out.as_ref()).unwrap_or_else(|it| panic!("{it}: {output:?}")), output)
}

fn assert_all_delivered(target: &TargetResult, record_bytes: u64, subscriptions: u64) {
    let (sent, delivered_bytes) = (LIMIT_BYTES / record_bytes, LIMIT_BYTES * subscriptions);
    let all = Delivery { sent, acknowledged: sent, delivered_bytes, ..Delivery::default() };
    assert_eq!((target.delivery, &target.invalid_reason), (all, &None), "{}", target.name);
}

#[test]
fn the_selected_loads_have_their_shape_and_can_be_replayed_and_compared() {
    let bench = Bench::start();
    let server = bench.broker.bootstrap();
    let flags = format!("-b {server} --load=single-records,keyed-consumers --partitions=24");
    let (result, _) = capacity(&flags, &bench.path("out"));
    assert_eq!(result.targets.len(), 2);
    for (target, (bytes, records, batches)) in
        result.targets.iter().zip([(200, 1.0, 1.0), (500, 2.0, 16.0)])
    {
        assert_all_delivered(target, bytes, 1);
        assert_eq!(target.stored_batches.as_ref().map(|it| it.records), Some(records));
        assert_eq!(target.batches_per_request, Some(batches));
        assert!(target.capacity.is_some() && target.broker_cpu_us_per_record.is_some());
    }
    assert!(bench.text("out/report.html").contains("300 producers, 1 request in flight"));
    assert!(bench.text("out/summary.md").contains("| Bottleneck |"));
    assert_eq!(done(&bench.broker, &["topics", "list"], ""), "");
    bench.command("again", &["replay", &bench.path("out"), "--load=keyed-consumers"]);
    let compared = run(&["bench", "compare", &bench.path("out"), &bench.path("again")], "");
    assert!(
        String::from_utf8_lossy(&compared.stdout).contains("load=keyed-consumers"),
        "{compared:?}"
    );
}

#[test]
fn two_producers_reach_three_leaders_and_each_subscription_gets_every_record() {
    let out = fresh_folder("bench");
    let flags = "--targets=millrace-3+shards=1+millrace.broker.silence.max.ms=3600000\
                 +millrace.replica.blocking.max.ms=3600000 --load=full-batches --record-size=1000 \
                 --producers=2 --partitions=3 --consumers=2 --subscriptions=2";
    let (result, _) = capacity(flags, &out.path().to_string_lossy());
    assert_all_delivered(&result.targets[0], 1_000, 2);
    assert!(
        result.notices.iter().any(|it| it.contains("fewer than 4 batches")),
        "{:?}",
        result.notices
    );
}

#[test]
fn a_refused_batch_or_a_lost_connection_ends_the_load_and_makes_it_invalid() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound above");
    let options = Options { advertised_port: Some(address.port()), ..Options::default() };
    let (broker, out) = (Broker::start(options.with_shards(1)), fresh_folder("bench"));
    let proxy = Arc::new(Proxy::start(listener, broker.address()).expect("the proxy listens"));
    let own = proxy.clone();
    proxy.set_trap(Box::new(move || own.cut()));
    for (flag, cause) in
        [("", "records failed"), ("--topic-config=max.message.bytes=999", "MESSAGE_TOO_LARGE")]
    {
        let flags =
            format!("-b {address} --load=small-records --partitions=4 --producers=1 {flag}");
        let (result, output) = capacity(&flags, &out.path().to_string_lossy());
        assert!(
            output.status.code() == Some(3)
                && result.invalid_reason.is_some_and(|it| it.contains(cause)),
            "{output:?}"
        );
        let Delivery { sent, acknowledged, failed, lost, .. } = result.targets[0].delivery;
        assert!(failed > 0 && sent == acknowledged + failed && lost == 0, "{output:?}");
    }
}

#[test]
#[ignore = "needs Java and Maven, and saturates two brokers"]
fn three_hundred_producers_finish_on_time_and_only_kafka_is_preheated() {
    let out = fresh_folder("bench");
    let line = "bench run capacity --targets=millrace,kafka --load=single-records --repetitions=1 \
                --preheat-limit=5 --out";
    let output = run(&Vec::from_iter(line.split(' ').chain(out.path().to_str())), "");
    assert!(output.status.success(), "{output:?}");
    let result = RunResult::read(out.path()).expect("a result");
    assert!(result.targets.iter().all(|it| it.seconds.len() < 10), "{output:?}");
    let [preheat] = &result.preheats[..] else { panic!("{:?}", result.preheats) };
    assert_eq!(
        (&*preheat.name, preheat.duration_s, preheat.settled),
        ("kafka load=single-records", 5, false)
    );
    assert_eq!(preheat.broker_cpu_us_per_record.len(), 1);
}
