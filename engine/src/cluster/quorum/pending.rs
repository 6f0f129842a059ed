//! Decides at the first start after `recover-quorum` whether the recovery takes effect.
//!
//! The command only adds its records to the file. They are dropped again if the old quorum turns
//! out to have a majority, because it may have committed more since.

use std::rc::Rc;

use super::{guard::has_tried, store::Contents};
use crate::{
    cluster::{
        addresses::{self, Addresses},
        peers::Peers,
        runtime::Runtime,
    },
    limits::{HEARTBEAT_INTERVAL, RECOVERY_DELAY, VOTE_DELAY},
    peer::control::{EntryId, Position, QuorumState, Stored},
};

/// The records of the quorum's file that the node is to start with.
pub(super) async fn settle(
    mut records: Vec<Stored>,
    peers: &Rc<Peers>,
    cluster_id: &str,
    seeds: &[String],
) -> Vec<Stored> {
    let mut members = records.iter().enumerate().filter(|(_, it)| matches!(it, Stored::Member(_)));
    let Some((start, &Stored::Member(member))) = members.nth(1) else { return records };
    let old = Contents::of(records[..start].to_vec());
    let (last, has_topics, state) = (old.last(), old.has_topics(), QuorumState::Recovering);
    let own = Position { member, last, committed: None, has_topics, state, run: None, level: None };
    peers.positions().set_own(own);
    peers.update_own(|own| own.set_cluster(cluster_id, old.origin()));
    let listed: Vec<_> = seeds.iter().map(String::as_str).collect();
    let stored: Vec<_> = old.addresses().map(String::as_str).collect();
    listen(peers, &addresses::of_voters(&listed, &stored)).await;
    let objection = |it: &Position| Some((it.member.node, objection(&own, it)?));
    // A node that stalls at this moment has not withdrawn its objection.
    if let Some((node, reason)) = peers.positions().latest().iter().find_map(objection) {
        crate::notice!(
            "millrace: recover-quorum is cancelled, because node {node} {reason}; this node joins \
             that quorum with its old metadata"
        );
        records.truncate(start);
    }
    records
}

async fn listen(peers: &Rc<Peers>, addresses: &Addresses<'_>) {
    let runtime = Runtime::current();
    let start = runtime.now();
    peers.keep(addresses);
    while runtime.now() < start + VOTE_DELAY.1 && !addresses.keys().all(|it| has_tried(peers, it)) {
        runtime.sleep(HEARTBEAT_INTERVAL).await;
    }
    let end = runtime.now() + RECOVERY_DELAY;
    while runtime.now() < end {
        runtime.sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Why the node at `theirs` makes the recovery of the one at `own` unnecessary.
fn objection(own: &Position, theirs: &Position) -> Option<&'static str> {
    match theirs.state {
        QuorumState::NoMajority => None,
        QuorumState::Recovering => ((theirs.last, theirs.member) > (own.last, own.member))
            .then_some("was recovered too, from metadata that is at least as new"),
        QuorumState::Majority | QuorumState::Working => (theirs.last.map(EntryId::recoveries)
            >= own.last.map(EntryId::recoveries))
        .then_some("is in a quorum that has most of its voters"),
    }
}
