//! `millrace topics alter`.

use clap::Args;
use millrace_net::client::{
    admin::{Admin, AlterOp, Resource},
    error::ClientError,
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    settings,
};

/// Add partitions to a topic or change its settings
#[derive(Debug, Args)]
pub(crate) struct Alter {
    #[command(flatten)]
    administration: Administration,
    /// Topic name
    #[arg(long)]
    topic: String,
    /// New partition count; it can only increase
    #[arg(long)]
    partitions: Option<i32>,
    /// Set a topic setting; may be repeated
    #[arg(long, visible_alias = "add-config", value_name = "NAME=VALUE")]
    config: Vec<String>,
    /// Reset a topic setting to its default; may be repeated
    #[arg(long, value_name = "NAME")]
    delete_config: Vec<String>,
    /// Succeed without changes if the topic does not exist
    #[arg(long)]
    if_exists: bool,
}

impl Alter {
    pub(super) fn run(self) -> Outcome {
        let changes = self.changes()?;
        if changes.is_empty() && self.partitions.is_none() {
            return Err(Failure::line(
                "nothing to alter; pass --partitions, --config or --delete-config",
            ));
        }
        let mut admin = self.administration.connect()?;
        self.refuse_unknown(&mut admin)?;
        match self.apply(&mut admin, changes) {
            Err(error) if self.if_exists && error.is_unknown_topic() => Ok(()),
            Err(error) => Err(error.during(&format!("topic {}", self.topic)).into()),
            Ok(()) => Ok(()),
        }
    }

    fn apply(&self, admin: &mut Admin, changes: Vec<AlterOp>) -> Result<(), ClientError> {
        let topic = Resource::Topic(self.topic.clone());
        let Some(count) = self.partitions else { return admin.alter_configs(&topic, &changes) };
        if changes.is_empty() {
            return admin.create_partitions(&self.topic, count);
        }
        // Partitions cannot be removed again, so a wrong setting must be found first.
        let changes = [(self.topic.clone(), changes)];
        if let Some((_, error)) = admin.validate_topic_configs(&changes)?.pop() {
            return Err(error);
        }
        admin.create_partitions(&self.topic, count)?;
        let altered = admin.alter_configs(&topic, &changes[0].1);
        altered.map_err(|error| error.during("the partitions were added, but not the settings"))
    }

    /// Brokers take the deletion of any name, as a setting may be older than they are; a name that
    /// the topic does not have is a slip of the pen, which `kafka-configs.sh` refuses too.
    fn refuse_unknown(&self, admin: &mut Admin) -> Outcome {
        if self.delete_config.is_empty() {
            return Ok(());
        }
        // Of a topic that is not there, the change itself says so.
        let known = match admin.describe_configs(&Resource::Topic(self.topic.clone()), None) {
            Err(error) if error.is_unknown_topic() => return Ok(()),
            known => known?,
        };
        let is_known = |name: &String| known.iter().any(|entry| entry.name == *name);
        match self.delete_config.iter().find(|name| !is_known(name)) {
            None => Ok(()),
            Some(name) => Err(Failure::line(format!(
                "--delete-config: topic {} has no setting `{name}`; run `millrace topics \
                 describe` to see what is set",
                self.topic
            ))),
        }
    }

    fn changes(&self) -> Outcome<Vec<AlterOp>> {
        let mut changes = Vec::new();
        for setting in &self.config {
            let (name, value) = settings::parse("--config", setting)?;
            changes.push(AlterOp::Set(name, value));
        }
        changes.extend(self.delete_config.iter().cloned().map(AlterOp::Delete));
        Ok(changes)
    }
}
