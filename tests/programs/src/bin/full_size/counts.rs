//! The run with large counts: topics, partitions, producers and groups.

use std::{
    net::SocketAddr,
    thread,
    time::{Duration, Instant},
};

use millrace_net::{
    client::{
        admin::{Admin, NewTopic},
        config::ClientConfig,
        group::{Committed, Offsets},
    },
    wire::ErrorCode,
};
use millrace_tests::{cluster::eventually, fleet::Fleet, install::Outcome};

use crate::nodes::Nodes;

const TOPICS: usize = 5_000;
const DEAD_GROUPS: usize = 20_000;

/// Each writes to a tenth of the partitions, which makes a million pairs.
const PRODUCERS: usize = 1_000;

const ADMINS: usize = 10;

/// The time in which logs finish their checkpoints, and the time for which idle nodes are measured.
const IDLE_TIME: Duration = Duration::from_secs(30);

pub(crate) fn check(nodes: &mut Nodes, percent: usize, say: &dyn Fn(&str)) -> Outcome<()> {
    let (broker, topics, groups) =
        (nodes.address(1), TOPICS * percent / 100, DEAD_GROUPS * percent / 100);
    in_parallel(broker, topics, &create_topic);
    say(&format!("{topics} topics have two partitions and three replicas each"));
    in_parallel(broker, groups, &|admin, at| {
        let offsets = Offsets::from([((name(at % topics).into(), 0), Committed::at(0))]);
        let commit =
            || admin.alter_group_offsets(&name(at), &offsets).ok().filter(|it| it.is_empty());
        eventually("a group has committed", commit);
    });
    say(&format!("{groups} groups have committed and left"));
    measure_idle(nodes, say)?;
    let fleet = Fleet::new(broker, PRODUCERS, topics / 5);
    for (sequence, victim) in [(0, None), (1, Some(3)), (1, None), (2, None)] {
        let round = thread::scope(|scope| -> Outcome<_> {
            let sending = scope.spawn(|| fleet.send(sequence));
            if let Some(id) = victim {
                thread::sleep(Duration::from_millis(40) * u32::try_from(percent)?);
                say(&format!(
                    "node {id} was killed and took {:.1?} to restart",
                    nodes.kill_and_restart(id)?
                ));
            }
            Ok(sending.join().map_err(|_| "a producer has failed")?)
        })?;
        fleet.assert_stored_once(sequence, &round);
        let (batches, refusals) = (round.offsets.len(), round.refusals.len());
        say(&format!(
            "sequence {sequence}: {batches} batches stored once, after {refusals} refusals"
        ));
        nodes.sample()?;
    }
    match connect(broker).list_groups()?.len() {
        listed if listed == groups => Ok(()),
        listed => Err(format!("{listed} of {groups} groups are left").into()),
    }
}

fn name(number: usize) -> String {
    format!("name-{number}")
}

fn connect(broker: SocketAddr) -> Admin {
    Admin::connect(ClientConfig::new(broker.to_string())).expect("the broker responds")
}

fn create_topic(admin: &mut Admin, number: usize) {
    let replicas = |first: usize| [1, 2, 3, 1, 2][first % 3..][..3].to_vec();
    let assignments = vec![replicas(number), replicas(number + 1)];
    let topic = NewTopic { assignments, ..NewTopic::new(name(number)) };
    eventually("a topic is created", || match admin.create_topic(&topic, false) {
        Ok(_) => Some(()),
        Err(error) => (error.code() == ErrorCode::TopicAlreadyExists).then_some(()),
    });
}

fn in_parallel(broker: SocketAddr, count: usize, work: &(dyn Fn(&mut Admin, usize) + Sync)) {
    thread::scope(|scope| {
        for first in 0..ADMINS {
            scope.spawn(move || {
                let mut admin = connect(broker);
                (first..count).step_by(ADMINS).for_each(|at| work(&mut admin, at));
            });
        }
    });
}

/// Only reports the figures, because they depend on the host.
fn measure_idle(nodes: &mut Nodes, say: &dyn Fn(&str)) -> Outcome<()> {
    thread::sleep(IDLE_TIME);
    nodes.sample()?;
    let (turns, cpu_us, began) = (nodes.long_turns(), nodes.cpu_us()?, Instant::now());
    thread::sleep(IDLE_TIME);
    let share =
        |(after, before): (u64, u64)| (after - before) as f64 / began.elapsed().as_secs_f64() / 1e4;
    let shares: Vec<_> = nodes.cpu_us()?.into_iter().zip(cpu_us).map(share).collect();
    nodes.sample()?;
    let turns = nodes.long_turns() - turns;
    say(&format!("idle for {IDLE_TIME:?}: {shares:.2?} % of a core, {turns} long turns"));
    Ok(())
}
