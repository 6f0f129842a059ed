//! The jobs that delete records, a topic or a group.

use std::collections::BTreeMap;

use millrace_engine::{
    acl::{Operation, Resource, ResourceType},
    types::TopicId,
};
use serde::Deserialize;
use serde_json::json;

use super::{
    Command, Item, Job, Plan, Report, User,
    reset::restoring,
    usage::{Usage, between, known_offsets, partitions_of, sizes},
};
use crate::{
    client::{
        admin::{OffsetSpec, PartitionOffsets, ResetTarget},
        cluster::TopicInfo,
        error::{ClientError, Result},
        group::Offsets,
    },
    layout::{binary_size, counted, name},
};

/// Such as `{"topic": "t", "before": "end"}`, or `{"topic": "t", "before": {"offset": 17}}`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeleteRecords {
    topic: String,
    /// Without one, records are deleted in all partitions.
    partition: Option<i32>,
    before: Before,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Before {
    End,
    Offset(u64),
    /// In ms since the epoch.
    Time(i64),
    /// By partition.
    Offsets(BTreeMap<i32, i64>),
}

impl DeleteRecords {
    fn command(&self, partition: Option<i32>, offset: impl std::fmt::Display) -> Command {
        let partition = partition.map(|it| format!(":{it}")).unwrap_or_default();
        Command::new("topics delete-records")
            .option("topic", format_args!("{}{partition}", self.topic))
            .option("before-offset", offset)
    }

    /// The new start of each chosen partition, and a warning for each that is not as requested.
    fn targets(
        &self,
        user: &mut User,
        topic: &TopicInfo,
    ) -> Result<(PartitionOffsets, Vec<String>)> {
        let mut chosen = partitions_of(topic);
        chosen.retain(|key| self.partition.is_none_or(|it| it == key.1));
        if chosen.is_empty() {
            return Err(ClientError::invalid("The topic has no such partition."));
        }
        let target = match &self.before {
            Before::End => ResetTarget::Latest,
            Before::Offset(offset) => ResetTarget::Offset(0_i64.saturating_add_unsigned(*offset)),
            Before::Time(time_ms) => ResetTarget::Time(*time_ms.max(&0)),
            Before::Offsets(each) => {
                chosen.retain(|key| each.contains_key(&key.1));
                ResetTarget::Offsets(chosen.iter().map(|it| (it.clone(), each[&it.1])).collect())
            }
        };
        let plan = user.admin.plan_reset(&chosen, &Offsets::new(), &target)?;
        Ok((plan.offsets, plan.notes.into_values().collect()))
    }
}

impl Job for DeleteRecords {
    type Work = PartitionOffsets;

    fn commands(&self) -> Vec<Command> {
        match &self.before {
            Before::End => vec![self.command(self.partition, -1)],
            Before::Offset(offset) => vec![self.command(self.partition, offset)],
            // The command takes no time. A preview turns that into offsets.
            Before::Time(_) => Vec::new(),
            Before::Offsets(each) => {
                each.iter().map(|it| self.command(Some(*it.0), it.1)).collect()
            }
        }
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let topic = user.topic(&self.topic)?;
        if user.viewer.image().topic(&self.topic).is_some_and(|it| !it.config.cleanup_policy.delete)
        {
            return Err(ClientError::invalid(
                "Records can be deleted only if the topic's cleanup.policy has delete. In a \
                 compacted topic, send a tombstone for a key.",
            ));
        }
        let (mut new, mut warnings) = self.targets(user, &topic)?;
        let chosen = new.keys().cloned().collect();
        let old = user.admin.plan_reset(&chosen, &Offsets::new(), &ResetTarget::Earliest)?.offsets;
        new.retain(|key, offset| *offset > old[key]);
        let items = new.iter().map(|(key, offset)| {
            let from = |offset: i64| Some(format!("starts at {offset}"));
            let count = counted(between(old[key], *offset), "record");
            Item::new(name(key), from(old[key]), from(*offset))
                .with_note(format!("Deletes up to {count}."))
        });
        let usage = Usage::read(user, &topic)?;
        warnings.push(contents(user, &topic, &usage));
        warnings.extend(usage.warnings(user, &new)?);
        let pinned = BTreeMap::from_iter(new.iter().map(|(key, offset)| (key.1, offset)));
        let plan = Plan {
            title: format!("Delete records of the topic {}", self.topic),
            items: items.collect(),
            basis: json!(topic.topic_id.to_string()),
            pinned: json!({ "before": { "offsets": pinned } }),
            warnings,
            confirmation: Some(self.topic.clone()),
            needs: vec![(Operation::Delete, ResourceType::Topic, self.topic.clone())],
            commands: Some(pinned.iter().map(|it| self.command(Some(*it.0), it.1)).collect()),
            undo: None,
        };
        Ok((plan, new))
    }

    fn apply(&self, offsets: Self::Work, user: &mut User) -> Result<Report> {
        Ok(user.admin.delete_records_of(&offsets).into_values().map(|it| it.map(drop)).collect())
    }
}

/// A sentence about the topic's size.
fn contents(user: &mut User, topic: &TopicInfo, usage: &Usage) -> String {
    let Some(records) = usage.records() else {
        return "The topic's size is unknown, because a partition's leader does not respond."
            .into();
    };
    let bytes = sizes(user, topic).map(|all| all.iter().sum::<u64>());
    let bytes = bytes.map(|it| format!(", and {} on its leaders' disks", binary_size(it)));
    format!("The topic has up to {}{}.", counted(records, "record"), bytes.unwrap_or_default())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeleteTopic {
    topic: String,
}

impl Job for DeleteTopic {
    type Work = TopicId;

    fn commands(&self) -> Vec<Command> {
        // The command would take another text for a regular expression.
        let is_name = self.topic.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        Vec::from_iter(is_name.then(|| Command::new("topics delete").option("topic", &self.topic)))
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, TopicId)> {
        let topic = user.topic(&self.topic)?;
        let usage = Usage::read(user, &topic)?;
        let item = Item::new(&self.topic, Some(counted(topic.partitions.len(), "partition")), None);
        let mut warnings = usage.warnings(user, &usage.ends)?;
        if topic.internal {
            warnings.push("The brokers keep their own state in this topic.".to_owned());
        }
        let deletes_any = user.viewer.allows(Operation::Delete, Resource::CLUSTER);
        let need = (Operation::Delete, ResourceType::Topic, self.topic.clone());
        let plan = Plan {
            title: format!("Delete the topic {}", self.topic),
            items: vec![item.with_note(contents(user, &topic, &usage))],
            basis: json!(topic.topic_id.to_string()),
            warnings,
            confirmation: Some(self.topic.clone()),
            needs: Vec::from_iter((!deletes_any).then_some(need)),
            ..Plan::default()
        };
        Ok((plan, topic.topic_id))
    }

    fn apply(&self, id: TopicId, user: &mut User) -> Result<Report> {
        user.admin.delete_topic_with_id(&self.topic, id).map(|()| Report::default())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeleteGroup {
    group: String,
}

impl Job for DeleteGroup {
    type Work = ();

    fn commands(&self) -> Vec<Command> {
        vec![Command::new("groups delete").option("group", &self.group)]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, ())> {
        let kind = user.admin.group_details(&self.group, None)?.inactive_kind()?;
        let committed = user.admin.survey_group(&self.group, kind, false)?.offsets;
        let ends = known_offsets(user, &committed.keys().cloned().collect(), OffsetSpec::Latest)?;
        let mut items =
            vec![Item::new(&self.group, Some(format!("a {} group", kind.name())), None)];
        for (key, it) in &committed {
            let lag = ends.get(key).map(|end| counted(between(it.offset, *end), "record"));
            let note = format!("The lag is {}.", lag.as_deref().unwrap_or("unknown"));
            items.push(Item::new(name(key), Some(it.offset.to_string()), None).with_note(note));
        }
        let warning = "New members will start as in a new group, so they skip or repeat records. \
                       An undo restores only the offsets and their metadata.";
        let plan = Plan {
            title: format!("Delete the group {}", self.group),
            items,
            warnings: Vec::from_iter((!committed.is_empty()).then(|| warning.to_owned())),
            needs: vec![(Operation::Delete, ResourceType::Group, self.group.clone())],
            undo: (!committed.is_empty())
                .then(|| restoring(&self.group, kind, committed.keys(), &committed)),
            ..Plan::default()
        };
        Ok((plan, ()))
    }

    fn apply(&self, (): (), user: &mut User) -> Result<Report> {
        user.admin.delete_group(&self.group).map(|()| Report::default())
    }
}
