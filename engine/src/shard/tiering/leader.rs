//! The task of a tiered partition's leader. It writes the manifest, one step at a time.

use std::{cell::Cell, ops::Range, rc::Rc, time::Duration};

use super::{
    agreement,
    claim::Claim,
    reconcile::{self, Reconciler},
    upload::{Uploader, state_or_empty},
    worker::Worker,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Env, bucket::Version, race},
    planted::{Bug, is_planted},
    shard::partition::{
        Partition,
        remote::{Remote, Standing, shared::Access},
    },
    tier::{Claimed, Folder, Manifest, RangeId},
    types::{Offset, TierId, TierState, TopicPartition},
};

/// Runs while this replica leads in the epoch of `remote`.
pub(super) async fn run<E: Env>(worker: Rc<Worker<E>>, id: TopicPartition, remote: Rc<Remote>) {
    let folder = Folder::new(worker.bucket(), remote.tier(), id.partition);
    let mut leader = Box::new(Leader {
        worker,
        id,
        remote,
        folder,
        claim: None,
        uploader: Uploader::default(),
        failures: 0,
        failed_cleaning: None,
        has_leftovers: false,
        mismatch: None,
        download: Cell::new(None),
    });
    if let Some(gated) = leader.partition().filter(|it| it.tier().gate().is_closed()) {
        let is_trusted = is_planted(Bug::ServeUncheckedLog) && !gated.is_replicated();
        if is_trusted || Box::pin(agreement::is_noted(&leader.worker, &gated)).await {
            leader.worker.host().forget_lost_offsets(&gated).await;
            if leader.partition().is_some() {
                leader.worker.host().serve(&gated);
            }
        }
    }
    while let Some(partition) = leader.partition() {
        let pause = leader.turn(&partition).await;
        drop(partition);
        match leader.failures {
            _ if pause.is_zero() => leader.worker.env().yield_now().await,
            0 => drop(race(leader.remote.work(), leader.worker.env().sleep(pause)).await),
            _ => leader.worker.env().sleep(pause).await,
        }
    }
    leader.remote.set_standing(Standing::Unclaimed);
    leader.remote.set_problem(None);
    leader.remote.end_task();
    // A single node's log does not wait for a tier that has been deleted.
    let held = leader.worker.table().find(id).filter(|it| it.tier().gate().is_closed());
    if let Some(held) = held.filter(|it| it.tier().remote().is_none()) {
        leader.worker.host().forget_lost_offsets(&held).await;
        if held.tier().remote().is_none() {
            leader.worker.host().serve(&held);
        }
    }
    if leader.has_leftovers && !leader.worker.is_stopping() {
        let _a_later_sweep_finds_the_rest = Box::pin(leader.delete_leftovers()).await;
    }
}

/// What a step has come to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// It has claimed the manifest, which does not show that uploads work again.
    Claimed,
    /// There is more to do at once.
    Busy,
    Idle,
}

struct Leader<E: Env> {
    worker: Rc<Worker<E>>,
    id: TopicPartition,
    remote: Rc<Remote>,
    folder: Folder,
    claim: Option<Claim>,
    uploader: Uploader,
    /// The failed steps since the last one that has done its work.
    failures: u32,
    /// The deletions that have failed in a row, when to try again, and the last error.
    failed_cleaning: Option<(u32, u64, Error)>,
    /// Whether a term has failed, and no later one has begun that would sweep its objects.
    has_leftovers: bool,
    /// The manifest that the log differs from. New records can hide that, so it is remembered.
    mismatch: Option<Version>,
    download: Cell<Option<RangeId>>,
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
            Ok(Step::Claimed) => return Duration::ZERO,
            Ok(step) => {
                self.failures = 0;
                let cleaning = self.failed_cleaning.as_ref().filter(|it| it.0 > 1);
                self.remote.set_problem(cleaning.map(|it| it.2.clone()));
                return if step == Step::Busy { Duration::ZERO } else { self.worker.interval() };
            }
            Err(error) => error,
        };
        self.has_leftovers |= self.claim.take().is_some();
        self.failures = self.failures.saturating_add(1);
        self.remote.set_standing(Standing::Failing);
        // An outage takes nothing out of the bucket, so local retention goes on.
        if error.kind() != Kind::Retry {
            self.remote.set_uploaded_end(Offset(0));
        }
        // A leader that has just been replaced fails too, and has nothing to report.
        let is_certain = matches!(error.kind(), Kind::Corrupt | Kind::Invalid);
        if self.partition().is_some() && (self.failures > 1 || is_certain) {
            let name = self.worker.name_of(self.id);
            let doing =
                if partition.tier().gate().is_closed() { "start from" } else { "upload to" };
            self.worker.report(format_args!("{doing} the bucket for {name}"), &error);
            self.remote.set_problem(Some(error.clone()));
        }
        if self.has_leftovers && error.kind() == Kind::Fenced {
            self.has_leftovers = Box::pin(self.delete_leftovers()).await.is_err();
        }
        self.worker.backoff(self.failures)
    }

    async fn step(&mut self, partition: &Rc<Partition<E>>) -> Result<Step> {
        let Some(owner) = self.worker.shared().writer() else {
            return Box::pin(self.only_read(partition)).await.map(|()| Step::Idle);
        };
        let is_own = |claim: &Claim| claim.manifest().writer().owner == owner;
        if self.remote.standing() != Standing::Claimed || !self.claim.as_ref().is_some_and(is_own) {
            self.claim = None;
            let Some(claim) = Box::pin(self.begin_term(partition, owner)).await? else {
                return Ok(Step::Idle);
            };
            self.remote.set_uploaded_end(claim.manifest().end());
            (self.claim, self.has_leftovers) = (Some(claim), false);
            self.uploader.begin_term();
            self.remote.set_standing(Standing::Claimed);
            return Ok(Step::Claimed);
        }
        if !partition.leads() {
            return Ok(Step::Idle);
        }
        let has_changed = Box::pin(self.change_manifest(partition)).await?;
        let manifest = self.claim.as_ref().expect("the term goes on").manifest().clone();
        delete_locally(partition, &manifest, has_changed && !self.remote.tier().is_backup).await;
        Box::pin(agreement::note(&self.worker, partition)).await;
        let has_more = Box::pin(self.clean()).await;
        Ok(if has_more || has_changed { Step::Busy } else { Step::Idle })
    }

    /// Applies retention or uploads. Returns whether there was anything to do.
    async fn change_manifest(&mut self, partition: &Partition<E>) -> Result<bool> {
        let manifest = self.claim.as_ref().expect("a step has a term").manifest().clone();
        assert!(!self.worker.is_read_only(), "a drill claims nothing");
        self.check_gap(partition, &manifest, false)?;
        let has_more = |missing: Range<Offset>| manifest.start() < missing.end.min(manifest.end());
        if self.remote.tier().is_backup && partition.log().missing_start().is_some_and(has_more) {
            let text = "its oldest segments are missing, and the backup keeps their records; see \
                        \"Missing files\" in docs/reference/failures.md";
            return Err(Error::new(Kind::Invalid, text));
        }
        let (claim, is_backup) =
            (self.claim.as_mut().expect("the term goes on"), self.remote.tier().is_backup);
        let Some(settings) = partition.tier().retention().settings() else { return Ok(false) };
        if !is_backup && Box::pin(claim.turn_page(&self.worker, partition)).await? {
            return Ok(true);
        }
        let offsets = partition.log().offsets();
        let (local, wanted) = (offsets.log_start(), self.remote.wanted_start());
        let retained =
            || partition.tier().retention().retained_start(&manifest, settings.retention);
        let start = match is_backup || local > manifest.end() {
            true => local,
            false => retained().max(wanted.min(offsets.high_watermark())),
        };
        let start = start.min(manifest.first_page().map_or(start, |page| page.base));
        if start <= manifest.start() {
            return self.uploader.step(&self.worker, partition, claim, &settings).await;
        }
        // A power cut must not leave the log's end before the manifest's.
        if start > manifest.end().max(local) && !partition.log().make_durable(start).await {
            return Err(Error::new(Kind::Retry, "its log has failed"));
        }
        claim.commit(partition, |manifest| manifest.start_at(start)).await.map(|()| true)
    }

    /// Deletes some objects, and returns whether more are left. A store that refuses that does not
    /// hold up the uploads.
    async fn clean(&mut self) -> bool {
        let (worker, now_ns) = (&self.worker, self.worker.env().monotonic_ns());
        if self.failed_cleaning.as_ref().is_some_and(|(_, due_ns, _)| *due_ns > now_ns) {
            return false;
        }
        let failures = self.failed_cleaning.take().map_or(1, |it| it.0.saturating_add(1));
        let cleaned = self.claim.as_mut().expect("a step has a term").clean(worker).await;
        cleaned.unwrap_or_else(|error| {
            if failures > 1 {
                let name = worker.name_of(self.id);
                worker.report(format_args!("delete objects of {name} from the bucket"), &error);
            }
            let pause_ns = u64::try_from(worker.backoff(failures).as_nanos()).expect("seconds");
            self.failed_cleaning = Some((failures, now_ns + pause_ns, error));
            false
        })
    }

    /// Fails if offsets lie between the bucket and the log (rule 7). Only a manifest that has never
    /// had a record may start later.
    fn check_gap(
        &self,
        partition: &Partition<E>,
        manifest: &Manifest,
        has_upload: bool,
    ) -> Result<()> {
        let (end, local) = (manifest.end(), partition.log().offsets().log_start());
        let is_used = has_upload || !manifest.ranges().is_empty();
        if local <= end
            || !is_used
            || self.remote.tier().is_backup
            || is_planted(Bug::TrustOlderManifest)
        {
            return Ok(());
        }
        let text = format!(
            "its manifest ends at offset {end}, but this log starts at {local}; start the replica \
             that has the offsets between, or put back the latest manifest, or run `millrace tier \
             rebuild`"
        );
        Err(Error::new(Kind::Invalid, text))
    }

    /// Reads the manifest, and checks that it is the latest. Returns whether an unfinished upload
    /// goes beyond it. Readers get it even after an error, unless it would hide records from them.
    async fn read(&self, partition: &Partition<E>) -> Result<(Claimed, bool)> {
        let found = self.folder.manifest().await?;
        let (tier, index) = (self.remote.tier(), self.id.partition);
        if found.0.ranges().iter().any(|range| range.is_of_predecessor(tier, index)) {
            let text = "another cluster has taken it back, and has other records at its offsets";
            return Err(Error::new(Kind::Invalid, text));
        }
        let is_older = self.remote.manifest().is_some_and(|known| known.end() > found.0.end());
        let learn = || {
            partition.tier().learn(&self.remote, (self.folder.clone(), Rc::new(found.0.clone())))
        };
        if !found.0.ranges().is_empty() && !is_older {
            learn();
        }
        let has_upload = self.folder.check_latest(&found, self.remote.tier().is_backup).await?;
        if found.0.ranges().is_empty() && self.check_gap(partition, &found.0, has_upload).is_ok() {
            learn();
        }
        Ok((found, has_upload))
    }

    /// Claims the manifest. `None` if the partition is being opened again with a new log.
    async fn begin_term(
        &mut self,
        partition: &Rc<Partition<E>>,
        owner: TierId,
    ) -> Result<Option<Claim>> {
        assert!(self.claim.is_none(), "a term ends before the next begins");
        let permit = self.worker.claim_permit().await;
        let (found, has_upload) = self.read(partition).await?;
        self.folder.check_writer(&found.0, owner, self.remote.epoch())?;
        let found = keep_local_records(partition, found).await?;
        let is_gated = partition.tier().gate().is_closed();
        if !is_gated {
            self.check_log(partition, &found).await?;
            self.check_gap(partition, &found.0, has_upload)?;
        }
        let claimed = self.folder.claim(found, owner, self.remote.epoch()).await?;
        drop(permit);
        let claim = Claim::new(&self.worker, self.folder.clone(), self.remote.clone(), claimed);
        claim.publish(partition);
        if is_gated {
            let state =
                state_or_empty(&self.worker, partition, &self.folder, claim.manifest()).await?;
            if !self.reconciler(partition).run(claim.manifest(), &state).await? {
                return Ok(None);
            }
            self.worker.host().serve(partition);
        }
        Ok(Some(claim))
    }

    /// Fails if the log differs from the bucket although no unclean election explains it.
    async fn check_log(
        &mut self,
        partition: &Partition<E>,
        (manifest, version): &Claimed,
    ) -> Result<()> {
        let log = partition.log();
        if self.mismatch.as_ref() != Some(version)
            && reconcile::continues(&log, manifest).await?
            && (partition.is_replicated() || !reconcile::postdates(&log, manifest).await?)
        {
            return Ok(());
        }
        self.mismatch = Some(version.clone());
        let text = "its log differs from the bucket although no unclean election took place";
        Err(Error::new(Kind::Corrupt, text))
    }

    fn reconciler<'a>(&'a self, partition: &'a Rc<Partition<E>>) -> Reconciler<'a, E> {
        Reconciler::new(&self.worker, partition, &self.remote, &self.folder, &self.download)
    }

    /// The step of a broker that may not change the bucket. A member whose log must start again
    /// waits until it may, because only a claim stops the uploads of the previous leader.
    async fn only_read(&mut self, partition: &Rc<Partition<E>>) -> Result<()> {
        let is_denied = self.worker.shared().access() == Access::Denied;
        let may_start = self.worker.is_read_only() || (is_denied && !partition.is_replicated());
        if may_start && partition.tier().gate().is_closed() {
            return self.start_unclaimed(partition).await;
        }
        let is_needed = is_denied || partition.log().offsets().log_start() > Offset(0);
        let is_known =
            self.remote.manifest().is_some() && self.remote.standing() != Standing::Doubted;
        if is_needed && !is_known {
            let _permit = self.worker.claim_permit().await;
            match self.worker.is_read_only() {
                true => drop(self.read_usable(partition, false).await?),
                false => drop(self.read(partition).await?),
            }
            self.remote.set_standing(Standing::Reading);
        }
        Ok(())
    }

    /// The manifest as a restore would take it. Its objects are checked only the first time.
    async fn read_usable(
        &self,
        partition: &Partition<E>,
        is_downloaded: bool,
    ) -> Result<Rc<Manifest>> {
        let found = self.folder.manifest().await?;
        let is_checked = self.remote.manifest().is_some() && !partition.tier().gate().is_closed();
        let manifest = Rc::new(match is_checked || !self.worker.is_read_only() {
            true => found.0,
            false => Box::pin(self.folder.inspect(found, is_downloaded)).await?.usable,
        });
        partition.tier().learn(&self.remote, (self.folder.clone(), manifest.clone()));
        Ok(manifest)
    }

    async fn start_unclaimed(&self, partition: &Rc<Partition<E>>) -> Result<()> {
        let (manifest, state) = match self.worker.take_pinned(self.id) {
            Some(pinned) => pinned,
            None => {
                let _permit = self.worker.claim_permit().await;
                self.read_usable(partition, self.remote.tier().is_backup).await?;
                self.read_start(partition).await?
            }
        };
        if !self.reconciler(partition).run(&manifest, &state).await? {
            self.worker.pin(self.id, (manifest, state));
            return Ok(());
        }
        partition.tier().learn(&self.remote, (self.folder.clone(), manifest));
        self.remote.set_standing(Standing::Reading);
        self.worker.host().serve(partition);
        Ok(())
    }

    /// A manifest with its state, which a running owner deletes as soon as it has written the next.
    async fn read_start(
        &self,
        partition: &Partition<E>,
    ) -> Result<(Rc<Manifest>, crate::tier::EndState)> {
        let mut manifest = self.remote.manifest().expect("it was just read");
        loop {
            match self.folder.state_on(self.worker.env(), &manifest).await {
                Err(error) if error.kind() == Kind::Corrupt => {}
                state => return Ok((manifest, state?)),
            }
            let latest = self.folder.manifest().await?.0;
            if latest.writer().writes <= manifest.writer().writes {
                let state =
                    state_or_empty(&self.worker, partition, &self.folder, &manifest).await?;
                return Ok((manifest, state));
            }
            manifest = Rc::new(latest);
        }
    }

    /// Deletes the objects of a failed upload, which may have arrived after the next leader's
    /// sweep or after the folder was emptied.
    async fn delete_leftovers(&self) -> Result<()> {
        let (image, tier) = (self.worker.image(), self.remote.tier());
        let is_deleted = image.tier_by_id(tier.id).is_some_and(|it| it.state != TierState::Live);
        let Some(owner) = self.worker.shared().writer() else { return Ok(()) };
        let _permit = self.worker.claim_permit().await;
        let manifest = match self.folder.find_manifest().await? {
            Some(found) if found.0.writer().owner == owner => {
                self.folder.check_latest(&found, tier.is_backup).await?;
                found.0
            }
            None if is_deleted => Manifest::after_deletion(owner),
            _ => return Ok(()),
        };
        let mut after = self.folder.sweep(&manifest, None).await?;
        while after.is_some() {
            after = self.folder.sweep(&manifest, after.as_deref()).await?;
        }
        Ok(())
    }
}

/// Shortens a repaired manifest that has given up records which the log still has.
async fn keep_local_records<E: Env>(partition: &Partition<E>, found: Claimed) -> Result<Claimed> {
    let (log, (manifest, version)) = (partition.log(), found);
    let (start, end) = (log.offsets().log_start(), log.offsets().log_end());
    let Some(shortened) = manifest.before_local_records(start).filter(|_| start < end) else {
        return Ok((manifest, version));
    };
    let has_all = !manifest.ends_with_records() || reconcile::continues(&log, &manifest).await?;
    Ok((if has_all { shortened } else { manifest }, version))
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
