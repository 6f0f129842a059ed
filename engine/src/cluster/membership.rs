//! How a node joins the cluster, registers, replaces a dead controller, and leaves.
//!
//! All nodes but the founder join as learners, and the controller promotes those with the
//! controller role. A node repeats each request until the metadata shows its effect.

use std::{mem::Discriminant, rc::Rc, time::Duration};

use super::{
    addresses::{self, Trust},
    agreement::Agreement,
    founder::Founder,
    levels,
    quorum::{Quorum, QuorumView},
    shared::{Phase, Shared},
    status::{MemberStatus, QuorumStatus},
    waiting::Waiting,
    watchdog::Watchdog,
};
use crate::{
    config::Founding,
    error::{Error, Kind},
    limits::{CAMPAIGN_DELAY, CONTROLLER_RETRY, HEARTBEAT_INTERVAL, RECENTLY_HEARD},
    meta::{Record, replicated::encode_records},
    peer::control::ControllerRequest,
    types::NodeId,
};

pub(super) struct Membership {
    node: Rc<Shared>,
    agreement: Agreement,
    founder: Founder,
    waiting: Waiting,
    watchdog: Watchdog,
    joined_at: Duration,
    /// The kind of the last registration request, and when it was sent.
    asked: Option<(Discriminant<ControllerRequest>, Duration)>,
    /// The term and the incarnation of the quorum's leader, and whether it is known to be dead.
    watched: (u64, Option<u64>, bool),
}

impl Membership {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        Self {
            agreement: Agreement::new(node.clone()),
            founder: Founder::new(node.clone()),
            waiting: Waiting::new(node.clone()),
            watchdog: Watchdog::new(node.clone()),
            node,
            joined_at: Duration::ZERO,
            asked: None,
            watched: (0, None, false),
        }
    }

    pub(super) async fn run(mut self) {
        let (runtime, mut seen) = (self.node.runtime().clone(), 0);
        // The heartbeats of formatted directories say little until the quorum's file is read.
        if self.node.options().cluster_id.is_some() {
            runtime.wait_for(|| self.node.quorum().map(drop)).await;
        }
        loop {
            let quorum = self.node.quorum();
            let view = quorum.as_ref().map(|quorum| quorum.view()).unwrap_or_default();
            self.keep_links(&view);
            self.agreement.check(&view);
            let has_controller = view.leader.is_some() && has_majority(&self.node);
            self.waiting.check(&view, has_joined(&self.node), has_controller);
            match quorum {
                None if self.waiting.is_refused() => {}
                None => self.founder.learn_cluster_id(),
                Some(quorum) => self.take_part(&quorum, &view).await,
            }
            runtime.next_change(&mut seen, HEARTBEAT_INTERVAL).await;
        }
    }

    /// Voters watch every node, and other nodes only the voters.
    fn keep_links(&self, view: &QuorumView) {
        let options = self.node.options();
        let watches_all = options.config.cluster.is_controller;
        let image = self.node.metadata().map(|metadata| metadata.image());
        let brokers = image.iter().flat_map(|image| image.brokers()).filter(|_| watches_all);
        let members = view.members.iter().filter(|member| watches_all || member.is_voter);
        let referral = self.node.peers().referral();
        // The voters of `--initial-controllers` are stored too, and so are copied with the disks.
        let founders = self.node.first_voters().iter().filter(|_| !self.node.has_been_online());
        let listed = options.member.seeds.iter().chain(founders);
        let listed: Vec<_> = listed.map(String::as_str).collect();
        let voters = view.members.iter().filter(|member| member.is_voter);
        let stored: Vec<_> = voters.map(|voter| voter.stored_address.as_str()).collect();
        let mut addresses = addresses::of_voters(&listed, &stored);
        addresses.extend(referral.as_deref().map(|address| (address, Trust::Always)));
        let members = members.flat_map(|it| [&it.address, &it.stored_address]);
        let brokers = brokers.map(|broker| &broker.peer_address);
        for address in members.chain(brokers).chain(self.node.first_voters()) {
            addresses.entry(address).or_default();
        }
        self.node.peers().keep(&addresses);
    }

    async fn take_part(&mut self, quorum: &Rc<Quorum>, view: &QuorumView) {
        announce_log(&self.node, self.founder.log_end(view));
        if let Some(error) = &view.failure {
            let text = format!("the metadata quorum has stopped: {error}");
            return self.node.fail(Error::new(Kind::Fatal, text));
        }
        if quorum.needs_restart() {
            let text = "recover-quorum has replaced the metadata while this broker was running; \
                        start it again to join the recovered quorum";
            return self.node.fail(Error::new(Kind::Fatal, text));
        }
        let level = quorum.is_leader().then(|| levels::of_members(&self.node, view)).flatten();
        quorum.update_position(view, &self.node.options().member.seeds, level);
        let supported = levels::supported(&self.node).map_or(0, |it| it.level);
        self.node.options().status.set_supported_level(supported);
        self.founder.settle(quorum).await;
        if self.node.metadata().is_some_and(|metadata| metadata.is_current()) {
            self.watchdog.check(quorum, view);
        }
        self.join(quorum);
        // An only voter would lose a request from before its election, and wait to repeat it.
        if view.leader.is_some() || !self.node.options().member.lists_only_itself() {
            self.register();
        }
        quorum.pace_elections();
        self.watch_leader(quorum, view);
        self.publish_status(view);
    }

    /// A member that was replaced is not told, so even a settled node repeats this now and then.
    fn join(&mut self, quorum: &Quorum) {
        let (now, options) = (self.node.runtime().now(), self.node.options());
        let (member, is_controller) = (quorum.member(), options.config.cluster.is_controller);
        let is_settled = quorum.has_admitted(member, &options.address, self.node.should_vote());
        let pause = if is_settled { RECENTLY_HEARD } else { HEARTBEAT_INTERVAL / 2 };
        if now >= self.joined_at + pause {
            self.joined_at = now;
            let address = options.address.clone();
            self.node.ask_controller(ControllerRequest::Join { member, address, is_controller });
        }
    }

    fn register(&mut self) {
        let Some(own) = &self.node.options().registration else { return };
        let (node, incarnation) = (own.node.0, own.incarnation);
        let is_withdrawn = self.node.health().is_withdrawn();
        let (registered, run) = (self.node.registration(), self.node.runs().number().unwrap_or(0));
        let has_new_run = registered.as_ref().is_some_and(|it| it.run < run);
        let request = match (registered.map(|it| it.is_fenced), self.node.phase()) {
            (None, Phase::Starting | Phase::Serving) => {
                ControllerRequest::Register(encode_records(&[Record::BrokerChanged(own.clone())]))
            }
            (Some(is_fenced), Phase::Serving) if (is_fenced || has_new_run) && !is_withdrawn => {
                ControllerRequest::Unfence { node, incarnation, run }
            }
            (Some(false), Phase::Leaving) => ControllerRequest::Fence { node, incarnation },
            (Some(false), Phase::Serving) if is_withdrawn => {
                ControllerRequest::Fence { node, incarnation }
            }
            _ => return,
        };
        let (now, kind) = (self.node.runtime().now(), std::mem::discriminant(&request));
        if self.asked.is_none_or(|(last, at)| last != kind || now >= at + CONTROLLER_RETRY / 2) {
            self.asked = Some((kind, now));
            self.node.ask_controller(request);
        }
    }

    /// Starts an election as soon as the leader is known to be dead. The voters would otherwise
    /// wait for its lease and then for their election timeout.
    fn watch_leader(&mut self, quorum: &Rc<Quorum>, view: &QuorumView) {
        let leader = view.members.iter().find(|member| Some(member.id) == view.leader);
        let Some(address) = leader.map(|leader| leader.address.as_str()) else { return };
        let Some(contact) = self.node.peers().contact(address) else { return };
        if self.watched.0 != view.term {
            self.watched = (view.term, None, false);
        }
        let answering = contact.heartbeat.filter(|_| contact.is_usable).map(|it| it.incarnation);
        let has_restarted = self.watched.1.zip(answering).is_some_and(|(old, new)| old != new);
        // After a power cut, a link can still show the process that ran before this term's leader.
        let is_fresh = self.node.peers().has_heard(address, HEARTBEAT_INTERVAL);
        self.watched.1 = self.watched.1.or(answering.filter(|_| is_fresh));
        // A refusal counts only if this term's leader has answered before it.
        let is_silent = self.node.peers().is_silent(address) && !quorum.timeouts().is_patient();
        let is_gone = contact.is_refused || has_restarted || is_silent;
        let has_ended = self.watched.1.is_some() && is_gone;
        // A silent leader may answer again.
        let is_dead = has_ended || (self.watched.2 && answering.is_none());
        if std::mem::replace(&mut self.watched.2, is_dead) || !is_dead {
            return;
        }
        let mut voters = view.members.iter().filter(|it| it.is_voter && Some(it.id) != view.leader);
        if let Some(rank) = voters.position(|voter| voter.id == quorum.member()) {
            self.node.runtime().skip(quorum.timeouts().lease());
            self.node.runtime().spawn(campaign(self.node.clone(), quorum.clone(), view.term, rank));
        }
    }

    fn publish_status(&self, view: &QuorumView) {
        let (peers, now) = (self.node.peers(), self.node.runtime().now());
        let members = view.members.iter().map(|member| MemberStatus {
            node: NodeId(member.id.node),
            disk: member.id.disk,
            address: member.address.clone(),
            is_voter: member.is_voter,
            last_heard: peers.contact(&member.address).and_then(|contact| {
                let silence = now.saturating_sub(contact.heard_at).as_millis();
                Some((contact.heartbeat?.log_end, u64::try_from(silence).unwrap_or(u64::MAX)))
            }),
        });
        // On a hung disk, Raft cannot store the vote for a new leader.
        let is_outdated = peers.own_report().is_sick
            && (self.node.health().has_hung()
                || self.node.quorum().is_some_and(|it| it.is_voting()));
        let leader =
            view.leader.filter(|_| !self.watched.2 && !is_outdated && has_majority(&self.node));
        let controller = view.members.iter().find(|member| Some(member.id) == leader);
        let waits = controller.and_then(|it| match it.address == peers.own_address() {
            true => Some(self.node.waits()),
            false => Some(peers.contact(&it.address)?.waits),
        });
        self.node.options().status.set_waits(waits.unwrap_or_default());
        let status = QuorumStatus {
            leader: leader.map(|leader| NodeId(leader.node)),
            term: view.term,
            committed: view.committed,
            members: members.collect(),
        };
        let image = self.node.metadata().map(|metadata| metadata.image());
        let mut online = image.iter().flat_map(|it| it.brokers()).filter(|it| !it.is_fenced);
        let is_imminent = online.any(|it| peers.has_just_gone(&it.peer_address, it.incarnation));
        self.node.options().status.set(status, is_imminent);
    }
}

/// Asks for pre-votes until a new leader is known. Voters start in the order of their IDs. One
/// whose log is too short, or that is wrong about the leader's death, fails the pre-vote.
async fn campaign(node: Rc<Shared>, quorum: Rc<Quorum>, term: u64, rank: usize) {
    let rank = u32::try_from(rank).unwrap_or(0);
    let (mut latest, mut elections) = (term, 0);
    node.runtime().sleep((CAMPAIGN_DELAY + node.peers().longest_round_trip()) * rank).await;
    for _ in 0..30 {
        let view = quorum.view();
        if view.term != term && view.leader.is_some() {
            return;
        }
        if std::mem::replace(&mut latest, view.term) == view.term {
            quorum.campaign().await;
            node.runtime().sleep(CAMPAIGN_DELAY * 3 / 10).await;
        } else {
            // An election is under way, and its votes may split. Each one gets more time.
            elections += 1;
            node.runtime().sleep(CAMPAIGN_DELAY * 2 * elections * (rank + 1)).await;
        }
    }
}

/// Tells the other nodes how long this one's log is, and whether it would found a cluster.
pub(super) fn announce_log(node: &Shared, log_end: u64) {
    // Directories that have been online belong to a cluster that exists already.
    let may_found = *node.founding() != Founding::Join && !node.has_been_online();
    let is_controller = node.options().config.cluster.is_controller && (log_end > 0 || may_found);
    node.peers().update_own(|own| (own.log_end, own.is_controller) = (log_end, is_controller));
}

/// Whether the node is registered or, without the broker role, is admitted and knows the leader.
pub(super) fn has_joined(node: &Shared) -> bool {
    if node.options().registration.is_some() {
        return node.registration().is_some();
    }
    node.quorum().is_some_and(|quorum| {
        quorum.has_admitted(quorum.member(), &node.options().address, node.should_vote())
            && quorum.view().leader.is_some()
    })
}

pub(super) fn is_reachable(node: &Shared, address: &str) -> bool {
    node.peers().has_heard(address, RECENTLY_HEARD)
}

/// Whether this node reaches most of the voters, and does not wait because one is an old copy.
pub(super) fn has_majority(node: &Shared) -> bool {
    node.hears_majority(RECENTLY_HEARD)
        && node.quorum().is_none_or(|it| it.blocking_old_copy().is_none())
}

/// If this node leads the quorum, makes another voter lead it, and waits until that one does.
pub(super) async fn hand_over_quorum(node: &Shared) {
    let Some(quorum) = node.quorum().filter(|quorum| quorum.is_leader()) else { return };
    let (own, members) = (quorum.member(), quorum.view().members);
    let others = members.iter().filter(|member| member.is_voter && member.id != own);
    let reachable = others.filter(|member| is_reachable(node, &member.address));
    let successor = reachable.min_by_key(|member| {
        let health = node.peers().report(&member.address).unwrap_or_default();
        (health.is_sick, node.is_removed_voter(member.id.node), health.is_stalled, health.is_full)
    });
    let Some(successor) = successor else { return };
    quorum.transfer_to(successor.id).await;
    let has_moved = || quorum.view().leader.is_some_and(|leader| leader != own);
    node.runtime().wait_for(|| (has_moved() || !has_majority(node)).then_some(())).await;
}
