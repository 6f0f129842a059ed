//! The election of release 0.4.0. A controller of either release may decide during an upgrade, so
//! both must agree. The ranking of logs is shared.

use std::ops::Deref;

use super::super::*;
use crate::meta::records::partition::NO_LEADER;

pub(super) struct Released<'a>(pub(super) &'a Election<'a>);

impl<'a> Deref for Released<'a> {
    type Target = Election<'a>;

    fn deref(&self) -> &Self::Target {
        self.0
    }
}

impl Released<'_> {
    pub(super) fn hold(&self, state: &mut PartitionState) {
        let is_in_sync = |node: &NodeId| self.alive.contains(node) && state.isr.contains(node);
        state.leader = state.replicas.iter().copied().find(is_in_sync).unwrap_or(NO_LEADER);
        if state.leader != NO_LEADER || self.awaits_reports(state) {
            return;
        }
        for node in state.eligible.clone() {
            if self.topic.config.flush_messages <= 1 && self.lacks_committed(state, node) {
                state.eligible.retain(|other| *other != node);
                state.emptied.retain(|other| *other != node);
                state.emptied.push(node);
            }
        }
        let suspect = state.eligible.iter().copied().find(|node| state.emptied.contains(node));
        if suspect.is_some_and(|node| self.awaits_comparison(state, node)) {
            return;
        }
        if suspect.is_some_and(|node| self.is_outdone(state, node)) {
            state.eligible.clear();
        }
        let returned = state.emptied.last().copied().filter(|it| self.has_returned(state, *it));
        let is_clean = |node: NodeId| {
            state.eligible.contains(&node)
                || returned.is_some_and(|it| it == node || self.can_replace(state, node, it))
        };
        let complete = self.best(state, &self.logs.awaited, is_clean);
        let extension = complete.and_then(|node| self.best_extension(state, node));
        if extension.and_then(|node| self.log_of(node)).is_some_and(ReplicaLog::is_being_read) {
            return;
        }
        let clean = extension.or(complete);
        let is_forced = is_planted(Bug::ElectWhenAllAreEmpty)
            && state.replicas.iter().all(|node| state.emptied.contains(node));
        let responding = &self.logs.responding;
        let may_lose = (self.allows_unclean || is_forced)
            && responding.iter().all(|node| self.log_of(*node).is_some());
        let chosen = clean.or_else(|| self.best(state, responding, |_| may_lose));
        let Some(leader) = chosen.filter(|node| self.alive.contains(node)) else { return };
        assert!(clean.is_some() || may_lose, "no unclean election happens unasked");
        assert!(!state.isr.contains(&leader), "a live in-sync replica would have led at once");
        state.leader = leader;
        state.eligible.extend(state.isr.drain(..));
        state.eligible.retain(|node| clean.is_some() && *node != leader && Some(*node) != suspect);
        state.emptied.retain(|node| *node != leader);
        state.isr.push(leader);
        if clean.is_none() {
            state.unclean_epoch = Some(LeaderEpoch(state.leader_epoch.0 + 1));
        }
    }

    fn awaits_reports(&self, state: &PartitionState) -> bool {
        let is_alone = state.replicas.len() == 1 && state.eligible.len() == 1;
        !is_alone && self.logs.awaited.iter().any(|node| self.log_of(*node).is_none())
    }

    fn awaits_comparison(&self, state: &PartitionState, suspect: NodeId) -> bool {
        let is_awaited =
            |node: &&NodeId| !self.allows_unclean || self.logs.responding.contains(node);
        state.replicas.iter().filter(is_awaited).any(|node| {
            self.log_of(*node).zip(self.log_of(suspect)).is_none_or(|(log, own)| {
                let is_pending = log.is_being_read() || !self.alive.contains(node);
                (log.is_longer_than(own) && is_pending)
                    || (own == ReplicaLog::Unusable && !self.allows_unclean)
            })
        })
    }

    fn is_outdone(&self, state: &PartitionState, suspect: NodeId) -> bool {
        matches!(self.log_of(suspect), Some(ReplicaLog::Present { .. }))
            && self.best_extension(state, suspect).is_none()
            && (self.lacks_an_epoch(state, suspect)
                || state.replicas.iter().any(|node| self.can_replace(state, *node, suspect)))
    }

    fn best_extension(&self, state: &PartitionState, node: NodeId) -> Option<NodeId> {
        let log = self.log_of(node).filter(|_| !self.image.has_mirror_record(self.topic.id))?;
        self.best(state, &self.logs.awaited, |other| {
            let Some(longer) = self.log_of(other) else { return false };
            let is_awaited = longer.is_being_read() && self.logs.responding.contains(&other);
            !state.emptied.contains(&other)
                && !self.logs.old_copies.contains(&other)
                && self.last_epoch(state, other).is_some()
                && longer.extends(log)
                && longer.covers_start_of(log)
                && (longer.is_readable() || is_awaited)
        })
    }

    fn has_returned(&self, state: &PartitionState, node: NodeId) -> bool {
        let is_current = match self.log_of(node) {
            Some(ReplicaLog::Present { last_epoch, .. }) => last_epoch >= state.unclean_epoch,
            _ => false,
        };
        state.isr.is_empty()
            && state.eligible.is_empty()
            && is_current
            && !self.logs.old_copies.contains(&node)
            && state.replicas.iter().all(|other| self.log_of(*other).is_some())
            && !self.lacks_committed(state, node)
            && !self.lacks_an_epoch(state, node)
            && !self.awaits_a_tail(state, node)
            && !self.awaits_a_replacement(state, node)
    }

    fn can_replace(&self, state: &PartitionState, node: NodeId, returned: NodeId) -> bool {
        let (epoch, logs) =
            (self.last_epoch(state, node), (self.log_of(node), self.log_of(returned)));
        epoch.is_some()
            && epoch == self.last_epoch(state, returned)
            && matches!(logs, (Some(log), Some(other))
                if log.is_longer_than(other) && log.is_readable() && log.covers_start_of(other))
    }

    fn awaits_a_tail(&self, state: &PartitionState, node: NodeId) -> bool {
        self.logs.reported.iter().any(|(other, log)| {
            log.is_being_read()
                && self.last_epoch(state, *other) == self.last_epoch(state, node)
                && self.log_of(node).is_some_and(|own| log.is_longer_than(own))
        })
    }

    fn awaits_a_replacement(&self, state: &PartitionState, node: NodeId) -> bool {
        let longer = state.replicas.iter().filter(|it| self.can_replace(state, **it, node));
        let best = longer.max_by_key(|it| (self.rank(state, **it), self.alive.contains(it)));
        best.is_some_and(|it| !self.alive.contains(it))
    }
}
