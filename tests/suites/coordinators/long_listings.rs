//! A response that lists a whole table is built in steps and encoded off the shard.

use std::{collections::BTreeSet, thread};

use millrace_engine::limits::LISTED_AT_A_TIME;
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    wire::{self, Connection, Reader, Writer},
};

const OFFSET_COMMIT: i16 = 8;
const FIND_COORDINATOR: i16 = 10;
const LIST_GROUPS: i16 = 16;

fn call(link: &mut Connection, key: i16, version: i16, body: &Writer) -> Vec<u8> {
    link.send_raw(&wire::request(key, version, 1, &body.bytes)).expect("sent");
    link.receive().expect("a response").1
}

fn create_group(link: &mut Connection, id: &str) {
    let mut body = Writer::default();
    body.string(id).i32(-1).string("").i64(-1).i32(1).string("t").i32(1).i32(0).i64(0).string("");
    eventually("an offset is committed", || {
        call(link, FIND_COORDINATOR, 0, Writer::default().string(id));
        call(link, OFFSET_COMMIT, 2, &body).ends_with(&[0, 0]).then_some(())
    });
}

#[test]
fn a_long_list_of_groups_is_complete() {
    let broker = Broker::start(Options::default().with("offsets.topic.num.partitions", "2"));
    let address = broker.address();
    let connect = move || Connection::open(address).expect("it listens");
    connect().create_topic("t", 1).expect("created");
    let ids: Vec<_> = (0..LISTED_AT_A_TIME + 100).map(|number| format!("g{number}")).collect();
    thread::scope(|scope| {
        for some in ids.chunks(50) {
            let mut link = connect();
            scope.spawn(move || some.iter().for_each(|id| create_group(&mut link, id)));
        }
    });
    let response = call(&mut connect(), LIST_GROUPS, 0, &Writer::default());
    let mut fields = Reader::new(&response);
    assert_eq!(fields.i16().expect("an error code"), 0);
    let listed = (0..fields.array_length().expect("a count")).map(|_| {
        let (id, _protocol) = (fields.string().expect("an ID"), fields.string().expect("a type"));
        id
    });
    assert_eq!(BTreeSet::from_iter(listed), BTreeSet::from_iter(ids));
}
