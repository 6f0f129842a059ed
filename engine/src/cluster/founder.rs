//! How a node without a log finds its cluster, or founds one.
//!
//! Of the new voters that hear each other, the one with the lowest ID founds a quorum of one. The
//! format flags decide how many of the listed voters it must have heard. No node founds a cluster
//! while it knows of a member.

use std::{rc::Rc, time::Duration};

use super::{
    contact::Contact,
    quorum::{Quorum, QuorumView},
    shared::Shared,
};
use crate::{
    config::Founding,
    error::{Error, Kind},
    limits::{FOUNDING_DELAY, FOUNDING_STAGGER, LOCAL_FOUNDING_DELAY},
    peer::control::{Heartbeat, ORIGIN_LEVEL},
    types::uuid_text,
};

/// How many of the `listed` voters a new cluster needs.
pub(super) fn voters_needed(founding: &Founding, listed: usize) -> usize {
    match founding {
        Founding::Unanimous => listed,
        Founding::Majority | Founding::Initial(_) => listed / 2 + 1,
        Founding::Standalone | Founding::Join => 1,
    }
}

pub(super) struct Founder {
    node: Rc<Shared>,
    /// Since when this node has been the one to found the cluster.
    entitled_since: Option<Duration>,
    has_founded: bool,
}

impl Founder {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        Self { node, entitled_since: None, has_founded: false }
    }

    /// The end of the log as the other nodes are to see it. Raft reports a new log a moment late.
    pub(super) fn log_end(&self, view: &QuorumView) -> u64 {
        view.log_end.max(self.has_founded.into())
    }

    /// Gives unformatted directories the ID of an existing cluster, or of one that it founds.
    pub(super) fn learn_cluster_id(&mut self) {
        if self.node.peers().own().cluster_id.is_some() {
            return;
        }
        let known = self.member_of_cluster().or_else(|| {
            let formatted = self.answers().into_iter().find(|seed| seed.cluster_id.is_some());
            self.is_due().then(|| formatted.unwrap_or_else(|| self.node.peers().own()))
        });
        let Some(known) = known else { return };
        let id = known
            .cluster()
            .map_or_else(|| uuid_text(&self.node.runtime().random_uuid()), str::to_owned);
        self.node.peers().update_own(|own| own.set_cluster(&id, None));
        self.node.runtime().notify();
    }

    /// Takes the origin of the cluster that this node is about to join, or founds the cluster.
    pub(super) async fn settle(&mut self, quorum: &Quorum) {
        let own = self.node.peers().own();
        let Some(id) = own.cluster().filter(|_| !quorum.has_log() && !self.has_founded) else {
            return;
        };
        if let Some(member) = self.member_of_cluster().filter(|it| it.cluster() == Some(id)) {
            if self.node.brings_topics() {
                let text = format!(
                    "node {} is in a cluster already, which lacks the topics of this former single \
                     node; stop the other nodes, empty their log.dirs, and start this one first",
                    member.node
                );
                return self.node.fail(Error::new(Kind::Invalid, text));
            }
            if !quorum.may_join(member.origin()) {
                let text = format!(
                    "node {} is in a cluster that was founded separately with the same cluster ID, \
                     and this node has data of the first one; start that cluster's voters, or \
                     delete __cluster_metadata/quorum.checkpoint to join the second one, which \
                     sets this node's partitions aside",
                    member.node
                );
                return self.node.fail(Error::new(Kind::Invalid, text));
            }
            return quorum.announce(id, own.origin().or(member.origin()));
        }
        if !self.is_due() {
            return;
        }
        let answers = self.answers();
        let (heard, listed) = (answers.len(), self.node.seeds().len());
        if heard < listed && listed > 1 {
            crate::notice!(
                "millrace: founding a new cluster with {heard} of {listed} listed controllers, \
                 because its log.dirs were just formatted"
            );
        }
        // A founder that lost its disk at once may have left its origin with the others.
        let origin = answers.iter().find_map(Heartbeat::origin);
        let origin = origin.unwrap_or_else(|| self.node.runtime().random());
        let is_understood = answers.iter().all(|seed| seed.max_level >= ORIGIN_LEVEL);
        // No response may call this node empty from here on.
        quorum.announce(id, is_understood.then_some(origin));
        self.node.peers().update_own(|own| own.log_end = 1);
        self.has_founded = true;
        quorum.found(self.node.peers().own_address()).await;
    }

    fn contacts(&self) -> Vec<Contact> {
        self.node.seeds().into_iter().map(|(_, contact)| contact).collect()
    }

    fn answers(&self) -> Vec<Heartbeat> {
        self.contacts().iter().filter_map(answer).cloned().collect()
    }

    fn is_due(&mut self) -> bool {
        let (peers, contacts) = (self.node.peers(), self.contacts());
        let round = Round {
            founding: self.node.founding(),
            own: &peers.own(),
            seeds: &contacts,
            voters: &contacts[..self.node.first_voters().len()],
            has_senior: peers.callers().senior().is_some(),
        };
        let delay = round.delay().filter(|_| peers.callers().member().is_none());
        let now = self.node.runtime().now();
        self.entitled_since = delay.map(|_| self.entitled_since.unwrap_or(now));
        let is_local = contacts.len() == 1 && self.node.options().config.cluster.lists_localhost();
        let delay = delay.map(|delay| if is_local { LOCAL_FOUNDING_DELAY } else { delay });
        delay.zip(self.entitled_since).is_some_and(|(delay, since)| now >= since + delay)
    }

    /// A seed of the cluster that most answering seeds are in, once every seed has been tried. The
    /// choice is stored for good, and the first to answer may have another cluster's directory.
    fn member_of_cluster(&self) -> Option<Heartbeat> {
        let seeds = self.contacts();
        if seeds.iter().any(is_untried) {
            return None;
        }
        let member = |it: &Contact| {
            it.heartbeat.clone().filter(|it| it.log_end > 0 && it.cluster_id.is_some())
        };
        let answering = seeds.iter().filter(|it| it.is_usable || it.objection.is_some());
        let members: Vec<_> = answering.filter_map(member).collect();
        let is_in_most = |seed: &Heartbeat| {
            members.iter().filter(|it| it.cluster_id == seed.cluster_id).count() * 2 > members.len()
        };
        seeds.iter().filter(|it| it.is_usable).filter_map(member).find(is_in_most)
    }
}

fn answer(contact: &Contact) -> Option<&Heartbeat> {
    contact.heartbeat.as_ref().filter(|_| contact.is_usable)
}

fn is_untried(contact: &Contact) -> bool {
    contact.heartbeat.is_none() && contact.failure.is_empty()
}

/// What a node without a log knows at one moment.
struct Round<'a> {
    founding: &'a Founding,
    own: &'a Heartbeat,
    seeds: &'a [Contact],
    /// Those of the seeds that are the first voters.
    voters: &'a [Contact],
    /// Whether a node with a lower ID that may found calls this one.
    has_senior: bool,
}

impl Round<'_> {
    /// How long this state must last before the node founds the cluster; `None` if it may not.
    fn delay(&self) -> Option<Duration> {
        let (own, is_standalone) = (self.own, *self.founding == Founding::Standalone);
        if !own.is_controller || self.seeds.iter().any(|seed| self.is_blocked_by(seed)) {
            return None;
        }
        let answers = || self.voters.iter().filter_map(answer);
        let have_all_answered = answers().count() == self.voters.len();
        let is_own = |it: &Contact| answer(it).is_some_and(|it| it.incarnation == own.incarnation);
        let Some(place) = self.voters.iter().position(is_own) else {
            let is_unopposed = !answers().any(|it| it.is_controller)
                && (have_all_answered || self.voters.len() == 1);
            return (is_standalone && is_unopposed).then_some(FOUNDING_DELAY);
        };
        // A voter that may not found was told to join, or has lost its log but not its records.
        let defers_to =
            |it: &Heartbeat| if it.is_controller { it.node < own.node } else { !is_standalone };
        if answers().any(defers_to) {
            return None;
        }
        if have_all_answered {
            // A sole seed may be a wiped node of a cluster that has grown, whose members call it.
            return Some(if self.voters.len() > 1 { Duration::ZERO } else { FOUNDING_DELAY });
        }
        if self.has_senior || answers().any(|it| it.origin().is_some()) {
            return None;
        }
        // A silent voter that is listed earlier may be founding the cluster at this moment.
        let silent = self.voters[..place].iter().filter(|it| answer(it).is_none()).count();
        let formatted = answers().filter(|it| it.cluster_id.is_some()).count();
        let has_enough = match is_standalone {
            true => silent == 0,
            false => formatted >= voters_needed(self.founding, self.voters.len()),
        };
        has_enough.then(|| FOUNDING_DELAY + FOUNDING_STAGGER * u32::try_from(silent).unwrap_or(0))
    }

    fn is_blocked_by(&self, seed: &Contact) -> bool {
        let Some(theirs) = &seed.heartbeat else { return is_untried(seed) };
        // Several single nodes on one host often keep the sample file's `localhost:9093`.
        let is_stranger = *self.founding == Founding::Standalone
            && self.seeds.len() == 1
            && self.own.has_other_id_than(theirs);
        !is_stranger && (theirs.log_end > 0 || seed.objection.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_voter(node: i32, is_formatted: bool) -> Heartbeat {
        let (incarnation, voters) = (node.unsigned_abs().into(), Vec::new());
        let cluster_id = is_formatted.then(|| "shop".to_owned());
        let max_level = ORIGIN_LEVEL;
        Heartbeat {
            node,
            incarnation,
            cluster_id,
            voters,
            is_controller: true,
            max_level,
            log_end: 0,
        }
    }

    /// `hears[i][j]` says whether node `i` gets responses from node `j`.
    fn delay_of(
        at: usize,
        founding: &Founding,
        ids: [i32; 3],
        hears: [[bool; 3]; 3],
    ) -> Option<Duration> {
        let nodes = ids.map(|id| new_voter(id, *founding != Founding::Unanimous));
        let contact = |other: usize| match hears[at][other] || at == other {
            true => Contact {
                heartbeat: Some(nodes[other].clone()),
                is_usable: true,
                ..Contact::default()
            },
            false => Contact { failure: "refused".to_owned(), ..Contact::default() },
        };
        let seeds = [0, 1, 2].map(contact);
        let has_senior = (0..3).any(|other| hears[other][at] && ids[other] < ids[at]);
        Round { founding, own: &nodes[at], seeds: &seeds, voters: &seeds, has_senior }.delay()
    }

    #[test]
    fn no_network_lets_two_voters_found_at_the_same_time() {
        for founding in [Founding::Unanimous, Founding::Majority, Founding::Standalone] {
            for ids in [[1, 2, 3], [3, 2, 1], [2, 3, 1]] {
                for links in 0..1_u32 << 9 {
                    let hears = [0, 1, 2].map(|i| [0, 1, 2].map(|j| links >> (i * 3 + j) & 1 == 1));
                    let mut delays: Vec<_> =
                        (0..3).filter_map(|at| delay_of(at, &founding, ids, hears)).collect();
                    let count = delays.len();
                    delays.dedup();
                    assert_eq!(delays.len(), count, "{founding:?} {ids:?} {hears:?}");
                    assert!(count <= 1 || founding == Founding::Majority, "{ids:?} {hears:?}");
                    assert!(count == 1 || hears != [[true; 3]; 3]);
                }
            }
        }
    }

    #[test]
    fn a_voter_that_has_lost_only_its_log_is_part_of_no_new_majority() {
        let (own, old) =
            (new_voter(1, true), Heartbeat { is_controller: false, ..new_voter(2, true) });
        let answering = |it| Contact { heartbeat: Some(it), is_usable: true, ..Contact::default() };
        let down = Contact { failure: "refused".to_owned(), ..Contact::default() };
        let (seeds, founding) =
            (&[answering(own.clone()), answering(old), down], &Founding::Majority);
        assert_eq!(
            Round { founding, own: &own, seeds, voters: seeds, has_senior: false }.delay(),
            None
        );
    }

    #[test]
    fn only_formatted_voters_found_without_the_others() {
        let two_and_three = [[false; 3], [false, true, true], [false, true, true]];
        let found = |at, founding| delay_of(at, &founding, [1, 2, 3], two_and_three);
        assert_eq!(found(1, Founding::Majority), Some(FOUNDING_DELAY + FOUNDING_STAGGER));
        assert_eq!([found(0, Founding::Majority), found(2, Founding::Majority)], [None; 2]);
        assert_eq!(found(1, Founding::Unanimous), None);
        assert_eq!(found(0, Founding::Standalone), Some(FOUNDING_DELAY));
        assert_eq!(found(1, Founding::Standalone), None);
    }
}
