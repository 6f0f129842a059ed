//! What a node logs while it waits for the quorum, and when it gives up.

use std::{cmp::Reverse, rc::Rc, time::Duration};

use super::{contact::Contact, quorum::QuorumView, shared::Shared};
use crate::{
    config::Founding,
    error::{Error, Kind},
    peer::control::{Heartbeat, Objection, POSITION_LEVEL, Position, QuorumState},
};

/// How long other nodes must refuse a starting node before it gives up. A node that restarts at
/// once may look like a duplicate of itself for a moment.
const REFUSAL_PATIENCE: Duration = Duration::from_secs(3);

/// The first and the further intervals at which a node says what it is waiting for.
const REPORT_AFTER: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(30));

const TWO_CLUSTERS: &str = "was founded separately with the same cluster ID; keep the cluster \
    that has your data, empty the log.dirs of the other one's nodes, and start those unformatted";

pub(super) struct Waiting {
    node: Rc<Shared>,
    refused_since: Option<Duration>,
    report_at: Duration,
    /// When a node of another cluster may be logged again.
    rivals_at: Duration,
}

impl Waiting {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        let report_at = node.runtime().now() + REPORT_AFTER.0;
        Self { node, refused_since: None, report_at, rivals_at: Duration::ZERO }
    }

    pub(super) fn is_refused(&self) -> bool {
        self.refused_since.is_some()
    }

    /// Ends a node that the others refuse, and says what a node is waiting for.
    pub(super) fn check(&mut self, view: &QuorumView, has_joined: bool, has_controller: bool) {
        let (now, own, seeds) =
            (self.node.runtime().now(), self.node.peers().own(), self.node.seeds());
        let voters = view.members.iter().filter(|it| it.is_voter);
        let is_only_voter = voters.map(|it| it.id.node).eq([own.node]);
        let mut rivals_at = self.check_rivals(&own, &seeds, is_only_voter);
        if has_joined && now >= rivals_at && report_other_cluster(&own, &seeds) {
            rivals_at = now + REPORT_AFTER.1;
        }
        let objecting = seeds.iter().map(|(_, it)| it).filter(|it| it.objection.is_some());
        let objections =
            objecting.filter(|it| !it.heartbeat.iter().any(|it| self.is_decided(it))).count();
        let is_twin = seeds.iter().any(|(_, it)| it.objection == Some(Objection::DuplicateNodeId));
        let is_refused = !has_joined && !is_only_voter && (is_twin || objections * 2 > seeds.len());
        let refused_since = is_refused.then(|| self.refused_since.unwrap_or(now));
        if refused_since.is_some_and(|since| now - since >= REFUSAL_PATIENCE) {
            let text = format!("cannot join the cluster{}", self.problems(view, &seeds));
            self.node.fail(Error::new(Kind::Invalid, text));
        }
        let mut report_at = self.report_at;
        if has_controller && has_joined {
            report_at = now + REPORT_AFTER.0;
            self.node.peers().take_unreachable();
        } else if now >= report_at && !is_refused {
            report_at = now + REPORT_AFTER.1;
            self.report(view, &seeds);
        }
        (self.refused_since, self.report_at, self.rivals_at) =
            (refused_since, report_at, rivals_at);
    }

    /// Whether `theirs` is in another cluster with this one's ID, and only one of the two has
    /// topics. The nodes of the other one leave it.
    fn is_decided(&self, theirs: &Heartbeat) -> bool {
        let positions = self.node.peers().positions();
        let both = positions.own().zip(positions.rival_has_topics(theirs));
        both.is_some_and(|(own, has_topics)| own.has_topics != has_topics)
    }

    /// Logs nodes of another cluster with this one's ID, and returns when to do so again. An only
    /// voter can have founded its cluster unnoticed, so it stops if the other has the longer log.
    fn check_rivals(
        &self,
        own: &Heartbeat,
        seeds: &[(&str, Contact)],
        is_only_voter: bool,
    ) -> Duration {
        let objecting = seeds.iter().filter(|(_, it)| it.objection.is_some());
        let listed = objecting.filter_map(|(_, it)| it.heartbeat.clone());
        let rivals =
            listed.filter(|it| own.is_rival_of(it)).chain(self.node.peers().callers().take_rival());
        let rank = |it: &Heartbeat| (it.is_controller, it.log_end, Reverse(it.node));
        let positions = self.node.peers().positions();
        let is_known = |it: &Heartbeat| {
            it.max_level < POSITION_LEVEL || positions.rival_has_topics(it).is_some()
        };
        let rivals = rivals.filter(|it| is_known(it) && !self.is_decided(it));
        let Some(rival) = rivals.max_by_key(rank) else { return self.rivals_at };
        let text = format!("node {} is in a cluster that {TWO_CLUSTERS}", rival.node);
        let now = self.node.runtime().now();
        if is_only_voter && rank(&rival) > rank(own) {
            self.node.fail(Error::new(Kind::Invalid, text));
        } else if now >= self.rivals_at {
            crate::notice!(error: "millrace: {text}");
            return now + REPORT_AFTER.1;
        }
        self.rivals_at
    }

    fn report(&self, view: &QuorumView, seeds: &[(&str, Contact)]) {
        if let Some(reason) = self.node.peers().take_unreachable() {
            return crate::notice!(
                "millrace: waiting to join; the controller cannot reach this node at {}: {reason}; \
                 open that port, or set millrace.peer.listener to an address that the other nodes \
                 reach",
                self.node.peers().own_address()
            );
        }
        let positions = self.node.peers().positions();
        // A node that is only catching up must not advise a recovery.
        let is_working = positions.recent().iter().any(|it| it.state == QuorumState::Working);
        let last = positions.own().and_then(|it| it.last).filter(|_| !is_working);
        if let Some((_, (_, node))) = last.zip(positions.last_committed()).filter(|(a, b)| *a < b.0)
        {
            return crate::notice!(
                "millrace: waiting for the quorum; this node lacks metadata that node {node} has \
                 seen committed{}; start a voter that has it, restart this node if that one has \
                 been restored since, or else run `millrace cluster recover-quorum` (see \
                 docs/recovery.md)",
                self.problems(view, seeds)
            );
        }
        if let Some(node) = self.node.quorum().and_then(|it| it.blocking_old_copy()) {
            return crate::notice!(
                "millrace: waiting for the quorum; node {node} runs on an old copy of its disk, so \
                 an absent voter may have the only current metadata{}; start the other voters \
                 with their own disks, or if those are lost, run `millrace cluster \
                 recover-quorum` (see docs/recovery.md)",
                self.problems(view, seeds)
            );
        }
        let has_log = |(_, it): &(_, Contact)| it.heartbeat.iter().any(|it| it.log_end > 0);
        let is_new = view.log_end == 0 && !seeds.iter().any(has_log);
        let needed =
            if is_new { self.needs_of_new_cluster(seeds) } else { "it needs most of its voters" };
        let is_replaced = |it: &Position| {
            let voters = || view.members.iter().filter(|it| it.is_voter).map(|it| it.id);
            voters().any(|id| id.node == it.member.node) && voters().all(|id| id != it.member)
        };
        let has_lost_voter = view.log_end == 0 || positions.recent().iter().any(is_replaced);
        let hint = match has_lost_voter && !is_new {
            true => {
                "; check that the voters' volumes are mounted, and if most of them are lost, \
                     see docs/recovery.md"
            }
            false => "",
        };
        let problems = self.problems(view, seeds);
        crate::notice!("millrace: waiting for the quorum; {needed}{problems}{hint}");
    }

    fn needs_of_new_cluster(&self, seeds: &[(&str, Contact)]) -> &'static str {
        let (own, options) = (self.node.peers().own(), self.node.options());
        let answers = || seeds.iter().filter_map(|(_, it)| it.heartbeat.as_ref());
        let is_listed = answers().any(|it| it.incarnation == own.incarnation);
        let (founding, has_joiner) = (self.node.founding(), answers().any(|it| !it.is_controller));
        match founding {
            _ if self.node.quorum().is_some() && self.node.has_been_online() => {
                "this node has lost its metadata; if most voters have, see docs/recovery.md"
            }
            _ if self.node.peers().callers().member().is_some() => {
                "this node founds no cluster, because one exists"
            }
            Founding::Majority | Founding::Unanimous if has_joiner && !own.voters.is_empty() => {
                "a voter has records of an earlier cluster; see docs/recovery.md"
            }
            _ if *founding == Founding::Join
                || (has_joiner && *founding != Founding::Standalone) =>
            {
                "--no-initial-controllers founds no cluster, so one listed controller must be \
                 formatted with --standalone, or several with --initial-controllers"
            }
            _ if !options.config.cluster.is_controller => "no controller has founded a cluster yet",
            _ if !is_listed && seeds.len() == 1 => {
                "if this node is to found the cluster, list its own address in \
                 controller.quorum.bootstrap.servers, or format it with --standalone"
            }
            Founding::Majority | Founding::Initial(_) => {
                "a new cluster needs all of its voters, or most if those are formatted"
            }
            Founding::Standalone => {
                "--standalone founds a cluster once this node and the controllers that are listed \
                 before it answer"
            }
            _ => "a new cluster needs all of its voters",
        }
    }

    /// What is wrong with each listed controller and each other voter.
    fn problems(&self, view: &QuorumView, seeds: &[(&str, Contact)]) -> String {
        let (peers, own) = (self.node.peers(), self.node.peers().own());
        let voters = view.members.iter().filter(|it| it.is_voter).map(|it| it.address.as_str());
        let unlisted = voters.filter(|address| seeds.iter().all(|(seed, _)| seed != address));
        let unlisted = unlisted.map(|it| (it, peers.contact(it).unwrap_or_default()));
        let all = seeds.iter().cloned().chain(unlisted);
        let problems = all.filter_map(|(address, contact)| problem(&own, address, &contact));
        let caller = peers.callers().member().filter(|_| own.log_end == 0 && seeds.len() == 1);
        let caller = caller.map(|node| {
            format!(
                "node {node} of a cluster calls this one, so list its controllers in \
                 controller.quorum.bootstrap.servers, or see docs/recovery.md if there is no other"
            )
        });
        problems.chain(caller).map(|problem| format!("; {problem}")).collect()
    }
}

/// Logs a listed controller whose cluster has another ID, and returns whether there is one. A node
/// that has a cluster serves without it, so nothing else would show the mistake.
fn report_other_cluster(own: &Heartbeat, seeds: &[(&str, Contact)]) -> bool {
    let other = seeds.iter().find_map(|(address, contact)| {
        let objecting = contact.objection.as_ref().and(contact.heartbeat.as_ref())?;
        let (ours, theirs) = (own.cluster()?, objecting.cluster()?);
        (ours != theirs).then_some((address, ours, theirs))
    });
    let Some((address, ours, theirs)) = other else { return false };
    crate::notice!(
        "millrace: the listed controller {address} belongs to another cluster, {theirs}, and this \
         node to {ours}; correct the address, or see \"A second cluster\" in \
         docs/reference/quorum.md"
    );
    true
}

/// Why the node at `address` is of no use, for the operator.
fn problem(own: &Heartbeat, address: &str, contact: &Contact) -> Option<String> {
    if contact.stranger.is_some() {
        return Some(format!(
            "the node at the stored address {address} is ignored, because the settings do not \
             list it and it does not connect to this node"
        ));
    }
    let Some((objection, theirs)) = contact.objection.zip(contact.heartbeat.as_ref()) else {
        return (!contact.is_usable)
            .then(|| format!("cannot reach {address}: {}", contact.failure));
    };
    Some(match objection {
        Objection::OtherCluster if own.cluster_id == theirs.cluster_id => format!(
            "{address} has committed other metadata than this node, because one of them was \
             restored or recovered; see \"The metadata has diverged\" in docs/recovery.md"
        ),
        Objection::OtherCluster if own.cluster() == theirs.cluster() => {
            format!("{address} is in a cluster that {TWO_CLUSTERS}")
        }
        Objection::OtherCluster => format!(
            "{address} is in cluster {}, but this node's log.dirs belong to cluster {}; correct \
             the address, or empty log.dirs, which deletes this node's data",
            theirs.cluster().unwrap_or_default(),
            own.cluster().unwrap_or_default()
        ),
        Objection::OtherVoters => format!(
            "controller.quorum.voters has the nodes {:?} at {address}, but {:?} here",
            theirs.voters, own.voters
        ),
        Objection::DuplicateNodeId => format!(
            "{address} knows another running node with node.id={}; correct the ID of the wrong \
             one, and start each of the two that has exited",
            own.node
        ),
    })
}
