//! What the nodes tell each other about their copies of the quorum's log.
//!
//! Raft assumes that no log goes back, but an operator can restore or replace one. Every node is
//! therefore a witness of the last entry that it knows to be committed. Two nodes whose committed
//! entries differ have *diverged*, and refuse each other until one of them restarts, or takes the
//! metadata of a recovered quorum.

use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use super::runtime::Runtime;
use crate::{
    limits::{PEER_CONNECTIONS_MAX, RECENTLY_HEARD},
    peer::control::{
        EntryId, EntryMark, Heartbeat, POSITION_LEVEL, Position, PositionReport, QuorumState,
    },
};

/// Finds the entry with an index in this node's log.
type Lookup = Box<dyn Fn(u64) -> Option<EntryMark>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    SameLog,
    Diverged,
    /// It is in another cluster with the same ID.
    Rival,
}

#[derive(Clone, Copy)]
struct Heard {
    incarnation: u64,
    /// When this incarnation was first heard.
    since: Duration,
    at: Duration,
    relation: Relation,
    position: Position,
    /// The last committed entry that any incarnation of the node has reported.
    committed: Option<EntryId>,
}

pub(super) struct Positions {
    runtime: Rc<Runtime>,
    own: Cell<Option<Position>>,
    lookup: OnceCell<Lookup>,
    by_node: RefCell<BTreeMap<i32, Heard>>,
}

impl Positions {
    pub(super) fn new(runtime: Rc<Runtime>) -> Self {
        Self { runtime, own: Cell::default(), lookup: OnceCell::new(), by_node: RefCell::default() }
    }

    /// `None` until the quorum's file has been read.
    pub(super) fn own(&self) -> Option<Position> {
        self.own.get()
    }

    pub(super) fn set_own(&self, position: Position) {
        let before = self.own.replace(Some(position));
        if before.is_some_and(|before| has_recovered(&before, &position)) {
            self.by_node.borrow_mut().retain(|_, heard| heard.relation != Relation::Diverged);
        }
    }

    pub(super) fn set_lookup(&self, lookup: Lookup) {
        assert!(self.lookup.set(lookup).is_ok(), "the log is opened once");
    }

    /// What to send to the node with the heartbeat `theirs`, if anything.
    pub(super) fn report_for(
        &self,
        own: Heartbeat,
        theirs: &Heartbeat,
    ) -> Option<Box<PositionReport>> {
        let is_wanted = theirs.max_level >= POSITION_LEVEL
            && own.cluster() == theirs.cluster()
            && !self.has_diverged(theirs);
        let position = self.own().filter(|_| is_wanted)?;
        Some(Box::new(PositionReport { sender: own, position }))
    }

    pub(super) fn note(&self, own: &Heartbeat, report: &PositionReport) {
        let (sender, position) = (&report.sender, report.position);
        let Some(own_position) = self.own().filter(|it| it.last.is_some()) else { return };
        let diverged = self.heard_as(sender, Relation::Diverged);
        let relation = if own.is_rival_of(sender) {
            Relation::Rival
        } else if own.cluster_id != sender.cluster_id || own.node == sender.node {
            return;
        } else if diverged.is_some_and(|before| !has_recovered(&before.position, &position)) {
            Relation::Diverged
        } else if self.differ(&own_position, &position) {
            report_divergence(sender.node);
            Relation::Diverged
        } else {
            Relation::SameLog
        };
        let mut by_node = self.by_node.borrow_mut();
        let before = by_node.remove(&sender.node).filter(|it| it.relation == relation);
        let committed = position.committed.map(|it| it.id).max(before.and_then(|it| it.committed));
        let (incarnation, at) = (sender.incarnation, self.runtime.now());
        let since = before.filter(|it| it.incarnation == incarnation).map_or(at, |it| it.since);
        if by_node.len() < PEER_CONNECTIONS_MAX {
            let heard = Heard { incarnation, since, at, relation, position, committed };
            by_node.insert(sender.node, heard);
        }
    }

    /// Whether the committed entries of two nodes cannot be in one log.
    fn differ(&self, own: &Position, theirs: &Position) -> bool {
        let Some((ours, other)) = own.committed.zip(theirs.committed) else { return false };
        if ours.id.recoveries() != other.id.recoveries() {
            // A recovery replaces a quorum that is lost, but not one that works.
            let older = if ours.id < other.id { own } else { theirs };
            return older.state == QuorumState::Working;
        }
        let entry = |index| self.lookup.get().and_then(|lookup| lookup(index));
        let is_committed_here =
            other.id < ours.id && entry(ours.id.index).is_some_and(|it| it.id == ours.id);
        ours.contradicts(other)
            || (is_committed_here && entry(other.id.index).is_some_and(|it| it.contradicts(other)))
    }

    /// Refuses the nodes that know committed entries after `last` in its term. This node leads that
    /// term, so it has led it once before and has forgotten that.
    pub(super) fn refuse_beyond(&self, last: EntryId) {
        for (node, heard) in self.by_node.borrow_mut().iter_mut() {
            let is_beyond = heard.committed.is_some_and(|it| it.term == last.term && it > last);
            if is_beyond && heard.relation == Relation::SameLog {
                report_divergence(*node);
                heard.relation = Relation::Diverged;
            }
        }
    }

    /// Refuses a node that is known to have diverged.
    pub(super) fn refuse(&self, node: i32) {
        let mut by_node = self.by_node.borrow_mut();
        if let Some(heard) = by_node.get_mut(&node).filter(|it| it.relation == Relation::SameLog) {
            report_divergence(node);
            heard.relation = Relation::Diverged;
        }
    }

    /// Forgets the position of a node that has found this one's log to have diverged.
    pub(super) fn forget(&self, theirs: &Heartbeat) {
        if self.heard_as(theirs, Relation::SameLog).is_some() {
            self.by_node.borrow_mut().remove(&theirs.node);
        }
    }

    /// The process that has reported a node's last position.
    pub(super) fn incarnation_of(&self, node: i32) -> Option<u64> {
        self.by_node.borrow().get(&node).map(|it| it.incarnation)
    }

    /// Whether all recent positions were reported well after that node's process was first heard.
    /// After a suspension of this node, those of dead nodes still look recent for a moment.
    pub(super) fn are_newer_than_start_of(&self, node: i32) -> bool {
        let since = self.by_node.borrow().get(&node).map(|it| it.since);
        since.is_some_and(|since| self.runtime.now() > since + RECENTLY_HEARD * 2)
    }

    fn heard_as(&self, theirs: &Heartbeat, relation: Relation) -> Option<Heard> {
        let heard = *self.by_node.borrow().get(&theirs.node)?;
        (heard.incarnation == theirs.incarnation && heard.relation == relation).then_some(heard)
    }

    pub(super) fn has_diverged(&self, theirs: &Heartbeat) -> bool {
        self.heard_as(theirs, Relation::Diverged).is_some()
    }

    /// Whether a node of another cluster with the same ID has topics, if it has said so.
    pub(super) fn rival_has_topics(&self, theirs: &Heartbeat) -> Option<bool> {
        self.heard_as(theirs, Relation::Rival).map(|it| it.position.has_topics)
    }

    /// A node of another cluster with the same ID that has topics, if this cluster has none.
    pub(super) fn rival_to_yield_to(&self) -> Option<i32> {
        self.own().filter(|it| !it.has_topics)?;
        self.recent_as(Relation::Rival).iter().find(|it| it.has_topics).map(|it| it.member.node)
    }

    /// The positions that nodes with the same log have reported a moment ago.
    pub(super) fn recent(&self) -> Vec<Position> {
        self.recent_as(Relation::SameLog)
    }

    /// The last position of each node with the same log, however long ago it was reported.
    pub(super) fn latest(&self) -> Vec<Position> {
        let by_node = self.by_node.borrow();
        by_node
            .values()
            .filter(|it| it.relation == Relation::SameLog)
            .map(|it| it.position)
            .collect()
    }

    fn recent_as(&self, relation: Relation) -> Vec<Position> {
        let (now, by_node) = (self.runtime.now(), self.by_node.borrow());
        let is_wanted = |it: &&Heard| it.relation == relation && now <= it.at + RECENTLY_HEARD;
        by_node.values().filter(is_wanted).map(|it| it.position).collect()
    }

    /// The last entry that any node is known to have seen committed, and that node.
    pub(super) fn last_committed(&self) -> Option<(EntryId, i32)> {
        let own = self.own().and_then(|it| Some((it.committed?.id, it.member.node)));
        let by_node = self.by_node.borrow();
        let others = by_node.iter().filter(|(_, it)| it.relation == Relation::SameLog);
        others.filter_map(|(node, it)| Some((it.committed?, *node))).chain(own).max()
    }
}

/// Whether a node has replaced its log with that of a recovered quorum between two positions.
fn has_recovered(before: &Position, after: &Position) -> bool {
    let recoveries = |position: &Position| position.committed.map(|it| it.id.recoveries());
    recoveries(before).is_some_and(|count| Some(count) < recoveries(after))
}

fn report_divergence(node: i32) {
    crate::notice!(error: "millrace: node {node} has committed other metadata than this node, so \
                           the two refuse each other; see docs/recovery.md");
}
