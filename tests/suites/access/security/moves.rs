//! A connection keeps its TLS session, its user and the order of its requests when it moves.

use millrace_net::wire::ApiKey;
use millrace_tests::{
    cluster::eventually,
    cluster_records::batch,
    kernel::without_io_uring,
    wire::{self, Connection},
};

use super::rig::{AUTHORIZER, PLAIN, Rig};

const SETTINGS: [(&str, &str); 5] = [
    ("millrace.shards", "3"),
    ("millrace.executor", "native"),
    ("millrace.connections.move.policy", "always"),
    ("millrace.connections.move.interval.ms", "100"),
    AUTHORIZER,
];

fn moves(rig: &Rig) -> u64 {
    let page = minreq::get(format!("http://{}/metrics", rig.metrics));
    let page =
        page.with_header("Authorization", "Basic YWRtaW46aHVudGVyMg==").send().expect("metrics");
    let lines = page.as_str().expect("text").lines();
    let series = lines.filter(|it| it.starts_with("millrace_shard_connections_moved_total{"));
    series.filter_map(|it| it.rsplit_once(' ')?.1.parse::<u64>().ok()).sum()
}

fn numbered_records_arrive_once_and_in_order() {
    let admins = [("super.users", "User:ANONYMOUS;User:admin")];
    let mut rig = Rig::start("SASL_SSL", &[&PLAIN[..], &SETTINGS, &admins].concat());
    let mut admin = Connection::open(rig.node().address()).expect("it listens");
    ["orders", "secret"].iter().for_each(|it| admin.create_topic(it, 1).expect("created"));
    let (idempotent, mut next) = (admin.producer_id().expect("an ID"), 0);
    drop(admin);
    let allow = "acls add --allow-principal User:app --operation Write --topic orders";
    rig.run(allow, "").expect("added");
    let mut client = rig.connect(&[]).expect("a handshake");
    client.log_in("PLAIN", "app", "hunter2-app").expect("logged in");
    for producer in [idempotent, -1] {
        let until = moves(&rig) + 10;
        eventually("the connection has moved often", || {
            let numbers = next..next + 40;
            let request = |number: i32| {
                let value = "x".repeat(1 + number.unsigned_abs() as usize * 7_919 % 30_000);
                let batch =
                    batch((producer, if producer < 0 { -1 } else { number }), &[("", &value)]);
                wire::request(
                    ApiKey::Produce.code(),
                    7,
                    number,
                    &wire::produce_body("orders", 0, &batch),
                )
            };
            let bytes: Vec<u8> = numbers.clone().flat_map(request).collect();
            // The records of TLS end in the middle of requests.
            bytes.chunks(11_000).for_each(|it| client.send(it));
            for number in numbers {
                let response = client.frame().expect("the connection is open");
                assert_eq!(response[..4], number.to_be_bytes());
                assert_eq!(wire::produced_at(&response[4..]).expect("stored"), i64::from(number));
                next += 1;
            }
            (moves(&rig) >= until).then_some(())
        });
    }
    let denied = wire::produce_body("secret", 0, &wire::one_record_batch(b"value"));
    assert!(
        wire::produced_at(&client.call(ApiKey::Produce, 7, &denied).expect("a response")).is_err()
    );
}

#[test]
fn a_moved_connection_keeps_its_session_user_and_order() {
    numbered_records_arrive_once_and_in_order();
}

#[test]
fn a_moved_connection_keeps_its_session_user_and_order_on_epoll() {
    without_io_uring(numbered_records_arrive_once_and_in_order);
}
