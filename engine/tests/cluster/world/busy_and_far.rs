//! Slow links and capped disks. A replica that makes progress must not leave an ISR, and one that
//! was down must return under a load that its link can carry.

use std::{cell::Cell, rc::Rc};

use millrace_engine::{
    meta::{Command, NewTopic},
    notice::{self, Level},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use super::{STEP_MS, Summary, World, large_batches::batch_of};
use crate::{
    clients::{self, Encode},
    machine::{Ending, VOTERS},
    network::SlowLink,
    run_seeds,
};

const BULK_TOPIC: &str = "bulk";

/// The settings that the seed would otherwise choose.
const DEFAULTS: [&str; 4] = [
    "min.insync.replicas=2",
    "millrace.broker.silence.max.ms=2500",
    "millrace.replica.blocking.max.ms=2500",
    "replica.lag.time.max.ms=30000",
];

/// A load that sends a batch whenever one is acknowledged.
struct Backfill {
    encode: Encode,
    in_flight: usize,
    duration_ms: usize,
    /// The longest time without an acknowledgement for a light topic.
    pause_ms: usize,
}

impl World {
    fn with_bulk_topic(
        seed: u64,
        replicas: &[&[i32]],
        link: Option<SlowLink>,
    ) -> Result<Self, String> {
        notice::set_level(if crate::is_verbose() { Level::Info } else { Level::Fatal });
        let mut world = Self::with_machines(seed, &DEFAULTS, Some(VOTERS));
        world.disk_speed = 100;
        link.inspect(|link| world.wires.slow_down(*link));
        world.form()?;
        let lists = replicas.iter().map(|ids| ids.iter().copied().map(NodeId).collect());
        let topic = NewTopic::with_defaults(BULK_TOPIC);
        world.submit(Command::CreateTopic(NewTopic {
            assignments: (0..).zip(lists).collect(),
            ..topic
        }));
        world.run_until("the topic exists", |it| {
            it.image.iter().any(|it| it.topic(BULK_TOPIC).is_some())
        })?;
        world.run_at_most(2_000, |_| false)?;
        world.run_until("all ISRs are full", Self::has_full_isrs)?;
        Ok(world)
    }

    fn has_full_isrs(&self) -> bool {
        let mut partitions =
            self.image.iter().flat_map(|it| it.topics()).flat_map(|it| &it.partitions);
        partitions.all(|it| it.isr.len() == it.replicas.len())
    }

    /// Runs the load, and then until all of it is acknowledged. Returns the number of its batches.
    fn backfill(&mut self, load: &Backfill) -> Result<usize, String> {
        let (acknowledged, end_ms) = (Rc::new(Cell::new(0)), self.now_ms + load.duration_ms);
        let mut sent = 0;
        let mut light: Vec<_> =
            self.loads.iter().map(|it| (it.acknowledged(), self.now_ms)).collect();
        while self.now_ms < end_ms || acknowledged.get() < sent {
            let image = self.image.clone().expect("the cluster has formed");
            let topic = image.topic(BULK_TOPIC).expect("it was created");
            if self.now_ms < end_ms && sent - acknowledged.get() < load.in_flight {
                let (at, count) = (sent % topic.partitions.len(), acknowledged.clone());
                let partition = PartitionIndex(at.try_into().expect("small"));
                let (id, name) = (TopicPartition { topic: topic.id, partition }, (-1, -1));
                let done = move |_| count.update(|count| count + 1);
                clients::produce(
                    self.machine(topic.partitions[at].leader),
                    id,
                    (load.encode, name),
                    -1,
                    done,
                );
                sent += 1;
            }
            self.step()?;
            for (it, (count, since_ms)) in self.loads.iter().zip(&mut light) {
                if std::mem::replace(count, it.acknowledged()) < *count {
                    *since_ms = self.now_ms;
                }
            }
            let problem = match () {
                () if !self.has_full_isrs() => "a replica that makes progress has left an ISR",
                () if light.iter().any(|it| self.now_ms > it.1 + load.pause_ms) => {
                    "a light topic waits"
                }
                () if self.now_ms > end_ms + 30_000 => "the backfill does not end",
                () => continue,
            };
            return Err(format!("{} ms: {problem}: {}", self.now_ms, Summary(self)));
        }
        Ok(sent)
    }

    fn restart_and_rejoin(&mut self, at: usize) -> Result<u64, String> {
        self.machines[at].end(Ending::Kill, self.random.bits());
        self.run_until("it leaves the ISRs", |it| !it.has_full_isrs())?;
        self.machines[at].start(&mut self.random);
        self.run_until("it returns under load", |it| it.is_online() && it.has_full_isrs())?;
        self.is_loaded = false;
        self.check_logs()
    }
}

fn behind_slow_link(seed: u64, bytes_per_ms: usize, load: &Backfill) -> Result<u64, String> {
    let mut world = World::with_bulk_topic(seed, &[&[1, 2, 3][..], &[2, 1, 3]].repeat(3), None)?;
    let round_trip_ms = [300, 150, 30, STEP_MS][usize::try_from(seed % 4).expect("small")];
    world.wires.slow_down(SlowLink { node: 2, round_trip_ms, bytes_per_ms });
    world.backfill(load)?;
    world.restart_and_rejoin(2)
}

#[test]
fn a_follower_behind_a_slow_link_stays_in_sync_and_returns_after_a_restart() {
    let load = Backfill {
        encode: batch_of::<16_000>,
        in_flight: 400,
        duration_ms: 6_000,
        pause_ms: 2_000,
    };
    run_seeds("behind_a_slow_link", 4, |seed| behind_slow_link(seed, 1_500, &load));
}

#[test]
fn a_batch_that_needs_its_link_for_longer_than_any_timeout_is_copied() {
    let load = Backfill {
        encode: batch_of::<1_000_000>,
        in_flight: 1,
        duration_ms: 1_000,
        pause_ms: 20_000,
    };
    run_seeds("needs_its_link", 2, |seed| behind_slow_link(seed, 150, &load));
}

/// The third node has twice the load of the others, and all disks have the same cap.
fn with_one_node_at_its_cap(seed: u64) -> Result<u64, String> {
    let mut world = World::with_bulk_topic(seed, &[&[1, 3][..], &[2, 3]].repeat(24), None)?;
    world.machines.iter_mut().for_each(|machine| machine.cap_disk(2));
    let encode = batch_of::<8_000>;
    world.backfill(&Backfill { encode, in_flight: 400, duration_ms: 8_000, pause_ms: 3_000 })?;
    world.restart_and_rejoin(2)
}

#[test]
fn the_only_node_that_reaches_the_cap_of_its_disk_stays_in_sync() {
    run_seeds("reaches_the_cap", 2, with_one_node_at_its_cap);
}

/// With this seed, the other disks have almost no queue.
#[test]
fn a_node_at_its_cap_is_not_slow_beside_nodes_with_half_its_load() {
    with_one_node_at_its_cap(1_799_581_066).unwrap_or_else(|violation| panic!("{violation}"));
}

/// Simulated links report no round trip, like TCP proxies, so their window stays at 4 MiB.
#[test]
fn light_topics_reserve_nothing_of_a_distant_link() {
    run_seeds("reserve_nothing", 2, |seed| {
        let link = SlowLink { node: 2, round_trip_ms: 80, bytes_per_ms: 100_000 };
        let mut world = World::with_bulk_topic(seed, &[&[1, 2, 3]], Some(link))?;
        let encode = batch_of::<140_000>;
        let load = Backfill { encode, in_flight: 24, duration_ms: 2_000, pause_ms: 2_000 };
        let mb_per_s = world.backfill(&load)? * 140 / load.duration_ms;
        if mb_per_s >= 20 { Ok(0) } else { Err(format!("the bulk topic gets {mb_per_s} MB/s")) }
    });
}

#[test]
fn a_snapshot_that_needs_its_link_for_longer_than_any_timeout_arrives() {
    run_seeds("a_snapshot_that_needs", 2, |seed| {
        notice::set_level(if crate::is_verbose() { Level::Info } else { Level::Fatal });
        let settings = [&DEFAULTS[..], &["millrace.quorum.snapshot.entries=5"]].concat();
        let mut world = World::with_machines(seed, &settings, Some(VOTERS));
        world.form()?;
        world.is_loaded = false;
        world.machines[2].end(Ending::Kill, seed);
        world.run_until("it leaves the ISRs", |it| !it.has_full_isrs())?;
        let replicas: Vec<_> = (0..4_000).map(|partition| format!("{partition}:1")).collect();
        let setting = ("leader.replication.throttled.replicas".into(), Some(replicas.join(",")));
        for name in (0..16).map(|number| format!("large-{number}")) {
            let (assignments, configs) = (vec![(0, vec![NodeId(1)])], [setting.clone()].into());
            let topic = NewTopic { assignments, configs, ..NewTopic::with_defaults(&name) };
            world.submit_at(0, Command::CreateTopic(topic));
            world
                .run_until("it exists", |it| it.image.iter().any(|it| it.topic(&name).is_some()))?;
        }
        world.wires.slow_down(SlowLink { node: 2, round_trip_ms: 150, bytes_per_ms: 60 });
        world.machines[2].start(&mut world.random);
        world.run_until("it is online", World::is_online).map(|()| 0)
    });
}
