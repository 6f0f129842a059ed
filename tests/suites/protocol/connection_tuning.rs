//! The socket buffers that a connection gets, and the shard that serves it.

use std::{
    fs,
    process::Command,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    port::free_ports,
    wire::{Connection, request},
};

const SEND: &str = "socket.send.buffer.bytes";
const RECEIVE: &str = "socket.receive.buffer.bytes";

/// The number after `prefix` that `ss` shows for each connection that matches `filter`.
pub(crate) fn socket_figures(filter: &str, prefix: &str) -> Vec<u64> {
    let output = Command::new("ss").args(["-timnHO", "state", "established", filter]).output();
    let output = output.expect("ss of iproute2 is installed");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    text.split([' ', ',']).filter_map(|word| word.strip_prefix(prefix)?.parse().ok()).collect()
}

/// The port of a voter's controller listener.
pub(crate) fn peer_port(node: &Node) -> u16 {
    node.address().port() - 1
}

/// The send and receive buffers of a producer's connection, and the broker's log.
fn buffers_with(bytes: &str) -> ([u64; 2], String) {
    let broker = Broker::start(Options::default().with(SEND, bytes).with(RECEIVE, bytes));
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    connection.create_topic("orders", 1).expect("created");
    connection.produce("orders", 0, &vec![7; 600_000]).expect("acknowledged");
    let client = connection.stream().local_addr().expect("an address");
    let filter = format!("sport = :{} and dport = :{}", broker.address().port(), client.port());
    // The kernel doubles a size that is set.
    (["tb", "rb"].map(|name| socket_figures(&filter, name)[0] / 2), broker.log())
}

#[test]
fn explicit_socket_buffers_apply_and_those_of_kafkas_stock_file_do_not() {
    assert_eq!(buffers_with("200000").0, [200_000; 2]);
    assert_eq!(buffers_with("90000").0, [90_000; 2]);
    let (sizes, _) = buffers_with("102400");
    assert!(!sizes.contains(&102_400), "{sizes:?}");
}

#[test]
fn a_size_above_the_kernels_cap_is_reported() {
    let ([send, _], log) = buffers_with("2000000000");
    assert!(log.contains("socket.send.buffer.bytes=2000000000 exceeds net.core.wmem_max"), "{log}");
    if log.contains("wmem_max, so the size is automatic") {
        return;
    }
    let limits = fs::read_to_string("/proc/sys/net/ipv4/tcp_wmem").expect("procfs");
    let automatic = limits.split_whitespace().last().and_then(|it| it.parse().ok());
    assert!(Some(2 * send) > automatic, "{send} is less than the kernel would give: {limits}");
}

#[test]
fn explicit_socket_buffers_apply_to_replication() {
    let sizes = [(SEND, "190000"), ("replica.socket.receive.buffer.bytes", "180000")];
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &[&STEADY[..], &sizes].concat());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2]], &[]);
    cluster.append("orders", &[("key", "value")]);
    let port = peer_port(cluster.node(1));
    // A stall of the host can close the link for a moment.
    for (end, name, bytes) in [("sport", "tb", 380_000), ("dport", "rb", 360_000)] {
        eventually(&format!("a link has {name}{bytes}"), || {
            socket_figures(&format!("{end} = :{port}"), name).contains(&bytes).then_some(())
        });
    }
}

/// The connections of each shard, once they add up to `total`.
fn connections_by_shard(metrics: &str, total: u64) -> Vec<u64> {
    eventually("the shards report their connections", || {
        let page = minreq::get(format!("http://{metrics}/metrics")).send().ok()?;
        let lines = page.as_str().ok()?.lines();
        let series = lines.filter(|line| line.starts_with("millrace_shard_connections{"));
        let counts: Vec<u64> =
            series.filter_map(|it| it.rsplit_once(' ')?.1.parse().ok()).collect();
        (counts.iter().sum::<u64>() == total).then_some(counts)
    })
}

/// Keeps the shard of `connection` busy with ApiVersions requests.
fn keep_busy(connection: &mut Connection, time: Duration) {
    let (began, requests) = (Instant::now(), request(18, 0, 1, &[]).repeat(200));
    while began.elapsed() < time {
        connection.send_raw(&requests).expect("sent");
        (0..200).for_each(|_| drop(connection.receive().expect("a response")));
    }
}

#[test]
#[ignore = "needs an idle host"]
fn new_connections_avoid_a_busy_shard_and_a_burst_spreads_evenly() {
    let metrics = format!("127.0.0.1:{}", free_ports(1));
    let options = Options::default().with_shards(2).with("millrace.metrics.listener", &metrics);
    let broker = Broker::start(options.with("millrace.metrics.lag.interval.ms", "0"));
    let connect = || Connection::open(broker.address()).expect("it accepts");
    let mut open = vec![connect()];
    keep_busy(&mut open[0], Duration::from_secs(1));
    for _ in 0..4 {
        keep_busy(&mut open[0], Duration::from_millis(1_200));
        open.push(connect());
    }
    keep_busy(&mut open[0], Duration::from_secs(2));
    let before = connections_by_shard(&metrics, 5);
    assert!(before.contains(&1), "{before:?}");
    open.extend((0..100).map(|_| connect()));
    let after = connections_by_shard(&metrics, 105);
    assert!((46..=54).contains(&(after[0] - before[0])), "{before:?}, then {after:?}");
}
