//! A client does no work for the partitions that have no records.

use std::time::{Duration, Instant};

use millrace_engine::{
    config::{BrokerConfig, Sources},
    io::runtime::RuntimeOptions,
};

use millrace_net::{
    broker,
    client::{
        admin::{Admin, NewTopic},
        config::{ClientConfig, ConsumerConfig, ProducerConfig},
        consumer::Consumer,
        error::Result,
        producer::DirectProducer,
        visits::take,
    },
};

const PARTITIONS: u8 = 250;
const WAIT: Duration = Duration::from_secs(120);

#[test]
fn a_record_visits_no_idle_partition() -> Result<()> {
    let folder = tempfile::tempdir().expect("a directory");
    let set = vec![
        format!("log.dirs={}", folder.path().display()),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
    ];
    let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
    let running = broker::start(config, RuntimeOptions::for_tests(1)).expect("it starts");
    let address = &running.addresses()[0].to_string();
    let topic = NewTopic { partitions: PARTITIONS.into(), ..NewTopic::new("t") };
    Admin::connect(ClientConfig::new(address))?.create_topic(&topic, false)?;
    let mut producer = DirectProducer::connect(ProducerConfig::new(address), "t")?;
    let mut consumer = Consumer::connect(ConsumerConfig::new(address))?;
    consumer.assign(&Vec::from_iter((0..topic.partitions).map(|it| ("t", it))));
    (0..topic.partitions).try_for_each(|it| consumer.seek("t", it, 0))?;
    let mut counts = Vec::new();
    for key in 0..21 {
        assert!(producer.offer(Instant::now(), Some(&[key]), b"v", &[], ())?);
        while !producer.is_idle() {
            drop(producer.poll(Instant::now() + WAIT)?);
        }
        let sending = take();
        assert_eq!(consumer.poll(WAIT)?[0].key, Some(vec![key]));
        counts.push((sending, take()));
    }
    // The first fetch names all partitions, and so does one after a refresh of the metadata.
    let cheap = counts.iter().filter(|it| (1..50).contains(&it.0) && (1..50).contains(&it.1));
    assert!(counts[0].1 >= PARTITIONS.into() && cheap.count() > 10, "{counts:?}");
    drop((producer, consumer));
    running.stopper()();
    running.wait().expect("a clean stop");
    Ok(())
}
