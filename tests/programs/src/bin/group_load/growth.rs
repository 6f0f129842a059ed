//! What a number of connections or groups costs a fresh broker, for `bench/growth.sh`.
//!
//! Each step prints a tab-separated row: subject, step, count, seconds, the broker's CPU seconds,
//! and the MiB of data that the broker has beyond those at its start. The work of each step is
//! proportional to the count.

use std::{
    io, thread,
    time::{Duration, Instant},
};

use millrace_tests::{kernel, server::Server, wire::Connection};

use crate::{
    crowd::Crowd,
    member::{Protocol, Topic},
};

const SETTINGS: [(&str, &str); 1] = [("group.initial.rebalance.delay.ms", "0")];

/// Requests of each connection.
const REQUESTS: usize = 10;

/// As many partitions as a group has members.
const TOPIC: Topic = Topic { name: "growth", partitions: 10 };
const MEMBERS: usize = 10;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const COMMITS_PER_GROUP_PER_S: u32 = 50;

/// The length of the steps that run for a fixed time.
const RUN: Duration = Duration::from_secs(3);

struct Steps {
    broker: Server,
    subject: &'static str,
    count: u32,
    empty_bytes: u64,
}

impl Steps {
    fn new(broker: Server, subject: &'static str, count: u32) -> io::Result<Self> {
        let empty_bytes = kernel::anonymous_bytes(broker.pid())?;
        Ok(Self { broker, subject, count, empty_bytes })
    }

    fn measure<T>(&self, step: &str, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let Self { subject, count, .. } = self;
        let pid = self.broker.pid();
        let (before_us, began) = (kernel::cpu_turns(pid)?.0, Instant::now());
        let result = work()?;
        let seconds = began.elapsed().as_secs_f64();
        let cpu = Duration::from_micros(kernel::cpu_turns(pid)?.0.saturating_sub(before_us));
        let bytes = kernel::anonymous_bytes(pid)?.saturating_sub(self.empty_bytes);
        let mib = bytes as f64 / f64::from(1 << 20);
        println!("{subject}\t{step}\t{count}\t{seconds:.3}\t{:.3}\t{mib:.1}", cpu.as_secs_f64());
        Ok(result)
    }
}

/// Opens `count` connections, sends requests on each, and leaves them idle.
pub(crate) fn connections(count: u32) -> io::Result<()> {
    let steps = Steps::new(Server::start_with(&[]), "connections", count)?;
    let connect = |_| {
        let mut link = Connection::open(steps.broker.address())?;
        link.api_versions().map(|_| link)
    };
    let mut links: Vec<_> = steps.measure("connect", || (0..count).map(connect).collect())?;
    let mut round = |_| links.iter_mut().try_for_each(|link| link.api_versions().map(drop));
    steps.measure("requests", || (0..REQUESTS).try_for_each(&mut round))?;
    steps.measure("idle", || {
        thread::sleep(RUN);
        Ok(())
    })
}

/// Has the members of `count` groups join, send heartbeats, commit and leave.
pub(crate) fn groups(count: u32) -> io::Result<()> {
    let broker = Server::start_with(&SETTINGS);
    Connection::open(broker.address())?.create_topic(TOPIC.name, TOPIC.partitions)?;
    crate::await_coordinator(broker.address())?;
    let mut crowd = Crowd::new(broker.address(), Protocol::Classic, TOPIC, HEARTBEAT_INTERVAL)?;
    let steps = Steps::new(broker, "groups", count)?;
    steps.measure("join", || {
        (0..count).try_for_each(|group| crowd.add_group(&format!("growth-{group}"), MEMBERS))?;
        crowd.settle()
    })?;
    crowd.spread();
    steps.measure("heartbeats", || crowd.run_for(RUN))?;
    steps.measure("commits", || crowd.commit(count * COMMITS_PER_GROUP_PER_S, RUN))?;
    steps.measure("leave", || crowd.leave())
}
