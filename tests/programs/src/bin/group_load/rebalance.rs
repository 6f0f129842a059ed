//! How soon a group has a new assignment after a member has come or gone.
//!
//! Members report every 100 ms here, one after the other, and hear of it no sooner, so that no
//! broker needs less. With the 3 s of real ones no two brokers would differ.

use std::{io, net::SocketAddr, time::Duration};

use millrace_tests::{line::Line, wanted::Wanted};

use crate::{
    crowd::Crowd,
    member::{Protocol, Topic},
    pair::Pair,
};

const INTERVAL: Duration = Duration::from_millis(100);

/// The same for the consumer protocol, and no wait for the first members of a group.
const SETTINGS: [(&str, &str); 3] = [
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.min.heartbeat.interval.ms", "100"),
    ("group.consumer.heartbeat.interval.ms", "100"),
];

/// Kafka would wait for up to a second before it assigns anew.
const ONLY_KAFKA: [(&str, &str); 1] = [("group.consumer.assignment.interval.ms", "0")];

const MEMBERS: usize = 100;
const TOPIC: Topic = Topic { name: "rebalance", partitions: 1_000 };

/// Ours to Kafka's.
const WANTED: Wanted = Wanted::at_most("ms", 1.5);

/// Rounds of each side before those that count.
const WARM_UPS: usize = 3;

/// Between two changes of the group.
const REST: Duration = Duration::from_millis(500);

/// How long a group took to settle.
struct Times {
    leave: Duration,
    join: Duration,
}

/// One of them.
type Time = fn(&Times) -> Duration;

/// Both protocols, each with a member that leaves and one that joins.
pub(crate) fn measure() -> io::Result<Vec<Line>> {
    let pair = Pair::start(&SETTINGS, &ONLY_KAFKA, TOPIC)?;
    let mut lines = Vec::new();
    for protocol in Protocol::BOTH {
        let runs = pair.alternate(WARM_UPS, |address, number| {
            run(address, protocol, &format!("rebalance-{}-{number}", protocol.name()))
        })?;
        let figures: [(&str, Time); 2] =
            [("leave", |times| times.leave), ("join", |times| times.join)];
        for (event, time) in figures {
            let [ours, theirs] = runs.figures(|times| time(times).as_secs_f64() * 1e3);
            let name = format!("rebalance-{}-{event}", protocol.name());
            let shows = "from a member's leave or join until 100 members share 1,000 partitions \
                         anew, heartbeats every 100 ms";
            let (figure, wanted) = (WANTED.figure, Some(WANTED));
            lines.push(Line { name, shows, figure, ours, theirs, wanted });
        }
    }
    Ok(lines)
}

/// One round, with a group of its own.
fn run(address: SocketAddr, protocol: Protocol, group: &str) -> io::Result<Times> {
    let mut crowd = Crowd::new(address, protocol, TOPIC, INTERVAL)?;
    crowd.add_group(group, MEMBERS)?;
    crowd.settle()?;
    crowd.spread();
    crowd.run_for(REST)?;
    crowd.leave_one()?;
    let leave = crowd.settle()?;
    crowd.spread();
    crowd.run_for(REST)?;
    let newcomer = crowd.connect(group)?;
    crowd.add(newcomer)?;
    let join = crowd.settle()?;
    crowd.leave()?;
    Ok(Times { leave, join })
}
