//! What members cost a broker that do nothing but report.

use std::{io, time::Duration};

use millrace_tests::{kernel, line::Line, server::Server, wanted::Wanted, wire::Connection};

use crate::{
    crowd::Crowd,
    member::{Protocol, Topic},
};

/// `heartbeat.interval.ms`, the default of clients; of the consumer protocol brokers say it, and
/// their default is 5 s.
const INTERVAL: Duration = Duration::from_secs(3);

/// The settings that say so.
const SETTINGS: [(&str, &str); 2] = [
    ("group.consumer.min.heartbeat.interval.ms", "3000"),
    ("group.consumer.heartbeat.interval.ms", "3000"),
];

const TOPIC: Topic = Topic { name: "steady", partitions: 100 };

/// Groups and the members of each.
const SHAPES: [(usize, usize); 2] = [(100, 10), (1, 500)];

/// Of one core, in percent.
const WANTED: Wanted = Wanted::at_most("cpu_percent", 5.0);

/// Lengths of a run and of the rest before the first one, in which each member reports twice.
const RUN: Duration = Duration::from_secs(12);
const REST: Duration = Duration::from_secs(7);
const RUNS: usize = 3;

/// Both protocols in both shapes, each on a fresh broker.
pub(crate) fn measure() -> io::Result<Vec<Line>> {
    let cases = Protocol::BOTH.into_iter().flat_map(|protocol| {
        SHAPES.into_iter().map(move |(groups, members)| (protocol, groups, members))
    });
    cases.map(|(protocol, groups, members)| measure_one(protocol, groups, members)).collect()
}

fn measure_one(protocol: Protocol, groups: usize, members: usize) -> io::Result<Line> {
    let broker = Server::start_with(&SETTINGS);
    Connection::open(broker.address())?.create_topic(TOPIC.name, TOPIC.partitions)?;
    crate::await_coordinator(broker.address())?;
    let mut crowd = Crowd::new(broker.address(), protocol, TOPIC, INTERVAL)?;
    for group in 0..groups {
        crowd.add_group(&format!("steady-{group}"), members)?;
    }
    crowd.settle()?;
    crowd.spread();
    crowd.run_for(REST)?;
    let (mut used, mut own) = (Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let before = [kernel::cpu_us(broker.pid())?, kernel::cpu_us(std::process::id())?];
        crowd.run_for(RUN)?;
        let after = [kernel::cpu_us(broker.pid())?, kernel::cpu_us(std::process::id())?];
        used.push(percent(after[0] - before[0]));
        own.push(percent(after[1] - before[1]));
    }
    if !crowd.is_settled() {
        return Err(io::Error::other("members came and went while nothing was to happen"));
    }
    let name = format!("steady-{}-{groups}x{members}", protocol.name());
    println!("{name}: the members themselves took {own:.1?} % of a core");
    let shows = "CPU of a broker whose groups of so many members send heartbeats every 3 s";
    let (figure, wanted) = (WANTED.figure, Some(WANTED));
    Ok(Line { name, shows, figure, ours: used, theirs: Vec::new(), wanted })
}

/// Of a core over a run.
fn percent(used_us: u64) -> f64 {
    let used = Duration::from_micros(used_us);
    used.as_secs_f64() / RUN.as_secs_f64() * 100.0
}
