//! What groups cost that have committed offsets and no members: nothing.
//!
//! Two brokers rest side by side, one with such groups and one without, so that whatever else the
//! host does is the same for both.

use std::{io, net::SocketAddr, thread, time::Duration};

use millrace_net::client::{config::ClientConfig, link::Link};
use millrace_tests::{kernel, line::Line, server::Server, wanted::Wanted, wire::Connection};

use crate::{
    member::{Topic, commit_alone},
    retry,
};

const GROUPS: usize = 1_000;
const TOPIC: Topic = Topic { name: "idle", partitions: 1 };

/// By then a log that was written to has been cared for, see `memory_and_idle`.
const IDLE_AFTER: Duration = Duration::from_secs(16);

const RUN: Duration = Duration::from_secs(15);
const RUNS: usize = 5;

/// How far the two may be from each other: farther apart than two idle brokers are.
const TURNS: Wanted = Wanted::at_most("turns_on_a_cpu_per_s", 1.2);
const CPU: Wanted = Wanted::at_most("cpu_us_per_s", 1.2);

/// See the module.
pub(crate) fn measure() -> io::Result<Vec<Line>> {
    let (with, without) = (Server::start_with(&[]), Server::start_with(&[]));
    for broker in [&with, &without] {
        Connection::open(broker.address())?.create_topic(TOPIC.name, TOPIC.partitions)?;
        crate::await_coordinator(broker.address())?;
    }
    commit(with.address())?;
    thread::sleep(IDLE_AFTER);
    let pids = [with.pid(), without.pid()];
    let (mut cpu, mut turns) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for _ in 0..RUNS {
        let before = look(pids)?;
        thread::sleep(RUN);
        for (side, (before, after)) in before.into_iter().zip(look(pids)?).enumerate() {
            cpu[side].push(per_second(after.0.saturating_sub(before.0)));
            turns[side].push(per_second(after.1.saturating_sub(before.1)));
        }
    }
    let line = |[ours, theirs]: [Vec<f64>; 2], wanted: Wanted| {
        let shows = "an idle broker with 1,000 groups that have offsets and no members, against \
                     one without";
        let (name, figure) = ("idle-groups".to_owned(), wanted.figure);
        Line { name, shows, figure, ours, theirs, wanted: Some(wanted) }
    };
    Ok(vec![line(turns, TURNS), line(cpu, CPU)])
}

/// CPU in microseconds and turns on a CPU of both so far.
fn look(pids: [u32; 2]) -> io::Result<[(u64, u64); 2]> {
    Ok([kernel::cpu_turns(pids[0])?, kernel::cpu_turns(pids[1])?])
}

fn per_second(count: u64) -> f64 {
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    f64::from(count) / RUN.as_secs_f64()
}

/// Commits an offset for each group.
fn commit(address: SocketAddr) -> io::Result<()> {
    let address = address.to_string();
    let mut link = Link::open(&address, &ClientConfig::new(&address)).map_err(io::Error::other)?;
    (0..GROUPS).try_for_each(|number| {
        let group = format!("idle-{number}");
        retry(|| commit_alone(&mut link, &group, TOPIC))
    })
}
