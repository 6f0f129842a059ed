//! librdkafka producers with default settings and a backlog, beside a light producer. They are not
//! idempotent, so a request that times out in the broker's queues is stored twice.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use millrace_tests::{
    cluster_admin::partitions_at, imitated::Model, relay::Path, wire::Connection,
};
use rdkafka::{
    ClientConfig, ClientContext,
    producer::{BaseRecord, DeliveryResult, ProducerContext, ThreadedProducer},
};

use super::rig::{ROTATED, Rig};

const PARTITIONS: i32 = 12;
const RECORD_BYTES: u16 = 50_000;

/// The bulk bytes that may be acknowledged during an average light request. At 8 MB/s, Kafka with
/// fsync has 9 MB.
const BULK_BYTES_MAX: i64 = 4_000_000;

/// Counts the records of all producers.
#[derive(Clone, Default)]
struct Deliveries {
    acknowledged: Arc<AtomicI64>,
    failed: Arc<AtomicI64>,
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let count = if result.is_ok() { &self.acknowledged } else { &self.failed };
        count.fetch_add(1, Relaxed);
    }
}

fn enqueue(rig: &Rig, records: u16, deliveries: &Deliveries) -> ThreadedProducer<Deliveries> {
    enqueue_with(rig, (records, RECORD_BYTES), &[], deliveries)
}

fn enqueue_with(
    rig: &Rig,
    (records, record_bytes): (u16, u16),
    settings: &[(&str, &str)],
    deliveries: &Deliveries,
) -> ThreadedProducer<Deliveries> {
    let mut config = ClientConfig::new();
    settings.iter().for_each(|(name, value)| _ = config.set(*name, *value));
    config.set("bootstrap.servers", rig.cluster.bootstrap());
    let producer: ThreadedProducer<_> =
        config.create_with_context(deliveries.clone()).expect("a producer");
    let value = vec![7_u8; record_bytes.into()];
    for index in 0..i32::from(records) {
        let record = BaseRecord::<(), _>::to("bulk").partition(index % PARTITIONS).payload(&value);
        producer.send(record).map_err(|(error, _)| error).expect("its queue has room");
    }
    producer
}

/// Returns when all records of so many producers are acknowledged. They send batches of Java's
/// default size, which go through the journal.
pub(super) fn backfill(rig: &Rig, producers: i64, records_each: u16) {
    let deliveries = Deliveries::default();
    let start =
        |_| enqueue_with(rig, (records_each, 15_000), &[("batch.size", "16384")], &deliveries);
    let _running: Vec<_> = (0..producers).map(start).collect();
    while deliveries.acknowledged.load(Relaxed) < producers * i64::from(records_each) {
        assert_eq!(deliveries.failed.load(Relaxed), 0, "bulk records have failed");
        thread::sleep(Duration::from_millis(100));
    }
}

fn stored_records(rig: &mut Rig) -> i64 {
    let partitions = (0..).zip(partitions_at(rig.cluster.node(1).address(), "bulk"));
    let ends = partitions.map(|(index, it)| {
        Connection::open(rig.cluster.node(it.leader).address())?.end_offset("bulk", index)
    });
    ends.map(|it| it.expect("an end offset")).sum()
}

/// Runs until every record is acknowledged, or until more are stored than were sent.
pub(super) fn check_backlog(rig: &mut Rig, replicas: &[&[i32]], producers: i64, records_each: u16) {
    rig.cluster.create_topic("bulk", &replicas.repeat(PARTITIONS as usize / replicas.len()), &[]);
    rig.cluster.create_topic("light", &replicas[..1], &[]);
    let mut light = Connection::open(rig.cluster.node(1).address()).expect("it accepts");
    light.produce("light", 0, b"value").expect("acknowledged");
    let (deliveries, sent) = (Deliveries::default(), producers * i64::from(records_each));
    let _running: Vec<_> =
        (0..producers).map(|_| enqueue(rig, records_each, &deliveries)).collect();
    let acknowledged = || deliveries.acknowledged.load(Relaxed);
    let (mut waits, mut light_errors) = (Vec::new(), 0);
    while acknowledged() < sent && stored_records(rig) <= sent {
        assert_eq!(deliveries.failed.load(Relaxed), 0, "bulk records have failed");
        let before = acknowledged();
        // The queues are still filling before this range, and drain after it.
        if (1..sent * 3 / 4).contains(&before) {
            light_errors += u32::from(light.produce("light", 0, b"value").is_err());
            waits.push((acknowledged() - before) * i64::from(RECORD_BYTES));
        }
        thread::sleep(Duration::from_millis(300));
    }
    assert!(!waits.is_empty(), "no light request ran beside the load");
    // A median would hide a few requests that take most of the run.
    let mean = waits.iter().sum::<i64>() / i64::try_from(waits.len()).expect("few");
    let (extra_copies, shrinks) = (stored_records(rig) - sent, rig.isr_shrinks());
    let found = format!(
        "{extra_copies} extra copies of {sent} records; {shrinks} ISR shrinks; {light_errors} of \
         {} light requests failed, and {mean} bulk bytes were acknowledged during an average one",
        waits.len()
    );
    println!("{found}");
    assert!(
        (extra_copies, shrinks, light_errors) == (0, 0, 0) && mean <= BULK_BYTES_MAX,
        "{found}"
    );
}

/// The backlog takes the device 75 s, and librdkafka retries a request after at most 60 s.
#[test]
#[ignore = "needs root, and takes 90 s"]
fn a_backlog_for_a_slow_disk_is_stored_once_and_a_light_producer_overtakes_it() {
    if let Some(mut rig) = Rig::start(&[Some(Model { mb_per_s: 8, ..Model::BASIC })], &[]) {
        check_backlog(&mut rig, &[&[1]], 12, 1_000);
    }
}

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn a_backlog_for_three_equal_nodes_shrinks_no_isr_and_a_light_producer_overtakes_it() {
    let devices = [Some(Model { mb_per_s: 30, ..Model::BASIC }); 3];
    if let Some(mut rig) = Rig::start(&devices, &[("millrace.shards", "2")]) {
        check_backlog(&mut rig, &ROTATED, 12, 1_200);
    }
}

/// The producer joins an overload, so it is held back while its receive buffer is still small.
#[test]
#[ignore = "needs root and an idle host, and measures rates"]
fn a_distant_producer_that_was_held_back_becomes_as_fast_as_a_new_one() {
    // Only one direction is delayed.
    let path = Path { round_trip_ms: 600, mbit_per_s: 200 };
    let slow = Model { mb_per_s: 3, ..Model::BASIC };
    let Some(mut rig) = Rig::with_distant_clients(path, slow) else { return };
    // In this private network, the producer's send buffer is not the limit.
    std::fs::write("/proc/sys/net/ipv4/tcp_wmem", "4096 16384 33554432").expect("a setting");
    rig.cluster.create_topic("bulk", &[&[1][..]; PARTITIONS as usize], &[]);
    let _others: Vec<_> = (0..4).map(|_| enqueue(&rig, 150, &Deliveries::default())).collect();
    thread::sleep(Duration::from_secs(4));
    let [held_back, new] = [8, 0].map(|overload_s| {
        let deliveries = Deliveries::default();
        let _running = enqueue(&rig, 16_000, &deliveries);
        let records_in = |seconds| {
            let before = deliveries.acknowledged.load(Relaxed);
            thread::sleep(Duration::from_secs(seconds));
            deliveries.acknowledged.load(Relaxed) - before
        };
        records_in(overload_s);
        rig.volume(1).set_model(Model::SERVER);
        records_in(12);
        records_in(5)
    });
    println!("{held_back} records in 5 s, and {new} for a new producer");
    assert!(held_back * 10 >= new * 9 && new > 0, "{held_back} against {new}");
}
