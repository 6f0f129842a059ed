//! Starts a new replica at the manifest's end, with the producers of that offset (KIP-1023).

use std::rc::Rc;

use super::worker::Worker;
use crate::{
    error::{Kind, Result},
    io::{Env, race},
    limits::TIER_REPLICA_WAIT,
    shard::partition::remote::Remote,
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
        let error = match folder.state(&manifest).await {
            Ok(state) => {
                return Ok(Some((manifest.end(), state.producers().encode(manifest.end()))));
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
