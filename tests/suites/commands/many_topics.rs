//! The work of `millrace consume` for each batch does not grow with the number of partitions.

use std::{io, process::Stdio, thread};

use millrace_tests::{
    broker::{Broker, Options, binary, millrace},
    kernel::cpu_us,
    wire::Connection,
};

const TOPICS: usize = 20;
const PARTITIONS: i32 = 10;
const BATCHES_EACH: usize = 10;
const RECORDS: usize = TOPICS * PARTITIONS as usize * BATCHES_EACH;

/// Reads all records, and returns the command's CPU time in microseconds.
fn consume(broker: &Broker, until: &str) -> u64 {
    let mut command = millrace(binary());
    command.args(["consume", "--include", "t.*", "--from-beginning", until]);
    command.args(["--bootstrap-server", &broker.bootstrap()]).stdout(Stdio::piped());
    let mut process = command.spawn().expect("it starts");
    let printed = io::read_to_string(process.stdout.take().expect("piped")).expect("text");
    let used_us = cpu_us(process.id()).expect("it has not been reaped");
    assert!(process.wait().expect("our own child").success());
    assert_eq!(printed.lines().count(), RECORDS);
    used_us
}

#[test]
#[ignore = "timed: compares two CPU times"]
fn stopping_at_the_end_of_many_partitions_costs_about_as_much_as_counting_records() {
    let broker = Broker::start(Options::default());
    thread::scope(|scope| {
        for topic in (0..TOPICS).map(|number| format!("t{number}")) {
            let mut link = Connection::open(broker.address()).expect("it listens");
            scope.spawn(move || {
                let settings = [("retention.ms", "-1")];
                link.create_topic_with(&topic, PARTITIONS, &settings).expect("created");
                for partition in (0..BATCHES_EACH).flat_map(|_| 0..PARTITIONS) {
                    link.produce(&topic, partition, b"value").expect("acknowledged");
                }
            });
        }
    });
    // Both sides are CPU time on the same host. One undisturbed pair is enough.
    let is_cheap = |_| {
        let counting_us = consume(&broker, &format!("--max-messages={RECORDS}"));
        let ending_us = consume(&broker, "--exit-at-end");
        println!("{ending_us} us against {counting_us} us");
        ending_us <= 4 * counting_us + 200_000
    };
    assert!((0..3).any(is_cheap));
}
