//! The start and the end of a run with tiered storage. Some runs end with a restore.

mod faults;

use millrace_engine::{
    config::{Change, Operation, TIER_RESTORE},
    io::{
        buf::Chain,
        fake::{Random, Sim},
    },
    meta::{Command, ConfigResource, PartitionState},
    tier::{self, Backup, Verification},
    types::{Offset, PartitionIndex, TopicPartition},
};

pub(crate) use self::faults::TierFault;
use super::{LIVENESS, RECOVERY_MS, World};
use crate::{
    load::{GROUP, Load},
    machine::Ending,
    node::TIER_INTERVAL_MS,
    store::{Store, Trouble},
    tiers::{PASSING_TOPIC, Tiers},
};

/// The folder of a deleted topic is emptied again after this time.
const SECOND_DELETION_MS: usize = 86_400 * TIER_INTERVAL_MS;

/// The kinds of run with tiered storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TierRun {
    Clean,
    /// Unclean elections may lose whatever the bucket does not have.
    Lossy,
    /// At the end, all disks are wiped, and a new cluster starts from the bucket.
    Restored,
}

impl World {
    /// A world with a store and tiered topics.
    pub(crate) fn with_tiers(seed: u64, run: TierRun) -> Self {
        let mut random = Random::new(!seed);
        let upload = format!("millrace.tier.upload.ms={}", random.pick(&[100, 400, 1_200]));
        let mut world = Self::with_settings(seed, &["millrace.tier.url=file:///x", &upload]);
        let (store, is_lossy) = (Store::new(random.bits()), run == TierRun::Lossy);
        world.machines.iter_mut().for_each(|machine| machine.connect(&store));
        world.loads = Load::tiered(is_lossy);
        world.tiers = Some(Tiers::new(store, &world.loads, is_lossy));
        world.wants_restore = run == TierRun::Restored;
        world
    }

    fn tiers(&self) -> &Tiers {
        self.tiers.as_ref().expect("the run is tiered")
    }

    pub(super) fn is_lossy(&self) -> bool {
        self.tiers.as_ref().is_some_and(|tiers| tiers.is_lossy)
    }

    fn tiered_state(&self, at: usize) -> (TopicPartition, &PartitionState) {
        let state = self.image.as_ref().and_then(|image| self.tiers().readers[at].state(image));
        state.expect("the topic exists")
    }

    /// The faults begin when the bucket has records.
    pub(super) fn start_tiers(&mut self) -> Result<(), String> {
        if self.tiers.is_none() {
            return Ok(());
        }
        self.toggle_passing_topic();
        self.run_until("records are uploaded", |world| {
            world.tiers().readers.iter().any(|it| it.book.borrow().uploaded_end() > Offset(0))
        })
    }

    /// Heals the store, and waits for its late writes and deletions.
    pub(super) fn heal_store(&mut self) -> Result<(), String> {
        let Some(tiers) = &self.tiers else { return Ok(()) };
        self.run_at_most(tiers.store.heal(), |_| false)
    }

    /// The last stable offset of a partition whose replicas are all in sync and committed.
    fn stable_end(&self, at: usize) -> Option<Offset> {
        let (id, state) = self.tiers().readers[at].state(self.image.as_ref()?)?;
        let is_in_sync = state.leader.0 > 0 && state.isr.len() == state.replicas.len();
        let offsets = is_in_sync.then(|| self.machine(state.leader).log_of(id))??.offsets();
        (offsets.high_watermark() == offsets.log_end()).then(|| offsets.last_stable_offset())
    }

    /// The bucket must get all stable records, and both consumers must read them from the start.
    pub(super) fn read_tiers(&mut self) -> Result<(), String> {
        let Some(tiers) = &mut self.tiers else { return Ok(()) };
        tiers.readers.iter().for_each(|reader| reader.rewind());
        tiers.is_hurrying = true;
        for at in 0..tiers.readers.len() {
            self.run_until(&format!("tiered partition {at} is uploaded and read"), |world| {
                let reader = &world.tiers().readers[at];
                let uploaded = reader.book.borrow().uploaded_end();
                world.stable_end(at).is_some_and(|end| end <= uploaded.min(reader.position()))
            })?;
            self.check_book(at);
        }
        self.tiers.iter_mut().for_each(|tiers| tiers.is_hurrying = false);
        self.step()
    }

    /// A truncation after an unclean election can go back beyond all snapshots of the producers.
    fn check_book(&self, at: usize) {
        let ((id, state), book) = (self.tiered_state(at), self.tiers().readers[at].book.borrow());
        book.check_outcomes();
        for &node in state.isr.iter().filter(|_| !self.is_lossy()) {
            let log = self.machine(node).log_of(id);
            let log = log.filter(|log| log.offsets().log_end() == book.uploaded_end());
            log.inspect(|log| book.check_producers(node, &log.active_producers()));
        }
    }

    /// The log of a replica of a load, after the batches that only the bucket has.
    pub(super) fn whole_log(&self, at: usize, log: Chain) -> Chain {
        match self.tiers.as_ref().filter(|_| at < GROUP) {
            Some(tiers) => tiers.readers[at].book.borrow_mut().whole_log(&log),
            None => log,
        }
    }

    pub(super) fn finish_tiers(&mut self) -> Result<(), String> {
        if self.tiers.is_none() {
            return Ok(());
        }
        self.await_clean_bucket()?;
        if self.wants_restore { self.restore() } else { Ok(()) }
    }

    fn verify(&self) -> Result<(Vec<Backup>, Verification), String> {
        let bucket = self.tiers().store.client(None);
        let verified = Sim::new(0).block_on(async move {
            let backups: Result<Vec<_>, _> = tier::backups(&bucket).await?.into_iter().collect();
            let backups = backups?;
            Box::pin(tier::verify(&bucket, &backups, true)).await.map(|found| (backups, found))
        });
        verified.map_err(|error| format!("the bucket cannot be verified: {error}"))
    }

    fn is_passing_topic_tiered(&self) -> bool {
        let image = self.image.as_ref().expect("the cluster has formed");
        image.topic(PASSING_TOPIC).is_some_and(|topic| image.is_tiered(topic))
    }

    /// In the end, the bucket has what the manifests of the existing topics list, and no more.
    fn await_clean_bucket(&mut self) -> Result<(), String> {
        let ahead_ms = i64::try_from(2 * SECOND_DELETION_MS).expect("small");
        self.machines.iter().for_each(|machine| machine.set_clock_ahead(ahead_ms));
        let end_ms = self.now_ms + RECOVERY_MS;
        loop {
            let (backups, found) = self.verify()?;
            if let Some(fault) = found.faults.first() {
                return Err(format!("the bucket has a fault: {fault}"));
            }
            let folders = self.tiers().store.objects().folders();
            let passing = folders.iter().filter(|it| it.starts_with(PASSING_TOPIC));
            let leftovers = [&found.orphans, &found.deleted_folders, &found.unknown_folders];
            if leftovers.iter().all(|it| it.is_empty())
                && (found.pending_objects, backups.len()) == (0, 1)
                && passing.count() == usize::from(self.is_passing_topic_tiered())
            {
                return Ok(());
            }
            if self.now_ms > end_ms {
                return Err(format!("{LIVENESS}: the bucket has leftovers: {found:?}"));
            }
            if self.has_passing_gap() {
                self.toggle_passing_topic();
            }
            self.run_at_most(500, |_| false)?;
        }
    }

    /// Whether a replica of the passing topic starts after the end of the bucket, because the one
    /// that had begun its first upload is gone or may not go on. That needs an operator.
    fn has_passing_gap(&self) -> bool {
        let Some(topic) = self.image.as_ref().and_then(|it| it.topic(PASSING_TOPIC)) else {
            return false;
        };
        let id = TopicPartition { topic: topic.id, partition: PartitionIndex(0) };
        let logs = self.machines.iter().filter_map(|it| it.log_of(id));
        let start = logs.map(|log| log.offsets().log_start().0).max();
        let manifests = self.tiers().store.objects().manifests_of(PASSING_TOPIC);
        matches!(manifests[..], [(_, end)] if start > Some(end))
    }

    /// The bucket has everything by now, so the new cluster must have the same history. Its
    /// producers go on with their sequence numbers.
    fn restore(&mut self) -> Result<(), String> {
        let request = self.verify()?.0[0].request(&[]);
        self.say(format_args!("wipe of all nodes, and restore of {request}"));
        self.machines.iter_mut().for_each(|it| it.end(Ending::Wipe, self.random.bits()));
        (self.image, self.transactions, self.is_restored) = (None, None, true);
        self.loads.truncate(GROUP);
        self.heal();
        self.run_until("a new cluster forms", Self::is_online)?;
        self.run_until("it uses the bucket", |it| it.verify().is_ok_and(|it| it.0.len() == 2))?;
        let change = Change { name: TIER_RESTORE.to_owned(), operation: Operation::Set(request) };
        let (resource, changes) = (ConfigResource::Broker(None), vec![change]);
        self.submit(Command::AlterConfig { resource, changes, validate_only: false });
        self.tiers().store.disturb(Trouble::Errors, None, 1_000);
        self.run_until("a topic is restored", |world| {
            world.image.iter().any(|image| image.topics().next().is_some())
        })?;
        let (calm_ms, at) = (self.random.below(1_000), self.random.below(self.machines.len()));
        self.run_at_most(calm_ms, |_| false)?;
        self.crash(at);
        self.heal();
        self.heal_store()?;
        self.read_tiers()?;
        self.run_until("all topics are replicated", Self::is_replicated)?;
        self.is_loaded = true;
        self.await_acknowledgements()?;
        self.is_loaded = false;
        self.run_at_most(100, |_| false)?;
        self.read_tiers()?;
        self.check_logs()?;
        self.await_clean_bucket()
    }
}
