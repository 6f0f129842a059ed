//! Batches with a correct CRC and invalid records, sent to a real broker.

use std::{fs, io, path::Path};

use millrace_engine::batch::Header;
use millrace_tests::{
    broker::{Broker, Options},
    command,
    kernel::Signal,
    wire::{ApiKey, Connection, produce_body, produced_at},
};

const UNREADABLE: [&str; 3] = ["count-too-high", "gzip-cut-short", "lz4-linked-blocks"];
const INVALID_RECORD: &str = "error 87";

fn fixture(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/base/src/batch/fixtures");
    fs::read(folder.join(format!("{name}.bin"))).expect("a fixture")
}

fn start(options: Options) -> (Broker, Connection) {
    // The fixtures' timestamps are fixed, so they may lie in this machine's past or future.
    let options = options.with("log.message.timestamp.after.max.ms", &i64::MAX.to_string());
    let broker = Broker::start(options.with("log.retention.ms", "-1"));
    let mut link = Connection::open(broker.address()).expect("a connection");
    link.create_topic("t", 1).expect("a topic");
    (broker, link)
}

fn opt_out() -> Options {
    Options::default().with("millrace.check.records", "false")
}

fn send(link: &mut Connection, batch: &[u8]) -> io::Result<i64> {
    produced_at(&link.call(ApiKey::Produce, 7, &produce_body("t", 0, batch))?)
}

#[test]
fn an_unreadable_batch_is_refused_by_default_and_uses_no_offsets() {
    let (_broker, mut link) = start(Options::default());
    for name in UNREADABLE {
        let refusal = send(&mut link, &fixture(name)).expect_err(name);
        assert_eq!(refusal.to_string(), INVALID_RECORD, "{name}");
    }
    assert_eq!(link.produce("t", 0, b"valid").expect("accepted"), 0);
}

#[test]
fn an_unset_maximum_timestamp_is_corrected_even_with_the_opt_out() {
    for options in [Options::default(), opt_out()] {
        let (_broker, mut link) = start(options);
        send(&mut link, &fixture("max-timestamp-unset")).expect("accepted");
        let stored = link.fetch("t", 0, 0).expect("readable");
        let header = Header::from_prefix(&stored).expect("a batch");
        assert!(header.base_timestamp_ms > 0);
        assert_eq!(header.max_timestamp_ms, header.base_timestamp_ms);
        assert_eq!(header.crc, crc32c::crc32c(&stored[21..]));
        assert_eq!(link.offset_at("t", 0, header.base_timestamp_ms).expect("a lookup"), 0);
    }
}

#[test]
fn a_stored_unreadable_batch_is_named_by_verify_and_skipped_by_a_lookup_by_time() {
    for name in UNREADABLE {
        let (mut broker, mut link) = start(opt_out());
        send(&mut link, &fixture(name)).expect("accepted with the opt-out");
        let next = link.produce("t", 0, b"valid").expect("accepted");
        assert_eq!(link.offset_at("t", 0, 0).expect(name), next, "{name}");

        assert!(broker.stop(Signal::Terminate).0.success());
        let dir = broker.data_dir().join("t-0");
        let verify = || command::run(&["log", "verify", dir.to_str().expect("text")], "");
        let output = verify();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{name}: {printed}");
        assert!(printed.contains("has invalid records"), "{name}: {printed}");
        assert!(printed.contains(&format!("to offset {next}")), "{name}: {printed}");
    }
}
