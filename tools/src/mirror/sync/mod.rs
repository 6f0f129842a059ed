//! Copies what belongs to the records: topic settings, ACLs, quotas and group offsets.

mod acls;
mod exposure;
pub(crate) mod group_settings;
pub(crate) mod groups;
pub(crate) mod notes;
pub(crate) mod offsets;
mod quotas;
pub(crate) mod settings;

use std::collections::BTreeSet;

use clap::Args;
pub(crate) use exposure::Exposure;
use millrace_net::client::{
    admin::{Admin, MirrorState, MirroredTopic, Mirrors},
    error::Result,
    group::Partitions,
    links::Links,
};
use notes::Notes;
pub(crate) use settings::topic_settings;

use super::{sides::Side, warnings::warn};

const KEPT: &str = "is kept although the source no longer has it, because clients have moved here";

/// The flags that say what is copied beside the topics.
#[derive(Clone, Debug, Args)]
pub(crate) struct Scope {
    /// Group to ask the source for although it does not list it; repeat it for several
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// Do not read or copy ACLs, even if that opens protected topics to everyone
    #[arg(long)]
    skip_acls: bool,
    /// Do not read or copy client quotas
    #[arg(long)]
    skip_quotas: bool,
}

impl Scope {
    pub(crate) fn groups(&self) -> &[String] {
        &self.group
    }

    pub(crate) fn has_acls(&self) -> bool {
        !self.skip_acls
    }

    pub(crate) fn has_quotas(&self) -> bool {
        !self.skip_quotas
    }
}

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
#[derive(Debug)]
pub(crate) struct Syncer {
    scope: Scope,
    source_links: Links,
    /// The notes about the source with this cluster ID.
    notes: Option<(String, Notes)>,
    warned: BTreeSet<String>,
    /// Whether the last pass could not read all of the source's groups.
    misses_groups: bool,
}

impl Syncer {
    pub(crate) fn new(scope: Scope, source: &Side) -> Self {
        Self {
            scope,
            source_links: source.links(),
            notes: None,
            warned: BTreeSet::new(),
            misses_groups: false,
        }
    }

    pub(crate) fn misses_groups(&self) -> bool {
        self.misses_groups
    }

    /// Makes one pass for those of `partitions` that are being copied. A part that fails does not
    /// keep the others from running.
    pub(crate) fn pass(
        &mut self,
        source: &mut Admin,
        target: &mut Admin,
        partitions: &Partitions,
    ) -> Result<()> {
        self.copy((source, target), partitions, true)
    }

    /// As [`Syncer::pass`], without the groups.
    pub(crate) fn copy_settings(
        &mut self,
        source: &mut Admin,
        target: &mut Admin,
        partitions: &Partitions,
    ) -> Result<()> {
        self.copy((source, target), partitions, false)
    }

    fn copy(
        &mut self,
        (source, target): (&mut Admin, &mut Admin),
        partitions: &Partitions,
        has_groups: bool,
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
        let mut notes = match self.notes.take().filter(|it| it.0 == source_id) {
            Some((_, mut notes)) => notes.refresh(target).map(|()| notes),
            None => Notes::read(target, &source_id),
        };
        let mut results = vec![
            settings::copy(source, target, &topics),
            settings::copy_replication(source, target, &topics).map(|it| withheld.extend(it)),
        ];
        if has_groups {
            let (noted, wanted) =
                ((&mirrors, notes.as_mut().ok()), (&partitions, self.scope.groups()));
            let mut missed = Vec::new();
            results.push(groups::copy(
                (source, target),
                noted,
                wanted,
                (&mut withheld, &mut missed),
            ));
            self.misses_groups = !missed.is_empty();
            withheld.append(&mut missed);
            let copied = group_settings::unstarted(&mut self.source_links, source, target)
                .and_then(|ids| groups::copy_settings(source, target, &ids));
            results.push(copied.map(|lines| withheld.extend(lines)));
        }
        results.push(notes.and_then(|notes| {
            let notes = &mut self.notes.insert((source_id, notes)).1;
            copy_access((source, target), notes, (&self.scope, &policy), &mut withheld)
        }));
        let withheld = BTreeSet::from_iter(withheld);
        withheld.difference(&self.warned).for_each(|line| warn(line));
        self.warned = withheld;
        results.into_iter().collect()
    }
}

fn copy_access(
    (source, target): (&mut Admin, &mut Admin),
    notes: &mut Notes,
    (scope, policy): (&Scope, &Policy),
    withheld: &mut Vec<String>,
) -> Result<()> {
    let mut result = Ok(());
    if scope.has_acls() {
        result = acls::Changes::find((source, target), notes, policy, withheld)
            .and_then(|it| it.apply(target, notes));
    }
    if scope.has_quotas() {
        let quotas = quotas::Changes::find((source, target), notes, policy, withheld)
            .and_then(|it| it.apply(target, notes, withheld));
        result = result.and(quotas);
    }
    result
}

/// A line for each ACL and quota that a pass would not copy, and one for the `topics` that no
/// client may use after the move. It changes nothing.
pub(crate) fn withheld(
    (source, target): (&mut Admin, &mut Admin),
    scope: &Scope,
    topics: &[&str],
) -> Result<Vec<String>> {
    let (source_id, mut lines) = (cluster_id(source)?, Vec::new());
    let policy = Policy::of(&target.describe_mirrors()?, &source_id);
    let notes = Notes::read(target, &source_id)?;
    if scope.has_acls() {
        acls::Changes::find((source, target), &notes, &policy, &mut lines)?;
        if !policy.allows_everyone {
            lines.extend(acls::closed_topics((source, target), topics)?);
        }
    }
    if scope.has_quotas() {
        quotas::Changes::find((source, target), &notes, &policy, &mut lines)?;
    }
    Ok(lines)
}

/// Why `topics` must not move, if users would get access that the source denies them.
pub(crate) fn lost_protection(
    (source, target): (&mut Admin, &mut Admin),
    scope: &Scope,
    topics: &[&str],
) -> Result<Option<String>> {
    if !scope.has_acls() {
        return Ok(None);
    }
    let source_id = cluster_id(source)?;
    let policy = Policy::of(&target.describe_mirrors()?, &source_id);
    let exposure = Exposure::read((source, target), policy.allows_everyone)?;
    if let Some(line) = exposure.and_then(|it| it.of_move(topics)) {
        return Ok(Some(line));
    }
    let notes = Notes::read(target, &source_id)?;
    let changes = acls::Changes::find((source, target), &notes, &policy, &mut Vec::new())?;
    Ok(changes.lost_denials(topics))
}

/// The cluster's ID, which is empty if it has none.
pub(crate) fn cluster_id(admin: &mut Admin) -> Result<String> {
    Ok(admin.metadata(Some(&[]))?.cluster_id.unwrap_or_default())
}

/// Whether `topic` was copied from that cluster.
pub(crate) fn is_from(topic: &MirroredTopic, cluster_id: &str) -> bool {
    topic.mirror.source.as_ref().is_some_and(|it| it.cluster_id == cluster_id)
}

/// All partitions of topics with these names and partition counts.
pub(crate) fn partitions_of<'a>(topics: impl Iterator<Item = (&'a str, i32)>) -> Partitions {
    topics.flat_map(|(name, count)| (0..count).map(move |index| (name.into(), index))).collect()
}
