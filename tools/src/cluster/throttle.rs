//! Sets and clears Kafka's replication throttles for a set of moves.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::limits::SETTING_VALUE_BYTES_MAX;
use millrace_net::client::admin::{Admin, AlterOp, Resource};

use super::layout::{Assignment, Layout, list};
use crate::failure::Outcome;

const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

fn alter_brokers(admin: &mut Admin, layout: &Layout, changes: &[AlterOp]) -> Outcome {
    let mut online = layout.nodes.keys().filter(|id| layout.is_online(**id));
    Ok(online.try_for_each(|id| admin.alter_configs(&Resource::Broker(*id), changes))?)
}

/// Limits what each broker sends and receives for `targets` and for the moves in progress.
pub(crate) fn set(
    admin: &mut Admin,
    layout: &Layout,
    targets: &Assignment,
    rate: usize,
) -> Outcome {
    let mut topics = BTreeMap::<&str, [Vec<String>; 2]>::new();
    for (id, info) in &layout.partitions {
        let adding = layout.moving.get(id).map(|it| &it.adding[..]).unwrap_or_default();
        let wanted = targets.get(id).into_iter().flatten().filter(|it| !info.replicas.contains(it));
        let new: Vec<_> = adding.iter().chain(wanted).collect();
        if !new.is_empty() {
            let [sources, destinations] = topics.entry(&id.0).or_default();
            let pair = |broker: &i32| format!("{}:{broker}", id.1);
            sources.extend(info.replicas.iter().filter(|it| !new.contains(it)).map(pair));
            destinations.extend(new.into_iter().map(pair));
        }
    }
    for (topic, sides) in topics {
        let changes = REPLICAS.into_iter().zip(sides).map(|(name, pairs)| {
            let text = Some(list(pairs)).filter(|text| text.len() <= SETTING_VALUE_BYTES_MAX);
            AlterOp::Set(name.to_owned(), text.unwrap_or_else(|| "*".to_owned()))
        });
        admin.alter_configs(&Resource::Topic(topic.to_owned()), &changes.collect::<Vec<_>>())?;
    }
    alter_brokers(admin, layout, &RATES.map(|name| AlterOp::Set(name.into(), rate.to_string())))
}

/// Limits the moves between the log directories of each broker.
pub(crate) fn set_for_log_dirs(admin: &mut Admin, layout: &Layout, rate: usize) -> Outcome {
    alter_brokers(admin, layout, &[AlterOp::Set(LOG_DIR_RATE.to_owned(), rate.to_string())])
}

/// Undoes [`set_for_log_dirs`].
pub(crate) fn clear_for_log_dirs(admin: &mut Admin, layout: &Layout) -> Outcome {
    alter_brokers(admin, layout, &[AlterOp::Delete(LOG_DIR_RATE.to_owned())])
}

/// Removes the rates of all online brokers, and the lists of those of `topics` that still exist.
pub(crate) fn clear(admin: &mut Admin, layout: &Layout, topics: &BTreeSet<&str>) -> Outcome {
    clear_for_log_dirs(admin, layout)?;
    clear_between_brokers(admin, layout, topics)
}

/// The same, but moves between log directories keep their limit.
pub(crate) fn clear_between_brokers(
    admin: &mut Admin,
    layout: &Layout,
    topics: &BTreeSet<&str>,
) -> Outcome {
    let delete = |name: &str| AlterOp::Delete(name.to_owned());
    alter_brokers(admin, layout, &RATES.map(delete))?;
    for topic in topics.iter().filter(|it| layout.partitions.contains_key(&((**it).into(), 0))) {
        admin.alter_configs(&Resource::Topic((*topic).to_owned()), &REPLICAS.map(delete))?;
    }
    Ok(())
}
