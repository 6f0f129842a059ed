//! Makes a topic follow its source again after its writes have returned there.

use millrace_engine::types::LeaderEpoch;
use millrace_net::client::{
    admin::{Admin, MirrorChange, MirrorSource, MirrorState, MirrorSupport, MirroredTopic},
    error::Result,
};

use crate::mirror::{
    inventory::Inventory,
    selection::Selection,
    sync::{is_from, partitions_of},
};

/// Turns each read-only topic of the target into a copy again, if a Millrace source was opened at
/// exactly its ends. Returns whether there was one.
pub(crate) fn attach_returned(
    (source, target): (&mut Admin, &mut Admin),
    inventory: &Inventory,
    selection: &Selection,
) -> Result<bool> {
    let source_id = inventory.source_id().unwrap_or_default();
    let target_id = inventory.target().cluster_id.as_deref().unwrap_or_default();
    let fenced = Vec::from_iter(inventory.mirrors().topics.iter().filter(|(name, it)| {
        it.mirror.state == MirrorState::Fenced && is_from(it, source_id) && selection.contains(name)
    }));
    if fenced.is_empty() || source.mirror_support()? != MirrorSupport::Ready {
        return Ok(false);
    }
    let (originals, mut changes) = (source.describe_mirrors()?.topics, Vec::new());
    for (name, ours) in fenced {
        let original = originals.get(name).filter(|it| has_returned(it, (target_id, ours)));
        let Some(original) = original else { continue };
        let ends = target.mirror_ends(&partitions_of([(&**name, ours.partitions)].into_iter()))?;
        let ends = ends.values().map(|it| it.is_final().then_some(it.log_end));
        if ends.eq(original.mirror.ends.iter().map(|it| Some(it.0))) {
            let described = inventory.source().and_then(|it| it.topics.get(name));
            let epochs = described.iter().flat_map(|it| &it.partitions).map(|it| it.leader_epoch);
            let source_epoch = LeaderEpoch(epochs.fold(original.mirror.first_epoch.0, i32::max));
            let source = MirrorSource::new(source_id, original.id);
            changes.push((name.clone(), MirrorChange::Attach { source, source_epoch }));
        }
    }
    if !changes.is_empty() {
        target.change_mirrors(&changes)?;
    }
    Ok(!changes.is_empty())
}

/// Of two topics that have each been the other's source, the later copy has the higher epoch.
fn has_returned(original: &MirroredTopic, (target_id, ours): (&str, &MirroredTopic)) -> bool {
    original.mirror.state == MirrorState::Open
        && original.mirror.source == Some(MirrorSource::new(target_id, ours.id))
        && original.mirror.first_epoch > ours.mirror.first_epoch
}
