//! The jobs that elect preferred leaders, and cancel reassignments.

use std::collections::BTreeMap;

use millrace_engine::{acl::Operation, types::NodeId};
use serde::Deserialize;
use serde_json::json;

use super::{Command, Item, Job, Plan, Report, User};
use crate::{
    client::{admin::Election, error::Result, group::Partitions},
    layout::{Partition, list, name, some_names},
    limits::NODE_ID_STEP,
};

const THROTTLE_STAYS: &str = "The replication throttle stays, and slows replicas that catch up. \
    Once no reassignment is left, `millrace cluster reassign --cancel` removes it.";

/// Without a topic, it elects the leaders of all topics.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ElectLeaders {
    topic: Option<String>,
}

impl Job for ElectLeaders {
    type Work = Vec<Partition>;

    fn commands(&self) -> Vec<Command> {
        let command = Command::new("topics elect-leaders");
        vec![match &self.topic {
            Some(topic) => command.option("topic", topic),
            None => command.flag("all-topic-partitions"),
        }]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let topics = match &self.topic {
            Some(topic) => vec![user.topic(topic)?],
            None => user.admin.metadata(None)?.topics.into_values().collect(),
        };
        let mut plan = Plan::on_cluster(Operation::Alter, "Elect preferred leaders");
        let mut chosen = Vec::new();
        let mut behind = Vec::new();
        for topic in &topics {
            for it in &topic.partitions {
                let leader = node(user, it.leader);
                let preferred = it.replicas.first().map_or(leader, |id| node(user, *id));
                let key: Partition = (topic.name.as_str().into(), it.partition);
                if preferred == leader {
                    continue;
                }
                let is_drained =
                    user.viewer.image().config().cluster.nodes.is_drained(NodeId(preferred));
                let is_in_sync = it.isr.iter().any(|id| node(user, *id) == preferred);
                if leader >= 0 && is_in_sync && !is_drained {
                    let text = |id| Some(format!("node {id}"));
                    plan.items.push(Item::new(name(&key), text(leader), text(preferred)));
                    chosen.push(key);
                } else {
                    behind.push(key);
                }
            }
        }
        if !behind.is_empty() {
            let names = some_names(&Vec::from_iter(&behind));
            plan.warnings
                .push(format!("The preferred replica is not in sync, or is drained, for {names}."));
        }
        Ok((plan, chosen))
    }

    fn apply(&self, chosen: Self::Work, user: &mut User) -> Result<Report> {
        let all: Partitions = chosen.iter().cloned().collect();
        let mut elected = user.admin.elect_leaders(Election::Preferred, Some(&all))?;
        let result = |key| match elected.remove(key) {
            Some(Err(error)) if !error.is_election_not_needed() => Err(error),
            _ => Ok(()),
        };
        Ok(chosen.iter().map(result).collect())
    }
}

/// `only` is a topic and a partition. Without it, all reassignments are cancelled.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CancelReassignments {
    only: Option<(String, i32)>,
}

impl Job for CancelReassignments {
    type Work = BTreeMap<Partition, Option<Vec<i32>>>;

    fn commands(&self) -> Vec<Command> {
        let command = Command::new("cluster reassign").flag("cancel").flag("preserve-throttles");
        let Some((topic, index)) = &self.only else { return vec![command] };
        // The file needs replicas, which a cancellation does not read.
        let file =
            json!({ "partitions": [{ "topic": topic, "partition": index, "replicas": [0] }] });
        vec![command.option("reassignment-json-file", "/dev/stdin").reading(&file.to_string())]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let mut moving = user.admin.reassignments()?;
        moving
            .retain(|key, _| self.only.as_ref().is_none_or(|it| *it.0 == *key.0 && it.1 == key.1));
        let mut plan = Plan::on_cluster(Operation::Alter, "Cancel reassignments");
        for (key, it) in &moving {
            let without = |others: &[i32]| {
                list(it.replicas.iter().filter(|id| !others.contains(id)).map(|id| node(user, *id)))
            };
            let old = format!("moves to {}", without(&it.removing));
            let new = format!("stays on {}", without(&it.adding));
            let note = if it.adding.is_empty() { "" } else { "The unfinished copies are deleted." };
            plan.items.push(Item::new(name(key), Some(old), Some(new)).with_note(note));
        }
        let mut topics = moving.keys().filter_map(|key| user.viewer.image().topic(&key.0));
        if topics.any(|it| it.overrides.contains_key("follower.replication.throttled.replicas")) {
            plan.warnings.push(THROTTLE_STAYS.to_owned());
        }
        Ok((plan, moving.into_keys().map(|key| (key, None)).collect()))
    }

    fn apply(&self, moving: Self::Work, user: &mut User) -> Result<Report> {
        let mut refused = user.admin.reassign(&moving)?;
        Ok(moving.keys().map(|key| refused.remove(key).map_or(Ok(()), Err)).collect())
    }
}

/// With a listener per core, a node has several IDs.
fn node(user: &User, id: i32) -> i32 {
    if user.viewer.image().has_broker(NodeId(id)) { id } else { id % NODE_ID_STEP }
}
