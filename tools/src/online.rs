//! The brokers that a command can ask, if it reports on all of them.

use millrace_engine::{config::DECOMMISSIONED_BROKERS, limits::NODE_ID_STEP};
use millrace_net::client::{
    admin::{Admin, Resource},
    cluster::Broker,
};

use crate::{failure::Outcome, gaps::Gaps};

/// The online brokers. Each offline one is a gap, unless it has been decommissioned.
pub(crate) fn brokers(admin: &mut Admin, gaps: &mut Gaps) -> Outcome<Vec<Broker>> {
    let (online, offline) = admin.online_and_fenced_brokers()?;
    let retired = if offline.is_empty() { Vec::new() } else { decommissioned(admin) };
    for Broker { node_id, .. } in offline {
        if !retired.contains(&(node_id % NODE_ID_STEP)) {
            gaps.add(format_args!("broker {node_id}"), "it is offline");
        }
    }
    Ok(online)
}

/// None if the caller may not read the setting.
fn decommissioned(admin: &mut Admin) -> Vec<i32> {
    let entries = admin.describe_configs(&Resource::AllBrokers, None).unwrap_or_default();
    let entry = entries.into_iter().find(|it| it.name == DECOMMISSIONED_BROKERS);
    let ids = entry.and_then(|it| it.value).unwrap_or_default();
    ids.split(',').filter_map(|id| id.trim().parse().ok()).collect()
}
