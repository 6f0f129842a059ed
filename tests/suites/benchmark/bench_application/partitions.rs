//! Each partition on its own: one that falls behind, and those that are added during a load.

use std::{
    process::Stdio,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{binary, millrace},
    cluster::eventually,
    cluster_records::librdkafka,
    kernel::{self, Signal},
    port::free_port,
};
use rdkafka::{
    Message,
    producer::{BaseProducer, BaseRecord, Producer},
};

use super::{service::Answer, *};

const REPLIES: &str = "run --reply-topic=confirmations --warmup=0";

#[test]
fn an_application_that_is_too_slow_on_one_of_16_partitions_falls_behind_there() {
    let (_broker, _, shop) = start();
    shop.done("topics alter --topic orders --partitions 16");
    // On partition 5, it does one second's records in three.
    let mut first = None;
    let answer: Answer = Box::new(move |_, record| {
        let waited = first.get_or_insert_with(Instant::now).elapsed();
        vec![(if record.partition() == 5 { waited * 2 } else { Duration::ZERO }, record)]
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let line = format!("{REPLIES} --rate=320 --duration=3 --reply-timeout=120 --limit=keeps-up");
    let output = shop.attempt(&line, &[]);
    let target = shop.result();
    assert_eq!(output.status.code(), Some(if target.valid { 4 } else { 3 }), "{output:?}");
    assert_eq!((target.rates[0].keeps_up, target.limits[0].holds), (Some(false), false));
    let all = &target.application_partitions;
    assert_eq!(all.iter().filter_map(|it| it.answered_records).sum::<u64>(), 960);
    assert_eq!((all.len(), all[5].falls_behind_at_records_per_s), (16, Some(320.0)));
    assert!(all[5].reply_max_us > Some(1e6), "{all:?}");
    // A busy host may delay the other partitions too.
    if all.iter().filter(|it| it.falls_behind_at_records_per_s.is_some()).count() == 1 {
        let words = "falls behind at 320 records/s on partition 5 of orders";
        assert!(target.limits[0].outcome.contains(words), "{:?}", target.limits);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout)
                .lines()
                .next()
                .is_some_and(|it| it.contains(words)),
            target.valid
        );
    }
    assert!(shop.text("out/report.html").contains("orders-5"));
}

#[test]
fn one_slow_reply_in_a_quiet_partition_is_no_backlog() {
    let (_broker, _, shop) = start();
    shop.done("topics alter --topic orders --partitions 16");
    // Each partition gets a record a second. The early spread outweighs a busy host's delays.
    let answer: Answer = Box::new(|number, record| {
        let ms = if number == 47 { 2_000 } else { number % 2 * 300 };
        vec![(Duration::from_millis(ms), record)]
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let line = format!("{REPLIES} --rate=16 --duration=3 --reply-timeout=120");
    let in_turn = "--producer-property=partitioner.class=RoundRobinPartitioner";
    let all = shop.measure(&line, &[in_turn]).application_partitions;
    assert!(all.iter().any(|it| it.reply_max_us >= Some(1.9e6)), "{all:?}");
    assert!(all.iter().all(|it| it.falls_behind_at_records_per_s.is_none()), "{all:?}");
}

/// Gives `topic` five partitions, and returns a producer that knows them.
fn add_partitions(bootstrap: &str, topic: &str) -> BaseProducer {
    let output = run(&["topics", "alter", "--partitions=5", "--topic", topic, "-b", bootstrap], "");
    assert!(output.status.success(), "{output:?}");
    librdkafka(bootstrap).create().expect("valid")
}

#[test]
fn replies_in_partitions_that_are_added_during_the_load_are_read_once() {
    let (_broker, _, shop) = start();
    let bootstrap = shop.bootstrap.clone();
    let mut producer = None;
    let answer: Answer = Box::new(move |number, record| {
        let producer = producer.get_or_insert_with(|| add_partitions(&bootstrap, "confirmations"));
        let reply = BaseRecord::<[u8], [u8]>::to("confirmations");
        let reply = reply.partition(i32::try_from(number % 5).expect("it is small"));
        producer.send(reply.key(record.key().unwrap_or_default())).expect("the queue has room");
        Vec::new()
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let line = format!("{REPLIES} --rate=100 --duration=1 --consumers=3 --reply-timeout=30");
    assert_eq!(counts(&shop.measure(&line, &[])), [100, 0, 0]);
}

#[test]
fn the_lag_includes_a_partition_that_is_added_during_the_load() {
    let (_broker, _, shop) = start();
    shop.done("groups reset-offsets --group idle --topic orders --to-latest --execute");
    let address = format!("127.0.0.1:{}", free_port());
    let line = "run --watch-group=idle --rate=1 --warmup=0 --duration=1h";
    let mut command = millrace(binary());
    command.args(shop.arguments(line, &["--metrics-listener", &address]));
    kernel::end_with_parent(command.stdout(Stdio::null()).stderr(Stdio::null()));
    let mut bench = command.spawn().expect("it starts");
    let metric = |name: &str| -> Option<f64> {
        let response = minreq::get(format!("http://{address}/metrics")).send().ok()?;
        let line = response.as_str().ok()?.lines().find(|it| it.starts_with(name))?;
        line.rsplit(' ').next()?.parse().ok()
    };
    eventually("the load runs", || metric("millrace_bench_acknowledged_records_total"));
    let producer = add_partitions(&shop.bootstrap, "orders");
    for _ in 0..5_000 {
        let record = BaseRecord::<str, str>::to("orders").partition(4).payload("other");
        producer.send(record).expect("the queue has room");
    }
    producer.flush(Duration::from_secs(60)).expect("the broker runs");
    eventually("the lag has them", || metric("millrace_bench_lag_records").filter(|it| *it >= 5e3));
    assert!(kernel::signal(bench.id(), Signal::Terminate));
    bench.wait().expect("our own child");
    let all = shop.result().application_partitions;
    assert_eq!(
        all.iter().find(|it| it.partition == 4).and_then(|it| it.lag_max_records),
        Some(5_000)
    );
}
