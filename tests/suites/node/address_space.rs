//! The record cache stays within `ulimit -v`.

use millrace_tests::{
    broker::{Broker, Options},
    kernel::Confinement,
    wire::Connection,
};

#[test]
#[ignore = "writes 2.4 GB"]
fn a_broker_writes_more_than_its_address_space_holds() {
    let confinement = Confinement { address_space_bytes: Some(2 << 30), ..Confinement::default() };
    let broker = Broker::start(Options { confinement, ..Options::default() }.with_shards(2));
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("t", 2).expect("created");
    let value = vec![7; 1_000_000];
    for n in 0..2_400 {
        assert!(link.produce("t", n % 2, &value).is_ok(), "after {n} MB: {}", broker.log());
        // The cache grows only for a reader that it has missed.
        link.fetch("t", n % 2, (n / 4).into()).expect("fetched");
    }
    assert!(link.fetch("t", 0, 0).expect("fetched").len() > value.len());
}
