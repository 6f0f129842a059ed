//! Partitions and connections spread over all disks and shards, and a skew can be seen and mended.

use std::{collections::BTreeMap, path::Path};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::eventually,
    cluster_records::librdkafka,
    command::done,
    mount::{Mount, may_mount},
    port::free_port,
    speed::TIMEOUT,
    wire::Connection,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::Value;
use tempfile::TempDir;

use super::{METRICS_LISTENER, NO_LAG, counts::by_shard};

fn with_disks(shards: usize, disks: usize) -> (Options, Vec<TempDir>) {
    let folders: Vec<_> = (0..disks).map(|_| fresh_folder("disk")).collect();
    let paths: Vec<_> = folders.iter().map(TempDir::path).collect();
    (on(&paths).with_shards(shards), folders)
}

fn on(paths: &[&Path]) -> Options {
    let more_data_dirs = paths[1..].iter().map(|it| it.to_path_buf()).collect();
    Options { data_dir: Some(paths[0].to_owned()), more_data_dirs, ..Options::default() }
}

fn json(broker: &Broker, line: &str) -> Value {
    let arguments: Vec<_> = line.split(' ').chain(["--json"]).collect();
    serde_json::from_str(&done(broker, &arguments, "")).expect("JSON")
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

/// The sizes of the logs in each directory, by their names.
fn logs(broker: &Broker) -> Vec<BTreeMap<String, u64>> {
    let log = |it: &Value| Some((it["partition"].as_str()?.to_owned(), it["size"].as_u64()?));
    let described = json(broker, "cluster log-dirs");
    let dirs = items(&described["brokers"][0]["logDirs"]).iter();
    dirs.map(|dir| items(&dir["partitions"]).iter().filter_map(log).collect()).collect()
}

fn counts(broker: &Broker, prefix: &str) -> Vec<usize> {
    logs(broker).iter().map(|it| it.keys().filter(|it| it.starts_with(prefix)).count()).collect()
}

fn assert_even(what: &str, loads: &[u64]) {
    let (most, sum) = (loads.iter().max().expect("one"), loads.iter().sum::<u64>());
    assert!(sum > 0 && most * 4 * loads.len() as u64 <= sum * 5, "{what}: {loads:?}");
}

#[test]
fn a_topic_and_many_small_ones_use_all_disks_of_many_shards() {
    let (options, _folders) = with_disks(16, 4);
    let broker = Broker::start(options);
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    connection.create_topic("wide", 16).expect("created");
    assert_eq!(counts(&broker, "wide"), [4; 4]);
    (0..16).for_each(|it| connection.create_topic(&format!("small{it}"), 1).expect("created"));
    assert_eq!(counts(&broker, "small"), [4; 4]);
}

#[test]
fn producers_that_start_one_by_one_use_all_shards_and_disks() {
    const PARTITIONS: i32 = 96;
    let (listener, (options, _folders)) = (format!("127.0.0.1:{}", free_port()), with_disks(32, 6));
    let options = options.with(METRICS_LISTENER, &listener).with(NO_LAG.0, NO_LAG.1);
    let broker = Broker::start(options);
    Connection::open(broker.address())
        .and_then(|mut it| it.create_topic("orders", PARTITIONS))
        .expect("created");
    let start = |number: i32| {
        let producer: BaseProducer = librdkafka(&broker.bootstrap()).create().expect("a producer");
        for partition in (number % 4..PARTITIONS).step_by(4) {
            let record = BaseRecord::<(), _>::to("orders").partition(partition).payload("value");
            producer.send(record).map_err(|it| it.0).expect("queued");
        }
        producer.flush(TIMEOUT).expect("acknowledged");
        producer
    };
    let _running: Vec<_> = (0..160).map(start).collect();
    assert_even("requests of shards", &by_shard(&listener, "millrace_shard_requests_total"));
    let logs = logs(&broker);
    assert_even("bytes of disks", &Vec::from_iter(logs.iter().map(|it| it.values().sum())));
    assert_even("batches of disks", &Vec::from_iter(logs.iter().map(|it| it.len() as u64)));
    let size =
        |it: &Value| logs.iter().find_map(|all| all.get(&format!("orders-{}", it["partition"])));
    let of_shard = |it: &Value| items(&it["replicas"]).iter().filter_map(size).sum();
    assert_even(
        "bytes of shards",
        &Vec::from_iter(items(&json(&broker, "cluster load")).iter().map(of_shard)),
    );
}

/// Moves all partitions of `topic` to the first log directory.
fn crowd(broker: &Broker, topic: &str) {
    let first = broker.data_dir().to_string_lossy();
    done(broker, &["topics", "move", "--topic", topic, "--to", &first], "");
    eventually("all have moved", || {
        counts(broker, topic)[1..].iter().all(|it| *it == 0).then_some(())
    });
}

#[test]
fn balance_evens_out_the_disks_of_a_broker_by_count_bytes_and_load() {
    let (options, _folders) = with_disks(2, 3);
    let broker = Broker::start(options);
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    connection.create_topic("orders", 6).expect("created");
    for (round, by) in (1..).zip(["replicas", "bytes"]) {
        (0..6).for_each(|it| _ = connection.produce("orders", it, &[7; 9_000]).expect("stored"));
        crowd(&broker, "orders");
        let plan = json(&broker, &format!("cluster balance --by {by} --dry-run"));
        assert_eq!((items(&plan["log_dir_moves"]).len(), counts(&broker, "")), (4, vec![6, 0, 0]));
        let printed = done(&broker, &["cluster", "balance", "--by", by, "--throttle", "9MiB"], "");
        assert!(printed.contains("Plan: move 4 replicas to other log directories"), "{printed}");
        assert_eq!(counts(&broker, ""), [2; 3]);
        assert!(items(&json(&broker, "cluster balance")["log_dir_moves"]).is_empty());
        assert!((0..6).all(|it| connection.end_offset("orders", it).expect("served") == round));
    }
    crowd(&broker, "orders");
    eventually("the busy partitions are on different disks", || {
        (0..9).for_each(|it| {
            _ = connection.produce("orders", it % 3, &[7; 900_000]).expect("stored")
        });
        json(&broker, "cluster balance --by load");
        let is_busy =
            |name: &&String| ["orders-0", "orders-1", "orders-2"].contains(&name.as_str());
        logs(&broker).iter().all(|it| it.keys().filter(is_busy).count() == 1).then_some(())
    });
}

#[test]
fn health_names_a_disk_that_fills_beside_an_empty_one() {
    if !may_mount() {
        return;
    }
    let disks = [(); 2].map(|()| Mount::xfs(320, false));
    let paths = disks.each_ref().map(|it| it.path().join("data"));
    let broker = Broker::start(on(&[&paths[0], &paths[1]]).with_shards(1));
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    connection.create_topic("orders", 4).expect("created");
    crowd(&broker, "orders");
    let notes = || json(&broker, "cluster health")["notes"].to_string();
    let note = eventually("the disk fills", || {
        (0..20).for_each(|it| {
            _ = connection.produce("orders", it % 4, &[7; 500_000]).expect("stored")
        });
        Some(notes()).filter(|it| it.contains("% full"))
    });
    assert!(
        note.contains(&*paths[0].to_string_lossy()) && note.contains("balance --by bytes"),
        "{note}"
    );
    done(&broker, &["cluster", "balance", "--by", "bytes"], "");
    assert_eq!(counts(&broker, "orders"), [2, 2]);
    eventually("the note is gone", || (!notes().contains("% full")).then_some(()));
}

#[test]
fn the_load_names_the_heaviest_partition_and_client_as_text() {
    let (options, _folders) = with_disks(4, 2);
    let broker = Broker::start(options);
    Connection::open(broker.address())
        .and_then(|mut it| it.create_topic("orders", 4))
        .expect("created");
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer =
        config.set("client.id", "web\x1b[2J\n1").create().expect("a producer");
    let table = eventually("the load shows", || {
        let record = BaseRecord::<(), [u8]>::to("orders").partition(2).payload(&[7; 200_000]);
        producer
            .send(record)
            .map_err(|it| it.0)
            .and_then(|()| producer.flush(TIMEOUT))
            .expect("stored");
        Some(done(&broker, &["cluster", "load"], ""))
            .filter(|it| it.contains("web") && it.contains("orders-2"))
    });
    assert!(table.lines().count() == 5 && !table.contains('\x1b'), "{table}");
    let clients = done(&broker, &["cluster", "load", "--clients"], "");
    assert!(clients.contains("ANONYMOUS") && !clients.contains('\x1b'), "{clients}");
    let replicas = done(&broker, &["cluster", "load", "--topic", "orders"], "");
    let rows: Vec<Vec<_>> =
        replicas.lines().skip(1).map(|it| it.split_whitespace().collect()).collect();
    let mut shards: Vec<_> = rows.iter().map(|it| it[4]).collect();
    shards.sort_unstable();
    assert_eq!(shards, ["0", "1", "2", "3"], "{replicas}");
    assert!(
        rows.iter().all(|it| Path::new(it[8]).join(format!("orders-{}", it[1])).is_dir()),
        "{replicas}"
    );
}
