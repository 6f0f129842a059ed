//! Many connections overload a thousand partitions, with small batches in large requests.

use std::{io, net::SocketAddr, thread};

use millrace_tests::{
    cluster::eventually,
    cluster_records::batch,
    imitated::Model,
    speed::TIMEOUT,
    wire::{ApiKey, Connection, Reader, Writer},
};

use super::rig::{ROTATED, Rig};

const PARTITIONS_PER_NODE: i32 = 334;
const CONNECTIONS_PER_NODE: i32 = 20;
const REQUESTS_PER_CONNECTION: i32 = 10;
const IN_FLIGHT: i32 = 5;
const BATCHES_PER_REQUEST: i32 = 64;
const BATCH_BYTES: usize = 16_000;

/// Sends one connection's requests to the partitions that `node` leads. Returns how many batches
/// were refused.
fn produce(
    address: SocketAddr,
    node: i32,
    connection: i32,
    value_bytes: usize,
) -> io::Result<usize> {
    let mut link = Connection::open(address)?;
    link.stream().set_read_timeout(Some(TIMEOUT))?;
    link.stream().set_write_timeout(Some(TIMEOUT))?;
    let batch = batch((-1, -1), &[("", &"v".repeat(value_bytes))]);
    let mut refused = 0;
    for request in 0..REQUESTS_PER_CONNECTION {
        if request >= IN_FLIGHT {
            refused += refused_batches(&mut link)?;
        }
        let (mut body, first) = (Writer::default(), (connection + request) * BATCHES_PER_REQUEST);
        body.i16(-1).i16(-1).i32(30_000).i32(1).string("wide").i32(BATCHES_PER_REQUEST);
        for led in first..first + BATCHES_PER_REQUEST {
            body.i32(led % PARTITIONS_PER_NODE * 3 + node - 1);
            body.i32(batch.len().try_into().expect("small")).bytes.extend_from_slice(&batch);
        }
        link.send(ApiKey::Produce, 7, &body.bytes)?;
    }
    (0..IN_FLIGHT).try_fold(refused, |sum, _| Ok(sum + refused_batches(&mut link)?))
}

fn refused_batches(link: &mut Connection) -> io::Result<usize> {
    let (_, response) = link.receive()?;
    let (mut fields, mut refused) = (Reader::new(&response), 0);
    let (_topics, _name) = (fields.i32()?, fields.string()?);
    for _ in 0..fields.array_length()? {
        let (_partition, error) = (fields.i32()?, fields.i16()?);
        refused += usize::from(error != 0);
        let (_offset, _append_time, _log_start) = (fields.i64()?, fields.i64()?, fields.i64()?);
    }
    Ok(refused)
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn an_overload_of_a_thousand_partitions_shrinks_no_isr() {
    let devices = [Some(Model { mb_per_s: 125, ..Model::SERVER }); 3];
    let Some(mut rig) = Rig::start(&devices, &[]) else { return };
    rig.cluster.create_topic("wide", &ROTATED.repeat(PARTITIONS_PER_NODE as usize), &[]);
    let nodes = rig.cluster.brokers();
    // A partition acknowledges a record only after all its replicas have been created.
    for (node, address) in (1..).zip(&nodes) {
        eventually("all are ready", || produce(*address, node, 0, 1).ok().filter(|it| *it == 0));
    }
    rig.cluster.wait_for_isr("wide", &[1, 2, 3]);
    let before = rig.isr_shrinks();
    let connections = (1..).zip(nodes).flat_map(|(node, address)| {
        (0..CONNECTIONS_PER_NODE)
            .map(move |it| thread::spawn(move || produce(address, node, it, BATCH_BYTES)))
    });
    let mut refused = 0;
    for connection in connections.collect::<Vec<_>>() {
        refused += connection.join().expect("no panic").expect("the connection stays open");
    }
    assert_eq!((rig.isr_shrinks() - before, refused), (0, 0), "ISR shrinks and refused batches");
}
