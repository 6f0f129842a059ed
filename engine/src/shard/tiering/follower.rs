//! The tasks of a follower: starting a new replica at the manifest's end, with the producers of
//! that offset (KIP-1023), and uploading records that its leader has deleted too early.

use std::rc::Rc;

use super::{claim::Claim, reconcile, upload::Uploader, worker::Worker};
use crate::{
    error::{Kind, Result},
    io::{Env, race},
    limits::{TIER_DEPUTY_INTERVALS, TIER_REPLICA_WAIT},
    shard::partition::{Partition, remote::Remote},
    tier::Folder,
    types::{Offset, TopicPartition},
};

/// Restarts a follower whose leader's log starts at `leader_start`. If the bucket cannot help, the
/// follower copies from there, as it does without tiering.
pub(super) async fn restart<E: Env>(
    worker: Rc<Worker<E>>,
    id: TopicPartition,
    remote: Rc<Remote>,
    leader_start: Offset,
) {
    let folder = Folder::new(worker.bucket(), remote.tier(), id.partition);
    let search = async {
        for failures in 1.. {
            let error = match find_end(&worker, &folder).await {
                Ok(found) => return found,
                Err(error) => error,
            };
            worker.partition(id, &remote)?;
            let name = worker.name_of(id);
            worker.report(format_args!("start a replica of {name} from the bucket"), &error);
            if error.kind() == Kind::Corrupt {
                break;
            }
            worker.env().sleep(worker.backoff(failures)).await;
        }
        None
    };
    let found = race(Box::pin(search), worker.env().sleep(TIER_REPLICA_WAIT)).await.flatten();
    let (start, snapshot) = found.filter(|(end, _)| *end >= leader_start).unzip();
    let start = start.unwrap_or(leader_start);
    remote.end_task();
    if let Some(partition) = worker.partition(id, &remote).filter(|it| !it.leads()) {
        partition.tier().gate().prepare_restart(start, snapshot);
        worker.host().restart_follower(&partition, start);
    }
}

/// The manifest's end and the producer snapshot there, if the manifest has one.
async fn find_end<E: Env>(
    worker: &Worker<E>,
    folder: &Folder,
) -> Result<Option<(Offset, Vec<u8>)>> {
    let _permit = worker.claim_permit().await;
    let mut manifest = folder.manifest().await?.0;
    while manifest.state().is_some() && manifest.writer().owner == worker.owner()? {
        let error = match folder.state_on(worker.env(), &manifest).await {
            Ok(state) => {
                let end = manifest.end();
                let snapshot = worker.env().run_long(move || state.producers().encode(end)).await;
                return Ok(Some((end, snapshot)));
            }
            Err(error) => error,
        };
        // The leader deletes a state object as soon as it has uploaded the next.
        let before = std::mem::replace(&mut manifest, folder.manifest().await?.0);
        if before.state() == manifest.state() {
            return Err(error);
        }
    }
    Ok(None)
}

/// Lets a follower adopt its leader's log `start` once the bucket has reached it (rule 4).
pub(super) async fn check_start<E: Env>(
    worker: Rc<Worker<E>>,
    id: TopicPartition,
    remote: Rc<Remote>,
    start: Offset,
) {
    let (folder, mut failures) = (Folder::new(worker.bucket(), remote.tier(), id.partition), 0);
    let is_following = |it: &Rc<Partition<E>>| it.subscription().is_some();
    while let Some(partition) = worker.partition(id, &remote).filter(is_following) {
        let mut has_claimed = false;
        match Box::pin(reach(&worker, &partition, &remote, &folder, start, &mut has_claimed)).await
        {
            Ok(true) => {
                remote.trust_leader_start();
                partition.subscription().into_iter().for_each(|it| it.wake());
                break;
            }
            Ok(false) => {}
            Err(error) if failures > 0 => {
                let name = worker.name_of(id);
                worker.report(
                    format_args!("compare the log start of {name} with the bucket"),
                    &error,
                );
            }
            Err(_) => {}
        }
        drop(partition);
        failures += 1;
        // Two followers that upload must not keep ending each other's terms.
        let turn =
            worker.interval().saturating_mul(TIER_DEPUTY_INTERVALS.saturating_mul(failures.min(8)));
        worker.env().sleep(if has_claimed { turn } else { worker.backoff(failures) }).await;
    }
    remote.end_task();
}

/// Returns whether nothing below `start` depends on this replica any more. It uploads what only it
/// has, which the leader allows by not claiming a manifest that ends before its log.
async fn reach<E: Env>(
    worker: &Worker<E>,
    partition: &Partition<E>,
    remote: &Rc<Remote>,
    folder: &Folder,
    start: Offset,
    has_claimed: &mut bool,
) -> Result<bool> {
    let permit = worker.claim_permit().await;
    let (found, log) = (folder.manifest().await?, partition.log());
    let (end, offsets) = (found.0.end(), log.offsets());
    if end >= start || offsets.log_start() >= start {
        return Ok(true);
    }
    let may_copy = partition.tier().retention().settings().is_some_and(|it| !it.is_copy_disabled);
    let has_records = offsets.log_start() <= end && offsets.last_stable_offset() >= start;
    let Some(owner) = worker.shared().writer().filter(|_| may_copy && has_records) else {
        return Ok(false);
    };
    // The leader itself moves the start of a manifest that has never had a record.
    let is_used = folder.check_latest(&found, false).await? || !found.0.ranges().is_empty();
    if !is_used || !reconcile::continues(&log, &found.0).await? {
        return Ok(false);
    }
    assert!(!remote.tier().is_backup && end < start, "only a gap lets a follower upload");
    *has_claimed = true;
    let claimed = folder.claim(found, owner, remote.epoch()).await?;
    drop(permit);
    let mut claim = Claim::new(worker, folder.clone(), remote.clone(), claimed);
    let mut uploader = Box::<Uploader>::default();
    while claim.manifest().end() < start {
        if worker.partition(partition.id, remote).is_none() {
            return Ok(false);
        }
        uploader.fill(worker, partition, &mut claim).await?;
    }
    let name = worker.name_of(partition.id);
    crate::notice!(info: "millrace: a follower of {name} has uploaded from offset {end} on");
    Ok(true)
}
