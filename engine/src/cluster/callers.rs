//! What a node learns from the heartbeats that others send to it. Its own settings may not list
//! those nodes.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use super::runtime::Runtime;
use crate::{
    limits::{PEER_CONNECTIONS_MAX, RECENTLY_HEARD},
    peer::control::Heartbeat,
};

/// The ID of the last caller of one kind, and when it called.
type Last = Cell<Option<(i32, Duration)>>;

pub(super) struct Callers {
    runtime: Rc<Runtime>,
    /// When each incarnation last called.
    incarnations: RefCell<BTreeMap<u64, Duration>>,
    member: Last,
    senior: Last,
    rival: RefCell<Option<Heartbeat>>,
}

impl Callers {
    pub(super) fn new(runtime: Rc<Runtime>) -> Self {
        Self {
            runtime,
            incarnations: RefCell::default(),
            member: Last::default(),
            senior: Last::default(),
            rival: RefCell::default(),
        }
    }

    pub(super) fn note(&self, own: &Heartbeat, theirs: &Heartbeat) {
        if theirs.incarnation == own.incarnation || own.has_other_id_than(theirs) {
            return;
        }
        self.note_incarnation(theirs.incarnation);
        let call = Some((theirs.node, self.runtime.now()));
        if theirs.log_end > 0 {
            self.member.set(call);
        }
        if theirs.is_controller && theirs.node < own.node {
            self.senior.set(call);
        }
        if own.is_rival_of(theirs) {
            self.rival.replace(Some(theirs.clone()));
        }
    }

    fn note_incarnation(&self, incarnation: u64) {
        let (mut known, now) = (self.incarnations.borrow_mut(), self.runtime.now());
        if !known.contains_key(&incarnation) {
            known.retain(|_, at| now < *at + RECENTLY_HEARD);
        }
        if known.len() < PEER_CONNECTIONS_MAX {
            known.insert(incarnation, now);
        }
    }

    /// Whether the process that sent `theirs` also connects to this node.
    pub(super) fn has_called(&self, theirs: &Heartbeat) -> bool {
        self.incarnations.borrow().contains_key(&theirs.incarnation)
    }

    /// A caller that is in a cluster already.
    pub(super) fn member(&self) -> Option<i32> {
        self.recent(&self.member)
    }

    /// A caller that may found a cluster and has a lower ID than this node.
    pub(super) fn senior(&self) -> Option<i32> {
        self.recent(&self.senior)
    }

    /// A node of another cluster with this one's ID, if it has called since the last look.
    pub(super) fn take_rival(&self) -> Option<Heartbeat> {
        self.rival.take()
    }

    fn recent(&self, last: &Last) -> Option<i32> {
        last.get().filter(|(_, at)| self.runtime.now() < *at + RECENTLY_HEARD).map(|(node, _)| node)
    }
}
