//! A client at the controller's node does not starve the admin requests of distant nodes.

use std::{
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use millrace_net::wire::{
    ErrorCode,
    typed::{
        create_topics::{CreatableTopic, CreateTopicsRequest},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};
use millrace_tests::{
    cluster::Cluster,
    cluster_admin::{STEADY, ask},
    exchange::filled,
};

/// Half of the round trip between two nodes.
const DELAY: Duration = Duration::from_millis(25);
const TOPIC: i8 = 2;

/// An address whose connections reach `upstream` with a delay in both directions.
fn distant(upstream: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            if let Ok(far) = TcpStream::connect(&upstream) {
                forward(&near, &far);
                forward(&far, &near);
            }
        }
    });
    address
}

fn forward(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] = [from, to].map(|it| it.try_clone().expect("a descriptor"));
    let (sender, receiver) = mpsc::sync_channel(4_096);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let _closed = sender.send((Instant::now() + DELAY, buffer[..length].to_vec()));
        }
    });
    thread::spawn(move || {
        let _closed = to.set_nodelay(true);
        let _closed = receiver.iter().try_for_each(|(due, bytes)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        let _closed = to.shutdown(Shutdown::Both);
    });
}

fn set_retention(broker: SocketAddr, ms: u64) {
    let (name, value) = ("retention.ms".into(), Some(ms.to_string().into()));
    let resources = vec![filled!(AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: "busy".into(),
        configs: vec![filled!(AlterableConfig { name: name, value: value })]
    })];
    ask(broker, 1, &filled!(IncrementalAlterConfigsRequest { resources: resources }), |_| ());
}

fn create(broker: SocketAddr, name: String) -> ErrorCode {
    let topic =
        filled!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
    let request = filled!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000 });
    ask(broker, 5, &request, |it| ErrorCode::from_i16(it.topics[0].error_code))
}

#[test]
#[ignore = "a turn lasts 1 s, so it needs an idle host"]
fn distant_nodes_create_topics_while_the_controllers_node_keeps_changing_a_setting() {
    let (mut cluster, mut voters) = (Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY), Vec::new());
    for (id, node) in (1..).zip(cluster.nodes()) {
        let (clients, peers) = node.setting("listeners").split_once("CONTROLLER://").expect("two");
        let address = distant(peers.to_owned());
        let advertised = format!("{clients}CONTROLLER://{address}");
        node.set("advertised.listeners", &advertised);
        voters.push(format!("{id}@{address}"));
    }
    cluster.nodes().iter_mut().for_each(|it| it.set("controller.quorum.voters", &voters.join(",")));
    cluster.start_all();
    let controller = cluster.wait_for_voters(&[1, 2, 3]);
    cluster.create_topic("busy", &[&[controller]], &[]);
    let (near, brokers) = (cluster.node(controller).address(), cluster.brokers());
    let creating = thread::spawn(move || {
        for (number, far) in (0..8).zip(brokers.iter().filter(|it| **it != near).cycle()) {
            let start = Instant::now();
            assert_eq!(create(*far, format!("topic-{number}")), ErrorCode::None);
            println!("topic {number} took {:?}", start.elapsed());
        }
    });
    // With two clients, the next change is always waiting.
    thread::scope(|scope| {
        for first in [1_000_000, 2_000_000] {
            let values = (first..).take_while(|_| !creating.is_finished());
            scope.spawn(move || values.for_each(|ms| set_retention(near, ms)));
        }
    });
    creating.join().expect("every topic is created");
}
