//! Finds records that reached the source after the cut-over, and so are not on the target.

use std::collections::BTreeMap;

use millrace_net::client::{
    admin::{Admin, MirrorState, OffsetSpec},
    config::IsolationLevel,
    error::Result,
    mirror::Leader,
};

use super::{checkpoints::Key, inventory::Inventory, selection::Selection};

/// Up to this many offsets are read, to tell records from the markers that a fence lets through.
const MARKERS_MAX: i64 = 1_000;

/// A message for each selected partition that has such records.
pub fn find(
    source: &mut Admin,
    inventory: &Inventory,
    selection: &Selection,
) -> Result<BTreeMap<Key, String>> {
    let mut cut_at = BTreeMap::new();
    for (name, standing) in inventory.topics(selection) {
        if let Some(copy) = standing.copy().filter(|it| it.mirror.state == MirrorState::Open) {
            let ends = copy.mirror.ends.iter().map(|it| it.0).chain(std::iter::repeat(0));
            cut_at.extend(inventory.keys(name).zip(ends));
        }
    }
    cut_at.retain(|key, _| inventory.source().and_then(|it| Leader::of(it, key)).is_some());
    let mut late = BTreeMap::new();
    for (key, end) in
        source.list_offsets_of(&cut_at.keys().cloned().collect(), OffsetSpec::Latest)?
    {
        let (from, end) = (cut_at[&key], end?.offset);
        if end > from && !has_only_markers(source, &key, from, end) {
            let text = format!(
                "the source has records at offsets {from} to {} that the target lacks, because \
                 they follow the cut-over; move their producer, and send them again",
                end - 1
            );
            late.insert(key, text);
        }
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
