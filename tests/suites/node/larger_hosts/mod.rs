//! Many shards and nodes on a small host: no record is lost, and links, threads, memory and
//! messages follow the formulas in `docs/design/scaling.md`. With `--nocapture` the tests print the
//! counts.

mod cluster;
mod counts;
mod moves;
mod placement;
mod single_node;

use std::net::SocketAddr;

use millrace_tests::wire::Connection;

const METRICS_LISTENER: &str = "millrace.metrics.listener";

/// Measuring consumer lag would send messages between shards.
const NO_LAG: (&str, &str) = ("millrace.metrics.lag.interval.ms", "0");

const IN_TURN: (&str, &str) = ("millrace.connections.placement", "round-robin");

/// Writes a record to each of `partitions` from each shard of a broker, and returns their number.
/// The broker needs [`IN_TURN`], and nobody else may connect meanwhile.
fn produce_from_each_shard(
    broker: SocketAddr,
    shards: u64,
    topic: &str,
    partitions: &[i32],
) -> u64 {
    for _ in 0..shards {
        let mut connection = Connection::open(broker).expect("it accepts");
        for partition in partitions {
            connection.produce(topic, *partition, b"value").expect("acknowledged");
        }
    }
    shards * partitions.len() as u64
}
