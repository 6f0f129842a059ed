//! Copies what belongs to the records: topic settings, ACLs, quotas and group offsets.

mod acls;
pub mod notes;
pub mod offsets;
mod quotas;
pub mod settings;

use std::collections::BTreeSet;

use millrace_net::client::{
    admin::{Admin, End, MirrorState, MirroredTopic, Mirrors},
    error::Result,
    group::Partitions,
};
use notes::Notes;
pub use settings::topic_settings;

use super::warnings::warn;

const KEPT: &str = "is kept although the source no longer has it, because clients have moved here";

/// How far ACLs and quotas may follow the source.
#[derive(Debug)]
struct Policy {
    /// The topics that were cut over.
    moved: Vec<String>,
    /// The target's `allow.everyone.if.no.acl.found`.
    allows_everyone: bool,
}

impl Policy {
    fn of(mirrors: &Mirrors, source_id: &str) -> Self {
        let moved = mirrors
            .topics
            .iter()
            .filter(|(_, it)| it.mirror.state == MirrorState::Open && is_from(it, source_id));
        let moved = moved.map(|(name, _)| name.clone()).collect();
        Self { moved, allows_everyone: mirrors.allows_everyone_without_acl }
    }

    /// False after the first cut-over, so that closing the source affects no client that has moved.
    fn may_restrict(&self) -> bool {
        self.moved.is_empty()
    }
}

/// Makes the periodic passes, and warns once about each thing that it does not copy.
#[derive(Debug, Default)]
pub struct Syncer {
    warned: BTreeSet<String>,
}

impl Syncer {
    /// Makes one pass for those of `partitions` that are being copied. A part that fails does not
    /// keep the others from running.
    pub fn pass(
        &mut self,
        source: &mut Admin,
        target: &mut Admin,
        partitions: &Partitions,
    ) -> Result<()> {
        let (source_id, mirrors) = (cluster_id(source)?, target.describe_mirrors()?);
        let is_copying =
            |it: &MirroredTopic| it.mirror.state == MirrorState::Copying && is_from(it, &source_id);
        if !mirrors.topics.values().any(is_copying) {
            return Ok(());
        }
        let mut partitions = partitions.clone();
        partitions.retain(|key| mirrors.topics.get(&*key.0).is_some_and(is_copying));
        let mut topics = Vec::from_iter(partitions.iter().map(|key| &*key.0));
        topics.dedup();
        let (policy, mut withheld) = (Policy::of(&mirrors, &source_id), Vec::new());
        let results = [
            settings::copy(source, target, &topics),
            copy_offsets(source, target, &partitions, &mut withheld),
            Notes::read(target, &source_id).and_then(|mut notes| {
                let acls = acls::Changes::find((source, target), &notes, &policy, &mut withheld)
                    .and_then(|it| it.apply(target, &mut notes));
                let quotas =
                    quotas::Changes::find((source, target), &notes, &policy, &mut withheld)
                        .and_then(|it| it.apply(target, &mut notes, &mut withheld));
                acls.and(quotas)
            }),
        ];
        let withheld = BTreeSet::from_iter(withheld);
        withheld.difference(&self.warned).for_each(|line| warn(line));
        self.warned = withheld;
        results.into_iter().collect()
    }
}

fn copy_offsets(
    source: &mut Admin,
    target: &mut Admin,
    partitions: &Partitions,
    withheld: &mut Vec<String>,
) -> Result<()> {
    let groups = offsets::survey(source, partitions, false)?;
    withheld.extend(offsets::unreadable(&groups).into_iter().map(|it| it.1));
    let read = groups.values().flat_map(|it| it.offsets.keys().cloned()).collect();
    let ends = target.partition_ends(&read, End::HighWatermark)?;
    offsets::copy(&groups, target, &ends).map(drop)
}

/// A line for each ACL and quota that a pass would not copy, and one for the `topics` that no
/// client may use after the move. It changes nothing.
pub fn withheld(source: &mut Admin, target: &mut Admin, topics: &[&str]) -> Result<Vec<String>> {
    let (source_id, mut lines) = (cluster_id(source)?, Vec::new());
    let policy = Policy::of(&target.describe_mirrors()?, &source_id);
    let notes = Notes::read(target, &source_id)?;
    acls::Changes::find((source, target), &notes, &policy, &mut lines)?;
    if !policy.allows_everyone {
        lines.extend(acls::closed_topics((source, target), topics)?);
    }
    quotas::Changes::find((source, target), &notes, &policy, &mut lines)?;
    Ok(lines)
}

/// The cluster's ID, which is empty if it has none.
pub fn cluster_id(admin: &mut Admin) -> Result<String> {
    Ok(admin.metadata(Some(&[]))?.cluster_id.unwrap_or_default())
}

/// Whether `topic` was copied from that cluster.
pub fn is_from(topic: &MirroredTopic, cluster_id: &str) -> bool {
    topic.mirror.source.as_ref().is_some_and(|it| it.cluster_id == cluster_id)
}

/// All partitions of topics with these names and partition counts.
pub fn partitions_of<'a>(topics: impl Iterator<Item = (&'a str, i32)>) -> Partitions {
    topics.flat_map(|(name, count)| (0..count).map(move |index| (name.into(), index))).collect()
}
