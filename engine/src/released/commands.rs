//! `meta::Command`, which [`MetaCommand`] replaced, and the methods that take it.

use super::records::Record;
use crate::{
    acl::{Acl, Filter},
    config::{Change, Overrides},
    meta::{
        ConfigResource, CredentialChange, FeatureUpdate, MetaCommand, MetaHandle, NewTopic,
        Outcome, PartitionChange, Refusal, State, TopicRef,
        writer::{Done, Submission},
    },
    quota::Alteration,
    types::{MirrorChange, NodeId, TopicId, TopicPartition},
};

/// A change asked for. With `validate_only` all is checked and answered, and nothing changes.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Makes a topic.
    CreateTopic(NewTopic),
    /// Removes a topic for good.
    DeleteTopic(TopicRef),
    /// Adds partitions to a topic.
    CreatePartitions {
        /// The topic.
        topic: String,
        /// Partitions that it is to have in all.
        count: i32,
        /// Replicas of each added partition, or `None` to choose.
        assignments: Option<Vec<Vec<NodeId>>>,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes some settings of a resource (IncrementalAlterConfigs).
    AlterConfig {
        /// What they belong to.
        resource: ConfigResource,
        /// The changes, in order.
        changes: Vec<Change>,
        /// Check alone.
        validate_only: bool,
    },
    /// Replaces all settings of a resource (AlterConfigs).
    ReplaceConfig {
        /// What they belong to.
        resource: ConfigResource,
        /// All settings that it is to have.
        overrides: Overrides,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes client quotas, all or none.
    AlterQuotas {
        /// The changes, in order; at most [`crate::limits::QUOTA_ALTERATIONS_MAX`].
        alterations: Vec<Alteration>,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes levels of features of the cluster, all or none.
    UpdateFeatures {
        /// The levels wanted.
        updates: Vec<FeatureUpdate>,
        /// Check alone.
        validate_only: bool,
    },
    /// Takes a block of producer ids that nobody else gets.
    ReserveProducerIds,
    /// Reassigns partitions or elects their leaders. Each succeeds or fails by itself.
    ChangePartitions(Vec<(TopicPartition, PartitionChange)>),
    /// Forgets a broker that has stopped and has no replicas.
    UnregisterBroker(NodeId),
    /// Creates ACLs, all or none. One that exists stays as it is.
    CreateAcls(Vec<Acl>),
    /// Deletes the ACLs that match any of the filters.
    DeleteAcls(Vec<Filter>),
    /// Sets and deletes SCRAM credentials, all or none.
    AlterCredentials(Vec<CredentialChange>),
}

impl From<Command> for MetaCommand {
    fn from(command: Command) -> Self {
        match command {
            Command::CreateTopic(it) => Self::CreateTopic(it),
            Command::DeleteTopic(it) => Self::DeleteTopic(it),
            Command::CreatePartitions { topic, count, assignments, validate_only } => {
                Self::CreatePartitions { topic, count, assignments, validate_only }
            }
            Command::AlterConfig { resource, changes, validate_only } => {
                Self::AlterConfig { resource, changes, validate_only }
            }
            Command::ReplaceConfig { resource, overrides, validate_only } => {
                Self::ReplaceConfig { resource, overrides, validate_only }
            }
            Command::AlterQuotas { alterations, validate_only } => {
                Self::AlterQuotas { alterations, validate_only }
            }
            Command::UpdateFeatures { updates, validate_only } => {
                Self::UpdateFeatures { updates, validate_only }
            }
            Command::ReserveProducerIds => Self::ReserveProducerIds,
            Command::ChangePartitions(it) => Self::ChangePartitions(it),
            Command::UnregisterBroker(it) => Self::UnregisterBroker(it),
            Command::CreateAcls(it) => Self::CreateAcls(it),
            Command::DeleteAcls(it) => Self::DeleteAcls(it),
            Command::AlterCredentials(it) => Self::AlterCredentials(it),
        }
    }
}

impl Command {
    /// The approximate memory that it takes until it is carried out, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        MetaCommand::from(self.clone()).held_bytes()
    }
}

/// The records of a command.
#[derive(Debug)]
#[non_exhaustive]
pub struct Plan {
    /// The records, in order.
    pub records: Vec<Record>,
    /// Whether they are not to be kept.
    pub validate_only: bool,
}

impl State {
    /// Plans `command` and applies its records, unless it only validates. A new topic gets the ID
    /// `new_id`. Returns the applied records. A refused command changes nothing.
    pub fn execute(
        &mut self,
        command: &Command,
        new_id: TopicId,
    ) -> Result<(Vec<Record>, Outcome), Refusal> {
        let (records, outcome) = self.execute_with_id(&command.clone().into(), new_id)?;
        Ok((Record::of_all(records), outcome))
    }

    /// Plans `command` on this state. A new topic gets the ID `new_id`, which must be unused.
    pub fn plan(&self, command: &Command, new_id: TopicId) -> Result<Plan, Refusal> {
        let plan = self.plan_command(&command.clone().into(), &mut |_| Ok(new_id))?;
        Ok(Plan { records: Record::of_all(plan.records), validate_only: plan.validate_only })
    }
}

impl Submission {
    /// As [`Submission::of`].
    #[must_use]
    pub fn new(command: Command, deadline_ns: Option<u64>, done: Done) -> Self {
        Self::of(command.into(), deadline_ns, done)
    }

    /// A submission of [`MetaCommand::ChangeMirrors`].
    #[must_use]
    pub fn of_mirrors(
        changes: Vec<(String, MirrorChange)>,
        deadline_ns: Option<u64>,
        done: Done,
    ) -> Self {
        Self::of(MetaCommand::ChangeMirrors(changes), deadline_ns, done)
    }

    /// A submission of [`MetaCommand::AlterSubscription`].
    #[must_use]
    pub fn of_subscription(
        name: String,
        changes: Vec<Change>,
        validate_only: bool,
        done: Done,
    ) -> Self {
        Self::of(MetaCommand::AlterSubscription { name, changes, validate_only }, None, done)
    }
}

impl MetaHandle {
    /// As [`MetaHandle::enqueue`], for the parts of a [`Submission`].
    pub fn submit(&self, command: Command, deadline_ns: Option<u64>, done: Done) {
        self.enqueue(Submission::new(command, deadline_ns, done));
    }

    /// [`MetaHandle::submit`] for a thread that can wait for the answer.
    pub fn call(&self, command: Command) -> Result<Outcome, Refusal> {
        self.execute(command.into())
    }
}
