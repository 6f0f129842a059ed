//! The transactions that have begun and not completed, on all coordinators.

use std::collections::{BTreeMap, HashSet, btree_map::Entry};

use millrace_engine::{
    acl::{Operation, ResourceType},
    txn::TRANSACTION_STATE_TOPIC,
    types::{NodeId, lean::LeanSort},
};
use serde_json::{Value, json};

use super::{
    Viewer,
    refusal::{Result, explain},
    tables::{missing, page_of, table},
};
use crate::{
    client::admin::{Admin, TransactionDescription, TransactionFilter},
    limits::NODE_ID_STEP,
    monitor::wall_ms,
};

const OPEN_STATES: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// A listing has no start times. So transactions are listed once for each of these minimum ages in
/// ms, which puts the old ones on the first pages.
const AGES_MS: [Option<i64>; 3] = [Some(60_000), Some(5_000), None];

/// The partitions of a transaction that its row names.
const PARTITIONS_PER_ROW: usize = 4;

/// As in Kafka, transactional IDs and topics that the user may not describe are left out.
/// `problems` names the nodes that have not listed theirs.
pub(super) fn open(admin: &mut Admin, viewer: &Viewer, page: usize) -> Result<Value> {
    let (mut ids, mut seen) = (Vec::new(), HashSet::new());
    let may_see =
        |id: &str| viewer.allows(Operation::Describe, ResourceType::TransactionalId.named(id));
    let brokers: Vec<i32> = admin.metadata(Some(&[]))?.brokers.into_keys().collect();
    let mut failed = BTreeMap::new();
    for min_duration_ms in AGES_MS {
        let mut filter = TransactionFilter::default();
        filter.states = OPEN_STATES.map(str::to_owned).into();
        filter.min_duration_ms = min_duration_ms;
        let mut listed = Vec::new();
        for &id in &brokers {
            // With a listener per core, a node has several IDs.
            let node = if viewer.image().has_broker(NodeId(id)) { id } else { id % NODE_ID_STEP };
            // A node that has failed is not asked again, because it may hang.
            if let Entry::Vacant(entry) = failed.entry(node) {
                match admin.list_transactions_at(id, &filter) {
                    Ok(some) => listed.extend(some.into_iter().map(|it| it.transactional_id)),
                    Err(error) => {
                        entry.insert(format!("Node {node} is left out: {}.", explain(&error)));
                    }
                }
            }
        }
        listed.sort_unstable();
        ids.extend(listed.into_iter().filter(|id| may_see(id) && seen.insert(id.clone())));
    }
    let (page, shown) = page_of(&ids, page);
    let mut open = Vec::new();
    for id in shown {
        match admin.describe_transaction(id) {
            Err(error) if error.is_unknown_transactional_id() => {}
            described => open.push(described?),
        }
    }
    // Short transactions complete between the listing and the description.
    open.retain(|it| OPEN_STATES.contains(&&*it.state));
    open.lean_sort_by_key(|it| it.start_time_ms);
    let total = ids.len() - (shown.len() - open.len());
    let mut json = table(total, page, open.iter().map(|it| row(it, viewer)).collect());
    let missing = missing(viewer.image(), TRANSACTION_STATE_TOPIC, "transactions");
    json["problems"] = failed.into_values().chain(missing).collect();
    Ok(json)
}

fn row(transaction: &TransactionDescription, viewer: &Viewer) -> Value {
    let may_see =
        |topic: &str| viewer.allows(Operation::Describe, ResourceType::Topic.named(topic));
    let partitions = || transaction.partitions.iter().filter(|(topic, _)| may_see(topic));
    let named = partitions().take(PARTITIONS_PER_ROW).map(|(topic, at)| format!("{topic}-{at}"));
    json!({
        "id": transaction.transactional_id,
        "state": transaction.state,
        "coordinator": transaction.coordinator,
        "producerId": transaction.producer_id,
        "ageMs": transaction.start_time_ms.map(|it| wall_ms().saturating_sub(it).max(0)),
        "timeoutMs": transaction.timeout_ms,
        "partitions": named.collect::<Vec<_>>(),
        "partitionCount": partitions().count(),
    })
}
