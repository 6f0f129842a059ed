//! The task of a tiered partition's leader. It alone writes the manifest, one step at a time.

use std::{rc::Rc, time::Duration};

use super::{
    claim::Claim,
    reconcile::{self, Reconciler},
    upload::Uploader,
    worker::Worker,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Env, race},
    limits::TIER_EMPTY_LOG_WAIT,
    shard::partition::{
        Partition,
        remote::{Remote, Standing},
    },
    tier::{Folder, Manifest},
    types::{Offset, TierState, TopicPartition},
};

/// Runs while this replica leads in the epoch of `remote`.
pub(super) async fn run<E: Env>(worker: Rc<Worker<E>>, id: TopicPartition, remote: Rc<Remote>) {
    let folder = Folder::new(worker.bucket(), remote.tier(), id.partition);
    let mut leader = Leader {
        worker,
        id,
        remote,
        folder,
        term: None,
        failures: 0,
        has_leftovers: false,
        has_mismatch: false,
        unchecked_start: None,
    };
    while let Some(partition) = leader.partition() {
        let pause = leader.turn(&partition).await;
        drop(partition);
        match leader.failures {
            0 if pause.is_zero() => leader.worker.env().yield_now().await,
            0 => drop(race(leader.remote.work(), leader.worker.env().sleep(pause)).await),
            _ => leader.worker.env().sleep(pause).await,
        }
    }
    leader.remote.set_standing(Standing::Unclaimed);
    leader.remote.end_task();
    // A single node's log does not wait for a tier that has been deleted.
    let held = leader.worker.table().find(id).filter(|it| it.tier().gate().is_closed());
    if let Some(held) = held.filter(|it| it.tier().remote().is_none()) {
        leader.worker.host().serve(&held);
    }
    if leader.has_leftovers && !leader.worker.is_stopping() {
        let _a_later_sweep_finds_the_rest = Box::pin(leader.delete_leftovers()).await;
    }
}

struct Leader<E: Env> {
    worker: Rc<Worker<E>>,
    id: TopicPartition,
    remote: Rc<Remote>,
    folder: Folder,
    term: Option<Box<(Claim, Uploader)>>,
    /// The failed steps since the last one that has succeeded.
    failures: u32,
    /// Whether a term has failed, and no later one has begun that would sweep its objects.
    has_leftovers: bool,
    /// Whether the log differs from the bucket although no unclean election explains it.
    has_mismatch: bool,
    /// Where an empty log has begun to take writes before it could look at the manifest.
    unchecked_start: Option<Offset>,
}

impl<E: Env> Leader<E> {
    fn partition(&self) -> Option<Rc<Partition<E>>> {
        self.worker
            .partition(self.id, &self.remote)
            .filter(|it| it.leads() || it.tier().gate().is_closed())
    }

    /// Takes one step, and returns the pause before the next.
    async fn turn(&mut self, partition: &Rc<Partition<E>>) -> Duration {
        let error = match Box::pin(self.step(partition)).await {
            Ok(has_more) => {
                self.failures = 0;
                return if has_more { Duration::ZERO } else { self.worker.interval() };
            }
            Err(error) => error,
        };
        self.has_leftovers |= self.term.take().is_some();
        self.failures = self.failures.saturating_add(1);
        self.remote.set_standing(Standing::Failing);
        // A leader that has just been replaced fails too, and has nothing to report.
        if self.partition().is_some() && (self.failures > 1 || error.kind() == Kind::Corrupt) {
            let name = self.worker.name_of(self.id);
            let doing =
                if partition.tier().gate().is_closed() { "start from" } else { "upload to" };
            self.worker.report(format_args!("{doing} the bucket for {name}"), &error);
        }
        if self.has_leftovers && error.kind() == Kind::Fenced {
            self.has_leftovers = Box::pin(self.delete_leftovers()).await.is_err();
        }
        self.worker.backoff(self.failures)
    }

    /// Returns whether there is more to do at once.
    async fn step(&mut self, partition: &Rc<Partition<E>>) -> Result<bool> {
        if self.remote.standing() != Standing::Claimed {
            self.term = None;
            let Some(claim) = Box::pin(self.begin_term(partition)).await? else { return Ok(false) };
            (self.term, self.has_leftovers) = (Some(Box::new((claim, Uploader::default()))), false);
            self.remote.set_standing(Standing::Claimed);
            return Ok(true);
        }
        let (claim, uploader) = &mut **self.term.as_mut().expect("a claimed manifest has a term");
        let Some(settings) = partition.tier().retention().settings().filter(|_| partition.leads())
        else {
            return Ok(false);
        };
        let (manifest, is_backup) = (claim.manifest().clone(), self.remote.tier().is_backup);
        let local = partition.log().offsets().log_start();
        let wanted = self.remote.wanted_start().min(partition.log().offsets().high_watermark());
        let start = match is_backup {
            true => local,
            false => partition
                .tier()
                .retention()
                .retained_start(&manifest, settings.retention)
                .max(wanted),
        };
        let start = if manifest.ranges().is_empty() { start.max(local) } else { start };
        let has_changed = if start > manifest.start() {
            // A power cut must not leave the log's end before the manifest's.
            if start > manifest.end().max(local) && !partition.log().make_durable(start).await {
                return Err(Error::new(Kind::Retry, "its log has failed"));
            }
            claim.commit(partition, |manifest| manifest.start_at(start)).await.map(|()| true)?
        } else if local > manifest.end() {
            self.skip_lost(partition, local).await.map(|()| true)?
        } else {
            uploader.step(&self.worker, partition, claim, &settings).await?
        };
        let (claim, _) = &mut **self.term.as_mut().expect("the term goes on");
        delete_locally(partition, claim.manifest(), has_changed && !is_backup).await;
        Ok(claim.clean(&self.worker).await? || has_changed)
    }

    /// Notes that the offsets from the manifest's end to `local` are lost. Replicas can start at
    /// different offsets when tiering is turned on, and the leader can change before it is done.
    async fn skip_lost(&mut self, partition: &Partition<E>, local: Offset) -> Result<()> {
        let (claim, _) = &mut **self.term.as_mut().expect("a step has a term");
        let (id, end) = (claim.new_range_id(), claim.manifest().end());
        if !claim.manifest().has_room() {
            return Err(Error::new(Kind::Retry, "its manifest is full"));
        }
        let now_ms = partition.log().guarded_wall_ms();
        claim.commit(partition, |manifest| manifest.skip_lost(id, local, now_ms)).await?;
        let (name, last) = (self.worker.name_of(self.id), local.plus(-1));
        let error = Error::new(Kind::Corrupt, "this replica does not have them, so they are lost");
        self.worker.report(format_args!("upload the offsets {end} to {last} of {name}"), &error);
        Ok(())
    }

    /// Claims the manifest. `None` if the partition is being opened again with a new log.
    async fn begin_term(&mut self, partition: &Rc<Partition<E>>) -> Result<Option<Claim>> {
        if self.has_mismatch {
            let text = "its log differs from the bucket although no unclean election took place";
            return Err(Error::new(Kind::Corrupt, text));
        }
        let claim = self.claim_or_serve(partition).await?;
        if partition.tier().gate().is_closed() {
            if !Reconciler::new(&self.worker, partition, &self.remote, &claim).run().await? {
                return Ok(None);
            }
            self.worker.host().serve(partition);
        } else if self.unchecked_start.take().is_some_and(|start| start < claim.manifest().end())
            || !reconcile::continues(&partition.log(), claim.manifest()).await?
        {
            self.has_mismatch = true;
            return Box::pin(self.begin_term(partition)).await;
        }
        Ok(Some(claim))
    }

    /// A single node's log that waits only because it is empty does not wait out an outage.
    async fn claim_or_serve(&mut self, partition: &Rc<Partition<E>>) -> Result<Claim> {
        let image = self.worker.image();
        if !partition.tier().gate().is_closed()
            || partition.tier().gate().awaits_bucket(&image)
            || !partition.is_log_empty()
        {
            return self.claim(partition).await;
        }
        let limit = self.worker.env().sleep(TIER_EMPTY_LOG_WAIT);
        let timeout = || Err(Error::new(Kind::Retry, "the store does not respond"));
        let claimed = race(self.claim(partition), limit).await.unwrap_or_else(timeout);
        claimed.inspect_err(|_| {
            self.unchecked_start = Some(partition.log().offsets().log_end());
            self.worker.host().serve(partition);
        })
    }

    /// Readers get the manifest even if the claim fails, as it does on a store that is read-only.
    async fn claim(&self, partition: &Partition<E>) -> Result<Claim> {
        let _permit = self.worker.claim_permit().await;
        let read = self.folder.manifest().await?;
        partition.tier().learn(&self.remote, (self.folder.clone(), Rc::new(read.0.clone())));
        let claimed = self.folder.claim(read, self.worker.owner()?, self.remote.epoch()).await?;
        let claim = Claim::new(&self.worker, self.folder.clone(), self.remote.clone(), claimed);
        claim.publish(partition);
        Ok(claim)
    }

    /// Deletes the objects of a failed upload, which may have arrived after the next leader's
    /// sweep or after the folder was emptied.
    async fn delete_leftovers(&self) -> Result<()> {
        let image = self.worker.image();
        let is_deleted =
            image.tier_by_id(self.remote.tier().id).is_some_and(|it| it.state != TierState::Live);
        let _permit = self.worker.claim_permit().await;
        let manifest = match self.folder.find_manifest().await? {
            Some((manifest, _)) => manifest,
            None if is_deleted => Manifest::after_deletion(self.worker.owner()?),
            None => return Ok(()),
        };
        let mut after = self.folder.sweep(&manifest, None).await?;
        while after.is_some() {
            after = self.folder.sweep(&manifest, after.as_deref()).await?;
        }
        Ok(())
    }
}

/// Deletes the local records that the manifest has dropped, and those that it now holds as far as
/// local retention allows. The next step or retention check repeats what fails here.
async fn delete_locally<E: Env>(partition: &Partition<E>, manifest: &Manifest, has_changed: bool) {
    let offsets = partition.log().offsets();
    let start = manifest.start().min(offsets.high_watermark());
    if start > offsets.log_start() {
        let _change = partition.append_pause.change().await;
        let _a_failure_ends_the_log = partition.log().delete_records(start).await;
    }
    if has_changed {
        let _retention_reports_it = partition.tier().retention().apply().await;
    }
}
