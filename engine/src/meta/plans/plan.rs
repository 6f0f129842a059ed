//! Turns a command into records, or refuses it with Kafka's message.

use super::{
    assignment::{self, check_replicas},
    command::{Command, NewTopic, Outcome, PartitionRefusal, Refusal, TopicRef},
};
use crate::{
    config::{ConfigError, Overrides, TopicConfig},
    limits,
    meta::{
        image::{Image, Topic, state::State},
        records::{name, partition::PartitionState, record::Record},
    },
    planted::{Bug, is_planted},
    types::{NodeId, ProducerId, TopicId},
};
use std::sync::Arc;

/// Gives a random topic ID that the state does not have.
pub(crate) type NewId<'a> = dyn FnMut(&State) -> Result<TopicId, Refusal> + 'a;

/// The records of a command, and its response.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The records, in order.
    pub(crate) records: Vec<Record>,
    /// Whether they are not to be kept.
    pub(crate) validate_only: bool,
    pub(super) answer: PlanOutcome,
}

#[derive(Debug)]
pub(super) enum PlanOutcome {
    Created(TopicId),
    Deleted(TopicId),
    Grown(TopicId),
    Altered(TopicId),
    SettingsAltered,
    Quotas,
    Features,
    ProducerIds(i64),
    Partitions(Vec<Result<(), PartitionRefusal>>),
    Unregistered,
    Known(Outcome),
}

impl Plan {
    pub(super) fn new(record: Record, validate_only: bool, answer: PlanOutcome) -> Self {
        Self { records: vec![record], validate_only, answer }
    }

    fn of_settings(records: Vec<Record>, validate_only: bool) -> Self {
        Self { records, validate_only, answer: PlanOutcome::SettingsAltered }
    }

    /// The response, from the images before and after the records.
    pub(super) fn outcome(&self, before: &Image, after: &Image) -> Outcome {
        let topic = |image: &Image, id: TopicId| -> Arc<Topic> {
            image.topic_by_id(id).expect("the planned topic is there").clone()
        };
        match self.answer {
            PlanOutcome::Created(id) => Outcome::TopicCreated(topic(after, id)),
            PlanOutcome::Deleted(id) => Outcome::TopicDeleted(topic(before, id)),
            PlanOutcome::Grown(id) => Outcome::PartitionsCreated(topic(after, id)),
            PlanOutcome::Altered(id) => Outcome::ConfigAltered(topic(after, id)),
            PlanOutcome::SettingsAltered => Outcome::SettingsAltered,
            PlanOutcome::Quotas => Outcome::QuotasAltered,
            PlanOutcome::Features => Outcome::FeaturesUpdated,
            PlanOutcome::Partitions(ref results) => Outcome::PartitionsChanged(results.clone()),
            PlanOutcome::Known(ref outcome) => outcome.clone(),
            PlanOutcome::Unregistered => Outcome::BrokerUnregistered,
            PlanOutcome::ProducerIds(first) => {
                Outcome::ProducerIds { first: ProducerId(first), count: limits::PRODUCER_ID_BLOCK }
            }
        }
    }
}

impl State {
    /// Plans `command` and applies its records, unless it only validates. Returns the applied
    /// records. A refused command changes nothing.
    pub(crate) fn execute_command(
        &mut self,
        command: &Command,
        new_id: &mut NewId<'_>,
    ) -> Result<(Vec<Record>, Outcome), Refusal> {
        let mut after = self.clone();
        let mut records = match command.needs_default_replicas() {
            true => self.image().absent_voters(),
            false => Vec::new(),
        };
        for record in &records {
            after.apply(record).expect("any broker can be registered");
        }
        let plan = after.plan(command, new_id)?;
        for record in &plan.records {
            after.apply(record).expect("a planned record agrees with the image it was planned on");
        }
        let outcome = plan.outcome(self.image(), after.image());
        if plan.validate_only {
            return Ok((Vec::new(), outcome));
        }
        *self = after;
        records.extend(plan.records);
        Ok((records, outcome))
    }

    /// As [`State::execute_command`], for a command that needs at most the one ID `new_id`.
    #[cfg(test)]
    pub(crate) fn execute(
        &mut self,
        command: &Command,
        new_id: TopicId,
    ) -> Result<(Vec<Record>, Outcome), Refusal> {
        self.execute_command(command, &mut |_| Ok(new_id))
    }

    /// Plans `command` on this state.
    pub(crate) fn plan(&self, command: &Command, new_id: &mut NewId<'_>) -> Result<Plan, Refusal> {
        let id = match command {
            // These take an ID for each of their changes instead.
            Command::ChangeMirrors(_) | Command::ChangeTiers(_) => TopicId::NONE,
            _ => new_id(self)?,
        };
        match command {
            Command::CreateTopic(topic) => self.plan_create(topic, id, new_id),
            Command::DeleteTopic(topic) => self.plan_delete(topic),
            Command::CreatePartitions { topic, count, assignments, validate_only } => {
                self.plan_grow(topic, *count, assignments.as_deref(), *validate_only)
            }
            Command::AlterConfig { resource, changes, validate_only } => {
                self.plan_changes(resource, changes, *validate_only)
            }
            Command::ReplaceConfig { resource, overrides, validate_only } => {
                self.plan_replacement(resource, overrides.clone(), *validate_only)
            }
            Command::AlterQuotas { alterations, validate_only } => {
                let records = self.plan_quotas(alterations)?;
                Ok(Plan { records, validate_only: *validate_only, answer: PlanOutcome::Quotas })
            }
            Command::UpdateFeatures { updates, validate_only } => {
                let records = self.plan_features(updates)?;
                Ok(Plan { records, validate_only: *validate_only, answer: PlanOutcome::Features })
            }
            Command::ReserveProducerIds => self.plan_producer_ids(id),
            Command::ChangePartitions(changes) => Ok(self.plan_partitions(changes)),
            Command::UnregisterBroker(node) => self.plan_unregister(*node),
            Command::CreateAcls(acls) => self.plan_create_acls(acls),
            Command::DeleteAcls(filters) => self.plan_delete_acls(filters),
            Command::AlterCredentials(changes) => self.plan_credentials(changes),
            Command::ChangeMirrors(changes) => {
                Ok(Plan::of_settings(self.plan_mirrors(changes, new_id)?, false))
            }
            Command::AlterSubscription { name, changes, validate_only } => {
                Ok(Plan::of_settings(self.plan_subscription(name, changes)?, *validate_only))
            }
            Command::ChangeTiers(changes) => {
                Ok(Plan::of_settings(self.plan_tiers(&changes.0, new_id)?, false))
            }
        }
    }

    /// The topic gets the ID `id`, unless `new_id` draws one that puts it on less loaded shards.
    pub(super) fn plan_create(
        &self,
        new: &NewTopic,
        id: TopicId,
        new_id: &mut NewId<'_>,
    ) -> Result<Plan, Refusal> {
        name::check(&new.name).map_err(Refusal::InvalidTopic)?;
        if new.name == name::CLUSTER_METADATA {
            let message = format!("Creation of internal topic {} is prohibited.", new.name);
            return Err(Refusal::InvalidRequest(message));
        }
        if self.image().topic(&new.name).is_some() {
            return Err(Refusal::TopicExists(format!("Topic '{}' already exists.", new.name)));
        }
        if let Some(other) = self.image().colliding(&new.name) {
            let message = format!("Topic '{}' collides with existing topic: {other}", new.name);
            return Err(Refusal::InvalidTopic(message));
        }
        let overrides = self.new_overrides(new)?;
        let count = self.new_partition_count(new)?;
        self.keep_audit_log(&new.name, (count, &overrides), "create")?;
        self.check_partition_limit(count)?;
        self.check_total(count)?;
        let partitions = self.new_partitions(new, id, count)?;
        let id = self.choose_topic_id(id, &partitions, new_id)?;
        assert!(id != TopicId::NONE, "a topic has an id");
        assert!(self.image().topic_by_id(id).is_none(), "a topic's id is new");
        let record = Record::TopicCreated { name: new.name.clone(), id, partitions, overrides };
        Ok(Plan::new(record, new.validate_only, PlanOutcome::Created(id)))
    }

    fn new_partitions(
        &self,
        new: &NewTopic,
        id: TopicId,
        count: usize,
    ) -> Result<Vec<PartitionState>, Refusal> {
        if new.assignments.is_empty() {
            return self.place(id, count, self.replication_factor(new));
        }
        let mut assignments: Vec<_> = new.assignments.iter().collect();
        assignments.sort_by_key(|(partition, _)| *partition);
        let factor = assignments[0].1.len();
        let assign =
            |(_, nodes): &(i32, Vec<NodeId>)| assignment::assign(self.image(), nodes, factor);
        assignments.into_iter().map(assign).collect()
    }

    fn replication_factor(&self, new: &NewTopic) -> i16 {
        match new.replication_factor {
            -1 => self.image().default_replication_factor(),
            factor => factor,
        }
    }

    fn new_overrides(&self, new: &NewTopic) -> Result<Overrides, Refusal> {
        let mut overrides = Overrides::new();
        for (setting, value) in &new.configs {
            let Some(value) = value else {
                let message = format!("Null value not supported for topic configs: {setting}");
                return Err(Refusal::InvalidConfig(message));
            };
            overrides.insert(setting.clone(), value.clone());
        }
        self.check_overrides(&overrides)?;
        self.check_tiering(&new.name, None, &overrides)?;
        Ok(overrides)
    }

    /// Partitions of a new topic, once number, replicas and assignments are found to agree.
    fn new_partition_count(&self, new: &NewTopic) -> Result<usize, Refusal> {
        if !new.assignments.is_empty() {
            return self.assigned_partition_count(new);
        }
        let wanted = match new.partitions {
            -1 => self.broker().num_partitions,
            count => count,
        };
        let count = usize::try_from(wanted).ok().filter(|count| *count > 0).ok_or_else(|| {
            let message = "Number of partitions was set to an invalid non-positive value.";
            Refusal::InvalidPartitions(message.to_owned())
        })?;
        assignment::check_replication_factor(self.image(), self.replication_factor(new))?;
        Ok(count)
    }

    fn assigned_partition_count(&self, new: &NewTopic) -> Result<usize, Refusal> {
        let both = |what: &str| {
            Err(Refusal::InvalidRequest(format!(
                "A manual partition assignment was specified, but {what} was not set to -1."
            )))
        };
        if new.replication_factor != -1 {
            return both("replication factor");
        }
        if new.partitions != -1 {
            return both("numPartitions");
        }
        let mut assignments: Vec<_> = new.assignments.iter().collect();
        assignments.sort_by_key(|(partition, _)| *partition);
        for (expected, (partition, nodes)) in assignments.iter().enumerate() {
            if usize::try_from(*partition) != Ok(expected) {
                let message = "partitions should be a consecutive 0-based integer sequence";
                return Err(Refusal::InvalidReplicaAssignment(message.to_owned()));
            }
            check_replicas(self.image(), nodes)?;
        }
        Ok(assignments.len())
    }

    /// Whether a topic of `count` partitions (or one that grew to it) fits the limits.
    fn check_partition_limit(&self, count: usize) -> Result<(), Refusal> {
        if count > limits::TOPIC_PARTITIONS_MAX {
            let most = limits::TOPIC_PARTITIONS_MAX;
            let message =
                format!("A topic can have at most {most} partitions, but {count} were requested.");
            return Err(Refusal::TooMany(message));
        }
        Ok(())
    }

    fn check_total(&self, added: usize) -> Result<(), Refusal> {
        let most = self.broker().metadata_limits().partitions;
        if self.image().partition_count() + added > most {
            let message =
                format!("millrace.max.partitions allows at most {most} partitions in total.");
            return Err(Refusal::TooMany(message));
        }
        Ok(())
    }

    fn plan_delete(&self, topic: &TopicRef) -> Result<Plan, Refusal> {
        let topic = match topic {
            TopicRef::Name(name) => self.known(name)?,
            TopicRef::Id(id) => self.image().topic_by_id(*id).ok_or_else(|| {
                let message = "This server does not host this topic ID.";
                Refusal::UnknownTopicId(message.to_owned())
            })?,
        };
        if let Some(NodeId(node)) = self.image().forbidder_of_deletion() {
            return Err(Refusal::TopicDeletionDisabled(format!(
                "Topic deletion is disabled (delete.topic.enable is false on node {node})."
            )));
        }
        self.protect(topic, "delete")?;
        Ok(Plan::new(Record::TopicRemoved(topic.id), false, PlanOutcome::Deleted(topic.id)))
    }

    fn plan_grow(
        &self,
        topic: &str,
        count: i32,
        assignments: Option<&[Vec<NodeId>]>,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        let topic = self.known(topic)?;
        let before = topic.partitions.len();
        let name = &topic.name;
        let wanted = count;
        let count = usize::try_from(wanted).unwrap_or(0);
        if count == before {
            let message = format!("Topic already has {before} partition(s).");
            return Err(Refusal::InvalidPartitions(message));
        }
        let Some(added) = count.checked_sub(before) else {
            return Err(Refusal::InvalidPartitions(format!(
                "The topic {name} currently has {before} partition(s); {wanted} would not be an \
                 increase."
            )));
        };
        self.protect(topic, "add partitions to")?;
        self.check_partition_limit(count)?;
        self.check_total(added)?;
        let factor = topic.partitions.first().map_or(1, |it| it.replicas.len() - it.removing.len());
        let partitions = match assignments {
            None => self.place(topic.id, added, i16::try_from(factor).unwrap_or(1))?,
            Some(assignments) if assignments.len() == added => {
                let assign = |nodes: &Vec<NodeId>| assignment::assign(self.image(), nodes, factor);
                assignments.iter().map(assign).collect::<Result<_, _>>()?
            }
            Some(assignments) => {
                return Err(Refusal::InvalidReplicaAssignment(format!(
                    "Attempted to add {added} additional partition(s), but only {} assignment(s) \
                     were specified.",
                    assignments.len()
                )));
            }
        };
        let partitions = self.adapt_to_mirror(topic, partitions)?;
        let record = Record::PartitionsAdded { id: topic.id, partitions };
        Ok(Plan::new(record, validate_only, PlanOutcome::Grown(topic.id)))
    }

    pub(super) fn plan_topic_settings(
        &self,
        topic: &Topic,
        overrides: Overrides,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        self.check_overrides(&overrides)?;
        self.check_tiering(&topic.name, Some(topic), &overrides)?;
        self.keep_schemas_compacted(topic, &overrides)?;
        let shape = (topic.partitions.len(), &overrides);
        self.keep_audit_log(&topic.name, shape, "make this change to")?;
        let answer = PlanOutcome::Altered(topic.id);
        if overrides == topic.overrides {
            // A change to what already is so is common in tools that declare a wanted state.
            return Ok(Plan { records: Vec::new(), validate_only, answer });
        }
        Ok(Plan::new(Record::ConfigChanged { id: topic.id, overrides }, validate_only, answer))
    }

    fn check_overrides(&self, overrides: &Overrides) -> Result<(), Refusal> {
        check_lengths(overrides)?;
        TopicConfig::resolve(self.broker(), overrides).map(drop).map_err(invalid)
    }

    fn plan_producer_ids(&self, random: TopicId) -> Result<Plan, Refusal> {
        let first = match self.image().next_producer_id() {
            0 => self.start_of_own_producer_ids(random),
            next => next,
        };
        let next = first
            .checked_add(i64::from(limits::PRODUCER_ID_BLOCK))
            .ok_or_else(|| Refusal::Failed("All producer IDs have been allocated.".to_owned()))?;
        Ok(Plan::new(Record::ProducerIdsReserved(next), false, PlanOutcome::ProducerIds(first)))
    }

    /// The start of a random range of producer IDs, which no other cluster is likely to use.
    pub(super) fn start_of_own_producer_ids(&self, random: TopicId) -> i64 {
        if is_planted(Bug::ShareProducerIds) {
            return self.image().next_producer_id();
        }
        let [.., a, b, c, d] = random.0;
        let random = i64::from(u32::from_be_bytes([a, b, c, d]));
        (1 + random % (limits::PRODUCER_ID_RANGES - 1)) * limits::PRODUCER_ID_RANGE
    }

    pub(super) fn known(&self, name: &str) -> Result<&Arc<Topic>, Refusal> {
        self.image().topic(name).ok_or_else(|| {
            let message = "This server does not host this topic-partition.";
            Refusal::UnknownTopic(message.to_owned())
        })
    }
}

/// Whether the values fit a response. Before a value is checked, since that repeats it in its
/// refusal.
pub(super) fn check_lengths(overrides: &Overrides) -> Result<(), Refusal> {
    let most = limits::SETTING_VALUE_BYTES_MAX;
    match overrides.iter().find(|(_, value)| value.len() > most) {
        Some((setting, _)) => {
            let message = format!("The value of {setting} is longer than {most} bytes.");
            Err(Refusal::InvalidConfig(message))
        }
        None => Ok(()),
    }
}

pub(super) fn invalid(error: ConfigError) -> Refusal {
    Refusal::InvalidConfig(error.to_string())
}
