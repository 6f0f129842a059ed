//! Requests that wait or are queued while their client loses its access.

use std::time::{Duration, Instant};

use millrace_net::wire::ApiKey;
use millrace_tests::{
    cluster::eventually,
    wire::{self, Connection, Writer},
};

use super::rig::{AUTHORIZER, Client, PLAIN, Rig};

const SESSION: Duration = Duration::from_secs(1);

/// A Fetch of "orders" from offset 0 that waits a minute for a record.
pub(crate) fn waiting_fetch() -> Vec<u8> {
    let mut body = Writer::default();
    body.i32(-1).i32(60_000).i32(1).i32(1 << 20).u8(0);
    body.i32(1).string("orders").i32(1).i32(0).i64(0).i32(1 << 20);
    wire::request(ApiKey::Fetch.code(), 4, 1, &body.bytes)
}

fn with_topic(settings: &[(&str, &str)]) -> (Rig, Connection) {
    let mut rig = Rig::start("SASL_PLAINTEXT", &[&PLAIN[..], settings].concat());
    let mut admin = Connection::open(rig.node().address()).expect("it listens");
    admin.create_topic("orders", 1).expect("created");
    (rig, admin)
}

/// Sends `requests` in a new session, and returns after that session has ended.
fn send_and_expire(rig: &Rig, requests: &[u8]) -> Client {
    let mut client = Client::plain(rig.secure);
    client.log_in("PLAIN", "app", "hunter2-app").expect("logged in");
    let start = Instant::now();
    client.send(requests);
    eventually("the session ends", || (start.elapsed() > SESSION).then_some(()));
    client
}

#[test]
fn waiting_fetches_get_no_record_that_is_written_after_the_session() {
    let (rig, mut admin) = with_topic(&[("connections.max.reauth.ms", "1000")]);
    let mut client = send_and_expire(&rig, &waiting_fetch().repeat(12));
    admin.produce("orders", 0, b"too late").expect("written");
    client.send(&waiting_fetch());
    assert!(!client.read_to_end().contains("too late"));
}

#[test]
fn requests_that_are_queued_beyond_the_session_do_not_run() {
    let delay = ("group.initial.rebalance.delay.ms", "1500");
    let (rig, mut admin) = with_topic(&[("connections.max.reauth.ms", "1000"), delay]);
    admin.create_topic("__consumer_offsets", 1).expect("created");
    // The group's delay holds the connection for longer than the session lasts.
    let mut join = Writer::default();
    join.string("g").i32(30_000).string("").string("consumer").i32(1).string("range").i32(0);
    let mut other = Client::plain(admin.stream().peer_addr().expect("connected"));
    eventually("the coordinator is loaded", || {
        let mut heartbeat = Writer::default();
        let body = &heartbeat.string("g").i32(1).string("m").bytes;
        let response = other.call(ApiKey::Heartbeat, 0, body).ok()?;
        (response == [0, 25]).then_some(())
    });
    let join = wire::request(ApiKey::JoinGroup.code(), 0, 1, &join.bytes);
    let mut delete = Writer::default();
    let body = &delete.i32(1).string("orders").i32(60_000).bytes;
    let delete = wire::request(ApiKey::DeleteTopics.code(), 1, 2, body);
    let mut client = send_and_expire(&rig, &[join, delete].concat());
    let responses = (0..2).take_while(|_| client.frame().is_ok()).count();
    assert!(responses < 2, "DeleteTopics has a response");
    assert_eq!(admin.end_offset("orders", 0).ok(), Some(0));
}

#[test]
fn a_waiting_fetch_gets_no_record_that_is_written_after_its_acl_is_removed() {
    let (mut rig, mut admin) = with_topic(&[AUTHORIZER, ("super.users", "User:ANONYMOUS")]);
    let acl = "--allow-principal User:app --operation Read --topic orders";
    rig.run(&format!("acls add {acl}"), "").expect("added");
    let mut client = Client::plain(rig.secure);
    client.log_in("PLAIN", "app", "hunter2-app").expect("logged in");
    client.send(&waiting_fetch());
    rig.run(&format!("acls remove --force {acl}"), "").expect("removed");
    admin.produce("orders", 0, b"too late").expect("written");
    let response = client.frame().expect("a response");
    assert!(!String::from_utf8_lossy(&response).contains("too late"));
}
