//! The start of a mirrored topic, and its cut-over at the end of a run.

use std::{cell::RefCell, rc::Rc};

use millrace_engine::{
    io::fake::FakeEnv,
    meta::{Command, writer::Submission},
    shard::{Shard, join::Join},
    types::{
        MirrorChange, MirrorEnd, MirrorState, Offset, ProducerId, ProducerIdAndEpoch,
        TopicPartition,
    },
};

use super::{LIVENESS, World, faults::Fault};
use crate::{
    clients::plain_batch,
    load::{
        Load, MIRRORED,
        mirrored::{self, SOURCE_PRODUCER, TOPIC},
    },
};

const ATTEMPTS: usize = 100;
const ATTEMPT_MS: usize = 300;

impl World {
    /// The same world with a topic that two mirrors copy.
    pub(crate) fn with_mirrors(mut self) -> Self {
        self.loads.push(Load::mirrored());
        self
    }

    pub(super) fn create_mirror(&mut self) -> Result<(), String> {
        if self.loads.len() <= MIRRORED {
            return Ok(());
        }
        self.change_mirror(&mirrored::creation(), MirrorState::Copying)?;
        let next_id = |world: &Self| world.image.as_ref().map_or(0, |it| it.next_producer_id());
        let first = next_id(self);
        self.submit(Command::ReserveProducerIds);
        self.run_until("producer IDs are reserved", |world| next_id(world) > first)?;
        if (first..next_id(self)).contains(&SOURCE_PRODUCER) {
            return Err("mirror rule 5: the source's producer ID was given out again".to_owned());
        }
        Ok(())
    }

    /// Seals the topic under load. Its end must then survive a crash while the mirrors go on.
    pub(super) fn cut_over(&mut self) -> Result<(), String> {
        if self.loads.len() <= MIRRORED {
            return Ok(());
        }
        self.is_loaded = true;
        self.await_acknowledgements()?;
        self.change_mirror(&MirrorChange::Seal, MirrorState::Sealed)?;
        let end = self.leader_end(MirrorEnd::is_final)?;
        self.inject(Fault::Crash)?;
        self.run_at_most(500, |_| false)?;
        self.heal();
        self.run_until("the cluster recovers", Self::is_online)?;
        self.is_loaded = false;
        let later = self.leader_end(MirrorEnd::is_final)?;
        if later != end {
            return Err(format!("mirror rule 1: the sealed log has grown from {end} to {later}"));
        }
        self.open(end)
    }

    /// Opens the topic too early. Producers must wait for the abort of the source's transaction.
    fn open(&mut self, end: Offset) -> Result<(), String> {
        self.loads[MIRRORED].history().borrow_mut().allow_deletion(Offset(i64::MAX));
        self.change_mirror(&MirrorChange::Open { ends: vec![end] }, MirrorState::Open)?;
        self.leader_end(|it| it.state == Some(MirrorState::Open))?;
        if self.ask_leader(async |shard, id| Some(produce(shard, id).await))?.is_some() {
            return Err("mirror rule 6: a producer wrote after an open transaction".to_owned());
        }
        let source = ProducerIdAndEpoch { id: ProducerId(SOURCE_PRODUCER), epoch: 0 };
        let abort = move |shard: Shard<FakeEnv>, id| async move {
            shard.abort_in_partition(id, source, 0).await.ok()
        };
        self.ask_leader(abort)?;
        match self.ask_leader(produce)? {
            offset if offset > end => Ok(()),
            offset => Err(format!("the copy ends at {end}, and a producer got {offset}")),
        }
    }

    fn change_mirror(&mut self, change: &MirrorChange, state: MirrorState) -> Result<(), String> {
        let is_done = |world: &Self| {
            let found = world.image.as_ref().zip(world.state(MIRRORED));
            found.is_some_and(|(image, (id, _))| image.mirror_state(id.topic) == state)
        };
        for _ in 0..ATTEMPTS {
            let at = self.random.below(self.machines.len());
            if let Some(node) = self.machines[at].process().and_then(|it| it.control()) {
                let changes = vec![(TOPIC.to_owned(), change.clone())];
                node.submit(Submission::new(Command::ChangeMirrors(changes), None, Box::new(drop)));
            }
            self.run_at_most(ATTEMPT_MS, is_done)?;
            if is_done(self) {
                return Ok(());
            }
        }
        Err(format!("{LIVENESS}: the topic does not become {}", state.name()))
    }

    fn leader_end(&mut self, is_wanted: fn(&MirrorEnd) -> bool) -> Result<Offset, String> {
        self.ask_leader(move |shard, id| async move {
            shard.mirror_end(id).await.ok().filter(is_wanted).map(|it| Offset(it.log_end))
        })
    }

    /// Repeats a request to the leader of the mirrored partition until it has a result.
    fn ask_leader<T: 'static, F: Future<Output = Option<T>> + 'static>(
        &mut self,
        ask: impl Fn(Shard<FakeEnv>, TopicPartition) -> F,
    ) -> Result<T, String> {
        for _ in 0..ATTEMPTS {
            let (id, state) = self.state(MIRRORED).expect("the topic exists");
            let result = Rc::new(RefCell::new(None));
            if state.leader.0 > 0
                && let Some(shard) = self.machine(state.leader).shard()
            {
                let (request, result) = (ask(shard, id), result.clone());
                self.machine(state.leader)
                    .spawn(async move { drop(result.replace(request.await)) });
            }
            self.run_at_most(ATTEMPT_MS, |_| result.borrow().is_some())?;
            if let Some(result) = result.take() {
                return Ok(result);
            }
        }
        Err(format!("{LIVENESS}: the leader of the mirrored partition does not respond"))
    }
}

async fn produce(shard: Shard<FakeEnv>, id: TopicPartition) -> Option<Offset> {
    let join = Join::new(1);
    shard.produce(id, plain_batch((-1, -1), 0), 1, 0, join.slot(0)).await;
    Some(join.wait().await.pop()??.ok()?.base_offset)
}
