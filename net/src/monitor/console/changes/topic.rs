//! The jobs that create a topic, and add partitions to one.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use super::{Command, Item, Job, Plan, Report, User, settings::without_effect};
use crate::client::{admin::NewTopic, error::Result};

const KEYS_MOVE: &str = "Most keys will go to another partition than their earlier records. \
    Consumers can then read a key's records out of order, and compaction keeps its old value. \
    Partitions cannot be removed again.";

/// A count that is left out is the broker's default.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CreateTopic {
    topic: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

impl Job for CreateTopic {
    type Work = NewTopic;

    fn commands(&self) -> Vec<Command> {
        let mut command = Command::new("topics create").option("topic", &self.topic);
        if let Some(count) = self.partitions {
            command = command.option("partitions", count);
        }
        if let Some(count) = self.replicas {
            command = command.option("replication-factor", count);
        }
        let settings = self.settings.iter().map(|(name, value)| format!("{name}={value}"));
        vec![settings.fold(command, |all, it| all.option("config", it))]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, NewTopic)> {
        let topic = NewTopic {
            partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replicas.unwrap_or(-1),
            configs: self.settings.clone().into_iter().collect(),
            ..NewTopic::new(&self.topic)
        };
        let valid = user.admin.create_topic(&topic, true)?;
        let mut items = vec![
            Item::new("Partitions", None, Some(valid.partitions.to_string())),
            Item::new("Replicas", None, Some(valid.replication_factor.to_string())),
        ];
        let settings = self.settings.iter();
        items.extend(settings.map(|(name, value)| Item::new(name, None, Some(value.clone()))));
        let mut warnings = without_effect(self.settings.keys());
        if valid.replication_factor == 1 && user.viewer.image().unfenced_brokers().len() > 1 {
            warnings.push("With one replica, losing a node's disk loses records.".to_owned());
        }
        let title = format!("Create the topic {}", self.topic);
        Ok((Plan { title, items, warnings, ..Plan::default() }, topic))
    }

    fn apply(&self, topic: NewTopic, user: &mut User) -> Result<Report> {
        user.admin.create_topic(&topic, false).map(|_| Report::default())
    }
}

/// `partitions` is the new total.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AddPartitions {
    topic: String,
    partitions: i32,
}

impl Job for AddPartitions {
    type Work = ();

    fn commands(&self) -> Vec<Command> {
        let command = Command::new("topics alter").option("topic", &self.topic);
        vec![command.option("partitions", self.partitions)]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, ())> {
        let topic = user.topic(&self.topic)?;
        user.admin.validate_partitions(&self.topic, self.partitions)?;
        let old = topic.partitions.len().to_string();
        let plan = Plan {
            title: format!("Add partitions to the topic {}", self.topic),
            items: vec![Item::new("Partitions", Some(old), Some(self.partitions.to_string()))],
            basis: json!(topic.topic_id.to_string()),
            warnings: vec![KEYS_MOVE.to_owned()],
            ..Plan::default()
        };
        Ok((plan, ()))
    }

    fn apply(&self, (): (), user: &mut User) -> Result<Report> {
        user.admin.create_partitions(&self.topic, self.partitions).map(|()| Report::default())
    }
}
