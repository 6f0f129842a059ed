//! Slow and uneven fsyncs on all nodes, or on one. The cluster must be slow, and never down.

use std::{cell::Cell, rc::Rc};

use millrace_engine::{
    meta::{Command, NewTopic},
    shard::reads::{FetchPartition, FetchRules, ReadSpec},
    types::NodeId,
};

use super::{PARTITIONS, Summary, World, sickness::PAUSED};
use crate::machine::Ending;

/// Begins the text of a violation.
pub(crate) const UNREADABLE: &str = "no progress: reads have paused";

/// The shortest and the longest fsync of each kind of slow cluster.
const SYNC_MS: [(usize, usize); 3] = [(600, 3_000), (600, 3_000), (300, 2_000)];

const OBSERVED_MS: usize = 30_000;
const SLOW_DISK_FOUND_MS: usize = 8_000;
const READ_PAUSE_MS: usize = 2_000;

/// Segments roll every few seconds here, so a write may wait for several fsyncs in a row.
const WRITE_PAUSE_MS: usize = 20_000;

impl World {
    pub(super) fn slow_down(&mut self) {
        let range = self.random.pick(&SYNC_MS);
        self.say(format_args!("every fsync takes {range:?} ms"));
        self.machines.iter().for_each(|machine| machine.set_sync_ms(Some(range)));
    }

    fn await_health(&mut self) -> Result<(), String> {
        self.heal();
        self.run_until("all is well", |it| it.is_replicated() && it.quorum_leader().is_some())?;
        self.await_acknowledgements()
    }

    pub(super) fn observe_slowness(&mut self) -> Result<(), String> {
        self.await_health()?;
        self.slow_down();
        let start_ms = self.now_ms;
        let read_ms = [(); PARTITIONS].map(|()| Rc::new(Cell::new(start_ms)));
        let mut written: Vec<_> =
            self.loads.iter().map(|it| (it.acknowledged(), start_ms)).collect();
        for round in 0..OBSERVED_MS / 100 {
            if round % 100 == 10 {
                let topic = NewTopic::with_defaults(&format!("created-at-{}", self.now_ms));
                self.submit(Command::CreateTopic(NewTopic { replication_factor: 1, ..topic }));
            }
            for (at, read_ms) in read_ms.iter().enumerate() {
                self.read_last_record(at, read_ms.clone());
                self.check_pause(UNREADABLE, at, read_ms.get(), READ_PAUSE_MS)?;
            }
            for (at, (count, since_ms)) in written.iter_mut().enumerate() {
                if self.loads[at].acknowledged() > *count {
                    (*count, *since_ms) = (self.loads[at].acknowledged(), self.now_ms);
                }
                self.check_pause(PAUSED, at, *since_ms, WRITE_PAUSE_MS)?;
            }
            self.run_at_most(100, |_| false)?;
        }
        Ok(())
    }

    pub(super) fn observe_slow_election(&mut self) -> Result<(), String> {
        self.await_health()?;
        self.slow_down();
        let at = self.quorum_leader().ok_or("a healthy cluster has lost its controller")?;
        self.say(format_args!("Kill of node {}", at + 1));
        self.machines[at].end(Ending::Kill, self.random.bits());
        self.run_until("a new controller fences the old one", |world| {
            world.image.iter().any(|it| it.unfenced_brokers().len() < world.machines.len())
        })
    }

    pub(super) fn observe_slow_node(&mut self, at: usize) -> Result<(), String> {
        self.await_health()?;
        let node = NodeId(i32::try_from(at + 1).expect("small"));
        self.say(format_args!("every fsync of node {} takes 1,400 ms", node.0));
        self.machines[at].set_sync_ms(Some((1_400, 1_400)));
        let topic = NewTopic::with_defaults(&format!("created-at-{}", self.now_ms));
        self.submit(Command::CreateTopic(NewTopic { assignments: vec![(0, vec![node])], ..topic }));
        let has_given_up =
            |it: &Self| !it.is_online() || it.machines[at].shards().iter().any(|it| it.is_sick());
        self.run_at_most(OBSERVED_MS / 2, has_given_up)?;
        if has_given_up(self) {
            return Err(format!("{UNREADABLE} on the slow node: {}", Summary(self)));
        }
        self.run_until("replicated partitions leave the slow node", |world| {
            (0..world.loads.len()).filter_map(|it| world.state(it)).all(|it| it.1.leader != node)
        })
    }

    pub(super) fn observe_slower_disk(&mut self, at: usize) -> Result<(), String> {
        self.await_health()?;
        let node = NodeId(i32::try_from(at + 1).expect("small"));
        self.say(format_args!("every fsync of node {} takes 200 ms", node.0));
        self.machines[at].set_sync_ms(Some((200, 200)));
        self.run_at_most(SLOW_DISK_FOUND_MS, |it| it.has_isrs_for_slow(node))?;
        self.run_at_most(OBSERVED_MS, |it| !it.has_isrs_for_slow(node))?;
        if !self.has_isrs_for_slow(node) {
            return Err(format!("wrong ISRs for the slow node {}: {}", node.0, Summary(self)));
        }
        self.await_acknowledgements()?;
        self.await_health()
    }

    /// Whether each ISR has all replicas but the `slow` one, and that one only if it is needed.
    fn has_isrs_for_slow(&self, slow: NodeId) -> bool {
        let Some(image) = &self.image else { return false };
        self.loads.iter().all(|load| {
            let (_, state) = load.state(image).expect("the topic exists");
            let is_needed = state.replicas.len() <= load.min_isr(image).max(2);
            state.replicas.iter().all(|it| state.isr.contains(it) == (*it != slow || is_needed))
        })
    }

    fn check_pause(
        &self,
        what: &str,
        at: usize,
        since_ms: usize,
        max_ms: usize,
    ) -> Result<(), String> {
        if self.now_ms - since_ms <= max_ms {
            return Ok(());
        }
        Err(format!("{what} since {since_ms} ms in {}: {}", self.loads[at], Summary(self)))
    }

    /// Fetches a committed record from the leader, and notes the time if that succeeds.
    fn read_last_record(&self, at: usize, read_ms: Rc<Cell<usize>>) -> Option<()> {
        let (partition, state) = self.state(at).filter(|(_, state)| state.leader.0 > 0)?;
        let (machine, now_ms) = (self.machine(state.leader), self.now_ms);
        let read = ReadSpec {
            offset: machine.log_of(partition)?.offsets().high_watermark().0 - 1,
            max_bytes: 1 << 10,
            leader_epoch: -1,
            last_epoch: -1,
            read_committed: false,
            allows_follower: false,
            preferred_replica: -1,
        };
        let rules = FetchRules { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 10 };
        let shard = machine.shard()?;
        machine.spawn(async move {
            let fetched = Box::pin(shard.fetch(&[FetchPartition { partition, read }], rules)).await;
            if !fetched[0].records.is_empty() {
                read_ms.update(|before_ms| before_ms.max(now_ms));
            }
        });
        Some(())
    }
}
