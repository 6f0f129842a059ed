//! How the controller adds members to the quorum and removes them, one change at a time.
//!
//! A voter is removed only while most of the others have the whole log. A change to a set of
//! voters without a working majority would stop the quorum, and could not be taken back.

use std::{cell::Cell, rc::Rc};

use super::{
    membership::{hand_over_quorum, is_reachable},
    quorum::{Member, Quorum},
    shared::Shared,
};
use crate::{limits::COMMAND_TIMEOUT, meta::Image, peer::control::MemberId, types::NodeId};

pub(super) struct Voters {
    node: Rc<Shared>,
    quorum: Rc<Quorum>,
    is_changing: Rc<Cell<bool>>,
}

impl Voters {
    pub(super) fn new(node: Rc<Shared>, quorum: Rc<Quorum>) -> Self {
        Self { node, quorum, is_changing: Rc::default() }
    }

    /// Takes the next step that brings a member in, as a voter unless an operator has removed it.
    pub(super) fn admit(&self, member: MemberId, address: String, is_controller: bool) {
        let votes = is_controller && !self.node.is_removed_voter(member.node);
        // A voter that lost its disk is replaced first, even if it is to be removed.
        let is_its_old_self = |it: &Member| it.id.node == member.node && it.id != member;
        let replaces =
            |members: Vec<Member>| members.iter().any(|it| it.is_voter && is_its_old_self(it));
        let votes = votes || (is_controller && replaces(self.quorum.view().members));
        if !self.quorum.has_admitted(member, &address, votes) {
            let quorum = self.quorum.clone();
            self.change(async move { quorum.admit(member, address, votes).await });
        }
    }

    /// Demotes a voter that an operator has removed, or else forgets a learner that has gone.
    pub(super) fn remove_departed(&self, image: &Image) {
        let (members, quorum) = (self.quorum.view().members, self.quorum.clone());
        let is_removed = |it: &&Member| it.is_voter && self.node.is_removed_voter(it.id.node);
        let mut removed = members.iter().filter(is_removed).map(|it| it.id);
        if let Some(id) = removed.find(|id| self.can_spare(*id, &members)) {
            let node = self.node.clone();
            return match id == quorum.member() {
                true => self.change(async move { hand_over_quorum(&node).await }),
                false => self.change(async move { quorum.demote(id).await }),
            };
        }
        let mut learners =
            members.iter().filter(|it| !it.is_voter && !image.has_broker(NodeId(it.id.node)));
        if let Some(&Member { id, .. }) = learners.find(|it| self.has_gone(it, image)) {
            self.change(async move { quorum.remove_learner(id).await });
        }
    }

    /// Whether the other voters have a working majority, of which at least one is to stay. A wiped
    /// node answers at its old address, so only the log shows whether a member still exists.
    fn can_spare(&self, id: MemberId, members: &[Member]) -> bool {
        let others = || members.iter().filter(|it| it.is_voter && it.id != id);
        let works = |it: &&Member| {
            it.id == self.quorum.member()
                || (is_reachable(&self.node, &it.address) && self.quorum.lag_of(it.id) == Some(0))
        };
        others().filter(works).count() * 2 > others().count()
            && others().filter(works).any(|it| !self.node.is_removed_voter(it.id.node))
    }

    fn has_gone(&self, member: &Member, image: &Image) -> bool {
        let Some(contact) = self.node.peers().contact(&member.address) else { return false };
        let (states, node) = (&image.config().cluster.nodes, NodeId(member.id.node));
        let is_expected = states.is_removed_voter(node) || states.is_decommissioned(node);
        (is_expected && contact.is_refused)
            || self.node.runtime().now().saturating_sub(contact.heard_at) > COMMAND_TIMEOUT
    }

    /// Runs `change` on a task of its own, unless another change is in progress.
    fn change(&self, change: impl Future<Output = ()> + 'static) {
        if self.is_changing.replace(true) {
            return;
        }
        let (runtime, is_changing) = (self.node.runtime().clone(), self.is_changing.clone());
        self.node.runtime().spawn(async move {
            runtime.within(COMMAND_TIMEOUT, Box::pin(change)).await;
            is_changing.set(false);
        });
    }
}
