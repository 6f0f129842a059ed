//! Finds records that reached the source after the cut-over, and so are not on the target.

use std::collections::BTreeMap;

use millrace_net::client::{
    admin::{Admin, MirrorState, MirrorSupport, OffsetSpec},
    config::IsolationLevel,
    error::Result,
};

use super::{checkpoints::Key, inventory::Inventory, selection::Selection, sync::is_from};

/// Up to this many offsets are read, to tell records from the markers that a fence lets through.
const MARKERS_MAX: i64 = 1_000;

/// A message for each selected partition that has such records. Fails if one cannot be checked.
pub(crate) fn find(
    source: &mut Admin,
    inventory: &Inventory,
    selection: &Selection,
) -> Result<BTreeMap<Key, String>> {
    let mut cut_at = BTreeMap::new();
    for (name, status) in inventory.topics(selection) {
        if let Some(copy) = status.copy().filter(|it| it.mirror.state == MirrorState::Open) {
            let ends = copy.mirror.ends.iter().map(|it| it.0).chain(std::iter::repeat(0));
            cut_at.extend(inventory.keys(name).zip(ends));
        }
    }
    cut_at.retain(|key, _| key.1 < inventory.source_partitions(&key.0));
    let mut late = BTreeMap::new();
    for (key, end) in
        source.list_offsets_of(&cut_at.keys().cloned().collect(), OffsetSpec::Latest)?
    {
        let (from, end) = (cut_at[&key], end?.offset);
        if end > from && !has_only_markers(source, &key, from, end) {
            let text = format!(
                "the source has records at offsets {from} to {} that the target lacks, because \
                 the cut-over did not include them; make sure that their producer has moved, and \
                 send them again",
                end - 1
            );
            late.insert(key, text);
        }
    }
    // On the way back, the source copies the target's own records.
    if !late.is_empty()
        && source.mirror_support() == Ok(MirrorSupport::Ready)
        && let Ok(mut copies) = source.describe_mirrors().map(|it| it.topics)
    {
        let target_id = inventory.target().cluster_id.as_deref().unwrap_or_default();
        copies.retain(|_, it| {
            is_from(it, target_id)
                && matches!(it.mirror.state, MirrorState::Copying | MirrorState::Sealed)
        });
        late.retain(|key, _| !copies.contains_key(&*key.0));
    }
    Ok(late)
}

fn has_only_markers(source: &mut Admin, key: &Key, from: i64, end: i64) -> bool {
    if end - from > MARKERS_MAX {
        return false;
    }
    let (level, mut has_record) = (IsolationLevel::ReadUncommitted, false);
    let read = source.read_records((&key.0, key.1), from..end, level, |_, _| {
        has_record = true;
        Ok(())
    });
    read.is_ok() && !has_record
}
