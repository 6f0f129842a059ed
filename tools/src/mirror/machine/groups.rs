//! Decides which group offsets to commit or delete, so that groups continue in the other cluster.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{GroupKind, PartitionOffsets},
    group::{Committed, Offsets, Partitions},
};

use super::shown;
use crate::mirror::{checkpoints::Key, planted::is_planted, warnings::counted};

/// Groups by ID.
pub(crate) type Groups = BTreeMap<String, Group>;

/// A group of one cluster, as far as it concerns the topics that move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub kind: GroupKind,
    /// The committed offsets, or the start offsets of a share group.
    pub offsets: Offsets,
    /// The partitions whose offset the mirror has written.
    pub copied: Partitions,
    /// Whether a broker has listed it. Otherwise it was asked for by name.
    pub is_listed: bool,
    pub has_members: bool,
    /// Whether a consumer has ever joined it.
    pub had_members: bool,
    /// Whether its members may read the topics.
    pub is_reading: bool,
    /// Whether a transaction is changing its offsets.
    pub is_pending: bool,
    /// Why its offsets could not be read.
    pub error: Option<String>,
}

impl Group {
    /// A listed group without members and offsets.
    pub(crate) fn new(kind: GroupKind) -> Self {
        Self {
            kind,
            offsets: Offsets::new(),
            copied: Partitions::new(),
            is_listed: true,
            has_members: false,
            had_members: false,
            is_reading: false,
            is_pending: false,
            error: None,
        }
    }

    pub(crate) fn is_share(&self) -> bool {
        self.kind == GroupKind::Share
    }

    /// Where the group continues in the partitions of `ends`. A share group starts at 0 in a
    /// partition that was added to one of its topics.
    pub(crate) fn positions(&self, ends: &PartitionOffsets) -> Offsets {
        let mut positions = self.offsets.clone();
        positions.retain(|key, _| ends.contains_key(key));
        if self.is_share() {
            for topic in self.offsets.keys().map(|it| &it.0).collect_set() {
                for (key, _) in ends.range((topic.clone(), 0)..=(topic.clone(), i32::MAX)) {
                    positions.entry(key.clone()).or_insert_with(|| Committed::at(0));
                }
            }
        }
        positions
    }

    /// Whether the offset is deleted with the origin's. A share group loses a whole topic at once.
    fn follows_deletion(&self, key: &Key) -> bool {
        let mut of_topic = self.offsets.keys().filter(|it| it.0 == key.0);
        !self.has_members
            && !self.had_members
            && self.copied.contains(key)
            && (!self.is_share() || of_topic.all(|it| self.copied.contains(it)))
    }
}

/// How the destination's offsets follow the origin's. By default they are raised, and those that
/// the mirror has written are also lowered and deleted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules {
    /// The topics open next. All offsets are committed again, which restarts their retention, and
    /// none stays beyond the end.
    pub is_final: bool,
    /// The destination's offsets date from before an earlier cut-over, so all are lowered.
    pub is_return: bool,
    /// The logs may differ, so no offset is raised.
    pub only_lowers: bool,
    /// Later commits cannot be copied to a group with members, so equal offsets are named too.
    pub is_plan: bool,
    /// A stopped share group is lowered even if a client set its offsets. Only a cut-over does so,
    /// because a running mirror would rewind a group whenever its workers restart.
    pub lowers_share_groups: bool,
}

/// The changes to one group of the destination.
#[derive(Clone, Debug)]
pub(crate) struct Edit {
    pub id: String,
    pub kind: GroupKind,
    /// The offsets that it had.
    pub before: Offsets,
    pub commits: Offsets,
    pub deletions: Partitions,
    /// The offsets that count as the mirror's from now on: the old one if it did, and the new one.
    /// They must be noted before the commit.
    pub claims: BTreeMap<Key, [i64; 2]>,
}

impl Edit {
    /// Whether every offset stays where it is.
    pub(crate) fn only_renews(&self) -> bool {
        let stays = |(key, new): (&Key, &Committed)| {
            self.before.get(key).is_some_and(|old| old.offset == new.offset)
        };
        self.deletions.is_empty() && self.commits.iter().all(stays)
    }
}

/// What to change, and what to tell the operator.
#[derive(Debug, Default)]
pub(crate) struct Reconciled {
    pub edits: Vec<Edit>,
    /// A group's ID and a line for each offset that will differ.
    pub differences: Vec<(String, String)>,
    /// A line for each offset that is moved back to the end.
    pub capped: Vec<String>,
    /// A line for each start offset that is lowered although the mirror has not written it.
    pub lowered: Vec<String>,
}

/// Compares the origin's groups with the destination's, in the partitions of `ends`.
pub(crate) fn reconcile(
    (theirs, ours): (&Groups, &Groups),
    ends: &PartitionOffsets,
    rules: Rules,
) -> Reconciled {
    let mut result = Reconciled::default();
    for id in theirs.keys().chain(ours.keys()).collect_set() {
        let absent = Group::new(ours.get(id).or(theirs.get(id)).expect("one side has it").kind);
        let (theirs, ours) = (theirs.get(id).unwrap_or(&absent), ours.get(id).unwrap_or(&absent));
        let edit = Edit {
            id: id.clone(),
            kind: ours.kind,
            before: ours.offsets.clone(),
            commits: Offsets::new(),
            deletions: Partitions::new(),
            claims: BTreeMap::new(),
        };
        let edit = Comparison { theirs, ours, rules, edit, result: &mut result }.run(ends);
        assert!(
            edit.deletions.is_subset(&ours.copied),
            "rule 10: only an offset that the mirror has written is deleted"
        );
        if !edit.commits.is_empty() || !edit.deletions.is_empty() {
            result.edits.push(edit);
        }
    }
    result
}

/// The share and streams groups whose settings move with their offsets. A share group without any
/// still needs its `share.auto.offset.reset`.
pub(crate) fn with_settings(theirs: &Groups, ours: &Groups) -> Vec<String> {
    let moving = theirs.iter().filter(|(id, it)| {
        it.kind != GroupKind::Consumer
            && (it.is_share() || !it.offsets.is_empty())
            && ours.get(*id).is_none_or(|it| !it.has_members)
    });
    moving.map(|it| it.0.clone()).collect()
}

/// The line for a group whose offsets could not be read.
pub(crate) fn unreadable(id: &str, error: &str) -> String {
    format!("the offsets of group {id} are not copied: {error}")
}

struct Comparison<'a> {
    theirs: &'a Group,
    ours: &'a Group,
    rules: Rules,
    edit: Edit,
    result: &'a mut Reconciled,
}

impl Comparison<'_> {
    fn run(mut self, ends: &PartitionOffsets) -> Edit {
        let (theirs, ours) = (self.theirs, self.ours);
        let positions = theirs.positions(ends);
        let clash = (theirs.is_share() != ours.is_share()).then(|| {
            format!("its ID belongs to a {} group in the other cluster", ours.kind.name())
        });
        let obstacle = theirs.error.as_ref().or(ours.error.as_ref()).or(clash.as_ref());
        let is_concerned = !positions.is_empty()
            || !ours.copied.is_empty()
            || theirs.is_listed && theirs.error.is_some();
        if let Some(obstacle) = obstacle.filter(|_| is_concerned) {
            let id = &self.edit.id;
            self.result.differences.push((id.clone(), unreadable(id, obstacle)));
        }
        let keys: BTreeSet<&Key> = positions.keys().chain(ours.offsets.keys()).collect_set();
        for (key, end) in keys.into_iter().filter_map(|key| ends.get_key_value(key)) {
            let end = if is_planted("offsets-beyond-end") { i64::MAX } else { *end };
            match positions.get(key) {
                _ if obstacle.is_some() => {}
                Some(position) => self.follow(key, position, end),
                None => self.follow_deletion(key),
            }
            if self.rules.is_final {
                self.cap(key, end);
            }
        }
        self.edit
    }

    fn follow(&mut self, key: &Key, position: &Committed, end: i64) {
        let (ours, rules, wanted) = (self.ours, self.rules, position.offset.min(end));
        let (here, is_copied) = (ours.offsets.get(key), ours.copied.contains(key));
        let offset = here.map(|it| it.offset);
        let why = match here {
            _ if ours.has_members && offset == Some(wanted) && !rules.is_plan => return,
            _ if ours.has_members => "it has members there",
            Some(here) if here.offset == wanted => {
                // An offset with a leader epoch may be that of a consumer outside the group.
                let adopts = !is_copied && (here.leader_epoch < 0 || ours.had_members);
                let is_due = rules.is_final || adopts || here.metadata != position.metadata;
                if is_due && !ours.is_share() {
                    self.commit(key, position, wanted);
                }
                return;
            }
            _ if offset < Some(wanted) && rules.only_lowers => "it is not copied any more",
            _ if offset < Some(wanted) || is_copied || rules.is_return => {
                return self.commit(key, position, wanted);
            }
            // The copy has yet to reach it.
            _ if offset <= Some(position.offset) => return,
            Some(here) if ours.is_share() && rules.lowers_share_groups => {
                self.result.lowered.push(format!(
                    "share group {} is ahead in {} on the target, so the cut-over lowers its start \
                     offset from {} to the source's, {}; finished records are delivered again",
                    self.edit.id,
                    shown(key),
                    here.offset,
                    position.offset
                ));
                return self.commit(key, position, wanted);
            }
            _ => "the mirror lowers only the offsets that it has written",
        };
        let risk = self.risk(key, position.offset).unwrap_or_default();
        self.differ(key, Some(position.offset), &format!("{why}{risk}"));
    }

    /// What the group skips if it does not get the offset `theirs`, and the remedy.
    fn risk(&self, key: &Key, theirs: i64) -> Option<String> {
        const STOP: &str = "stop its members there before the topics move";
        let ours = self.ours;
        let Some(here) = ours.offsets.get(key) else {
            let risk = "; they start by their reset policy, so records may be skipped";
            return ours.has_members.then(|| format!("{risk}; to prevent that, {STOP}"));
        };
        let count = counted(Some(here.offset - theirs).filter(|it| *it > 0)?, "record");
        let remedy = if ours.is_share() || self.rules.is_return {
            STOP.to_owned()
        } else {
            format!(
                "stop it and run `millrace groups reset-offsets --to-offset {theirs} --execute` \
                 there for this group and partition"
            )
        };
        Some(format!(
            "; up to {count} would be skipped, unless the group has read them there; to deliver \
             them, {remedy}"
        ))
    }

    fn follow_deletion(&mut self, key: &Key) {
        let ours = self.ours;
        if ours.follows_deletion(key) {
            self.edit.deletions.insert(key.clone());
        } else if self.rules.is_return || ours.copied.contains(key) {
            self.differ(key, None, "it is kept");
        } else if !ours.had_members && !ours.has_members && ours.offsets[key].leader_epoch < 0 {
            self.differ(key, None, "the mirror deletes only the offsets that it has written");
        }
    }

    /// A group beyond the end would skip the first new records.
    fn cap(&mut self, key: &Key, end: i64) {
        let Some(old) = self.ours.offsets.get(key).filter(|it| it.offset > end) else { return };
        if self.edit.deletions.contains(key) {
            return;
        }
        let new = self.edit.commits.entry(key.clone()).or_insert_with(|| moved(old, end)).offset;
        assert!(new <= end, "rule 6: no offset stays beyond the end");
        if new == end {
            let (id, name, old) = (&self.edit.id, shown(key), old.offset);
            self.result
                .capped
                .push(format!("group {id}, {name}: moved from {old} to the end, {end}"));
        }
    }

    fn commit(&mut self, key: &Key, position: &Committed, offset: i64) {
        assert!(offset <= position.offset, "rule 10: a copied offset skips no record");
        assert!(!self.ours.has_members, "a group with members takes no commit");
        let old = self.ours.offsets.get(key).filter(|_| self.ours.copied.contains(key));
        let old = old.map(|it| it.offset);
        if old != Some(offset) {
            self.edit.claims.insert(key.clone(), [old.unwrap_or(offset), offset]);
        }
        self.edit.commits.insert(key.clone(), moved(position, offset));
    }

    fn differ(&mut self, key: &Key, theirs: Option<i64>, why: &str) {
        let ours = self.ours.offsets.get(key).map(|it| it.offset);
        let [theirs, ours] =
            [theirs, ours].map(|it| it.map_or("no offset".to_owned(), |it| it.to_string()));
        let (from, to) = if self.rules.is_return {
            ("before the return", "after it")
        } else {
            ("on the source", "on the target")
        };
        let (id, name) = (&self.edit.id, shown(key));
        let line = format!("group {id}, {name}: {theirs} {from}, {ours} {to}; {why}");
        self.result.differences.push((id.clone(), line));
    }
}

/// A commit for the other cluster, whose leader epochs are different.
pub(crate) fn moved(original: &Committed, offset: i64) -> Committed {
    Committed { metadata: original.metadata.clone(), ..Committed::at(offset) }
}
