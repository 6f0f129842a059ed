//! Connections that never finish a handshake.

use millrace_tests::{cluster::eventually, kernel};

use super::rig::{CLOSED, Client, PLAIN, Rig, assert_fails, wait_for_log};

fn heap_mib(pid: u32) -> u64 {
    kernel::anonymous_bytes(pid).expect("it runs") >> 20
}

#[test]
fn a_thousand_unfinished_handshakes_harm_no_client_and_take_bounded_memory() {
    kernel::raise_descriptor_limit().expect("our own limit");
    let mut rig = Rig::start("SASL_SSL", &PLAIN);
    rig.run("topics create --topic orders", "").expect("created");
    let pid = rig.node().pid();
    let log_in = || {
        let mut client = rig.connect(&[]).expect("TLS");
        client.log_in("PLAIN", "admin", "hunter2").map(|_| client).expect("SASL")
    };
    let (mut good, hello) = (log_in(), Client::session(&rig.authority, &[]).take_pending());
    assert_eq!(good.produce(b"a"), Ok(0));
    // Four records that hold most of a ClientHello of 65,280 bytes.
    let record = [&[22, 3, 1, 0x3c, 0, 1, 0, 0xff, 0], &vec![0; 0x3c00 - 4][..]].concat();
    let (before, mut flood) = (heap_mib(pid), Vec::new());
    for round in 0..10 {
        for kind in 0..100 {
            let (mut client, bytes) = match kind % 20 {
                0 => (Client::plain(rig.secure), Vec::new()),
                1 => (Client::plain(rig.secure), hello.clone()),
                2 => (rig.connect(&[]).expect("TLS"), [0, 0, 0xff, 0].repeat(15_000)),
                _ => (Client::plain(rig.secure), record.repeat(4)),
            };
            client.send(&bytes);
            flood.push(client);
        }
        assert_eq!(good.produce(b"a"), Ok(2 * round + 1));
        assert_eq!(log_in().produce(b"a"), Ok(2 * round + 2));
    }
    let growth = heap_mib(pid).saturating_sub(before);
    println!("the heap has grown by {growth} MiB");
    assert!(growth < 48, "{growth} MiB, for a budget of 32 MiB and over 50 MiB of input");
    wait_for_log(rig.node(), "too many connections are waiting to authenticate");
}

#[test]
fn a_login_has_a_deadline_and_its_failures_are_counted() {
    for protocol in ["SSL", "SASL_PLAINTEXT"] {
        let deadline = ("millrace.authentication.timeout.ms", "200");
        let mut rig = Rig::start(protocol, &[PLAIN[0], PLAIN[1], deadline]);
        assert_fails(Client::plain(rig.secure).frame(), CLOSED);
        wait_for_log(rig.node(), "longer than millrace.authentication.timeout.ms");
        let page = || Client::plain(rig.metrics).get("/metrics", "");
        eventually("it is counted", || page().find("authentication_failures_total 1\n"));
    }
}
