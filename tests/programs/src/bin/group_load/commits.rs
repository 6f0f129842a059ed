//! How long a commit of an offset takes where many come: ours are on the disk when they are
//! acknowledged, Kafka's are not.

use std::{io, net::SocketAddr, time::Duration};

use millrace_tests::{line::Line, wanted::Wanted};

use crate::{
    crowd::Crowd,
    member::{Protocol, Topic},
    pair::Pair,
};

const INTERVAL: Duration = Duration::from_secs(3);
const SETTINGS: [(&str, &str); 1] = [("group.initial.rebalance.delay.ms", "0")];

/// As many partitions as a group has members.
const TOPIC: Topic = Topic { name: "commits", partitions: 10 };
const GROUPS: usize = 10;
const MEMBERS: usize = 10;

/// Commits of all members together.
const PER_SECOND: u32 = 5_000;

/// Ours to Kafka's.
const WANTED: Wanted = Wanted::at_most("p99_ms", 1.0);

/// Of a run, and of its beginning that does not count.
const RUN: Duration = Duration::from_secs(10);
const WARM_UP: Duration = Duration::from_secs(3);

/// Runs of each side before those that count; a JVM wants 60 s.
const WARM_UPS: usize = 4;

/// See the module.
pub(crate) fn measure() -> io::Result<Vec<Line>> {
    let pair = Pair::start(&SETTINGS, &[], TOPIC)?;
    let runs = pair.alternate(WARM_UPS, run)?;
    let [ours, theirs] = runs.figures(|p99| p99.as_secs_f64() * 1e3);
    let shows = "offset commits of 100 members at 5,000/s, from when each was due; ours flushed, \
                 Kafka's not";
    let (name, figure, wanted) = ("commits".to_owned(), WANTED.figure, Some(WANTED));
    Ok(vec![Line { name, shows, figure, ours, theirs, wanted }])
}

/// The time within which 99 of a hundred commits were acknowledged.
fn run(address: SocketAddr, number: usize) -> io::Result<Duration> {
    let mut crowd = Crowd::new(address, Protocol::Classic, TOPIC, INTERVAL)?;
    for group in 0..GROUPS {
        crowd.add_group(&format!("commits-{number}-{group}"), MEMBERS)?;
    }
    crowd.settle()?;
    crowd.commit(PER_SECOND, WARM_UP)?;
    let (times, late) = crowd.commit(PER_SECOND, RUN)?;
    if number >= WARM_UPS && late * 100 > times.len() {
        return Err(io::Error::other(format!("the schedule was not held: {late} were sent late")));
    }
    crowd.leave()?;
    Ok(p99(times))
}

fn p99(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    let at = (times.len() * 99).div_ceil(100).saturating_sub(1);
    times.get(at).copied().unwrap_or(Duration::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_hundred_the_last_but_one_counts() {
        let times = |count: u64| (1..=count).rev().map(Duration::from_millis).collect();
        assert_eq!(p99(times(100)), Duration::from_millis(99));
        assert_eq!(p99(times(1)), Duration::from_millis(1));
        assert_eq!(p99(Vec::new()), Duration::MAX, "no commit is no good one");
    }
}
