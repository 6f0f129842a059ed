//! Renamed public items of the client library and the benchmark still work under their old paths.

#![expect(deprecated, reason = "the old names are the subject of these tests")]

use std::time::{Duration, Instant};

use millrace_bench::{load::Report, run, target};
use millrace_net::{
    client::{
        admin,
        config::ProducerConfig,
        producer::{self, DirectProducer, accumulator::Accumulator, batch},
        protocol,
    },
    sink,
};

// These compile only if each old name has the same type as its replacement.
const _: fn(admin::Refusals) -> admin::PartitionErrors = |errors| errors;
const _: fn(batch::Passage) -> producer::Timings = |timings| timings;
const _: fn(target::Workshop) -> target::BrokerLauncher = |launcher| launcher;
const _: fn(run::Audience<'_>) -> run::ProgressCallback<'_> = |callback| callback;
const _: fn(&Report) -> Option<String> = Report::unpunctual;
const _: fn(&mut Accumulator, bool) = Accumulator::set_hurry;

#[test]
fn a_record_is_produced_through_the_old_names() {
    let conduct = sink::Conduct { partitions: 1, ..sink::Conduct::default() };
    let address = sink::start(0, conduct).expect("loopback has a free port");
    let config = ProducerConfig::new(address.to_string());
    let mut producer = DirectProducer::connect(config, "t").expect("the sink is listening");
    assert_eq!(producer.offer(Instant::now(), None, b"value", 7), Ok(true));
    let deadline = Instant::now() + Duration::from_secs(60);
    let done = loop {
        assert!(Instant::now() < deadline, "the record was never acknowledged");
        if let Some(done) = producer.turn(deadline).expect("the sockets can be polled").next() {
            break done;
        }
    };
    let (result, records) = done.into_fate();
    assert_eq!(result.map(|appended| appended.base_offset), Ok(0));
    let records: Vec<(i32, producer::Passage)> = records.collect();
    assert!(matches!(records[..], [(7, producer::Passage { batch_records: 1, .. })]));
}

#[test]
fn old_constants_and_functions_return_the_same_values() {
    assert_eq!(batch::Appended::SOMEWHERE, batch::Appended::UNKNOWN_OFFSET);
    assert_eq!(protocol::greeting().client_software_name, "millrace");
}
