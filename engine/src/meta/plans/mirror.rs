//! Plans the state changes of mirrored topics. Repeating a change does nothing.

use super::{
    command::{NewTopic, Refusal},
    plan::NewId,
};
use crate::{
    limits::{
        METADATA_GROUP_BYTES, MIRROR_CLUSTER_ID_BYTES_MAX, MIRROR_EPOCH_JUMP,
        MIRROR_FIRST_EPOCH_MAX, OFFSETS, PRODUCER_ID_RANGE,
    },
    meta::{
        image::{Topic, audit::AUDIT_TOPIC, state::State},
        records::{
            levels::MIRROR_LEVEL, partition::PartitionState, record::Record,
            replicated::encode_records,
        },
    },
    types::{
        LeaderEpoch, Mirror, MirrorChange, MirrorSource,
        MirrorState::{self, Copying, Fenced, Open, Sealed},
        Offset, TopicId,
    },
};

impl State {
    /// The records of `changes`, each planned on the result of the earlier ones.
    pub(super) fn plan_mirrors(
        &self,
        changes: &[(String, MirrorChange)],
        new_id: &mut NewId<'_>,
    ) -> Result<Vec<Record>, Refusal> {
        if !changes.is_empty() && self.check_level(MIRROR_LEVEL).is_err() {
            let message = "Topics can be mirrored once every node of the cluster runs a release \
                           that supports it.";
            return Err(Refusal::Unsupported(message.to_owned()));
        }
        let (mut after, mut all, mut bytes) = (self.clone(), Vec::new(), 0);
        for (name, change) in changes {
            let mut records = after.plan_mirror(name, change, new_id)?;
            // The metadata stays readable for older releases until its first mirror record.
            if !records.is_empty() && after.image().protocol_level() < MIRROR_LEVEL {
                records.insert(0, Record::ProtocolLevel(MIRROR_LEVEL));
            }
            bytes += encode_records(&records).len();
            if bytes > METADATA_GROUP_BYTES {
                return Err(Refusal::TooMany(format!(
                    "The change needs more than {METADATA_GROUP_BYTES} bytes of metadata. Select \
                     fewer topics at a time."
                )));
            }
            for record in &records {
                after.apply(record).expect("a planned record agrees with its image");
            }
            all.extend(records);
        }
        Ok(all)
    }

    fn plan_mirror(
        &self,
        name: &str,
        change: &MirrorChange,
        new_id: &mut NewId<'_>,
    ) -> Result<Vec<Record>, Refusal> {
        if name == AUDIT_TOPIC && self.image().is_auditing() {
            return Err(super::audit::protected("mirror"));
        }
        let id = new_id(self)?;
        let known = self.image().topic(name).and_then(|topic| self.image().mirror(topic.id));
        let with_source = |source| known.filter(|it| it.source.as_ref() == Some(source));
        match change {
            MirrorChange::Create { source, .. } if with_source(source).is_some() => Ok(Vec::new()),
            MirrorChange::Create {
                source,
                source_epoch,
                partitions,
                replication_factor,
                configs,
            } => {
                let configs = configs.iter().cloned().map(|(name, value)| (name, Some(value)));
                let topic = NewTopic {
                    partitions: *partitions,
                    replication_factor: *replication_factor,
                    configs: configs.collect(),
                    ..NewTopic::with_defaults(name)
                };
                self.plan_mirrored_topic(&topic, begin_copy(source, *source_epoch)?, id, new_id)
            }
            MirrorChange::Attach { source, source_epoch } => match with_source(source) {
                Some(mirror) if mirror.state == Copying => Ok(Vec::new()),
                _ => self.plan_attach(self.mirror_topic(name)?, source, *source_epoch, id),
            },
            MirrorChange::Seal => self.plan_step(name, Copying, Sealed, None),
            MirrorChange::Resume => self.plan_step(name, Sealed, Copying, None),
            MirrorChange::Open { ends } => self.plan_step(name, Sealed, Open, Some(ends)),
            MirrorChange::Fence => self.plan_step(name, Open, Fenced, None),
            MirrorChange::Unfence => self.plan_step(name, Fenced, Open, None),
        }
    }

    fn mirror_topic(&self, name: &str) -> Result<&Topic, Refusal> {
        let unknown = || Refusal::UnknownTopic(format!("Topic '{name:.249}' does not exist."));
        self.image().topic(name).map(|topic| &**topic).ok_or_else(unknown)
    }

    fn plan_mirrored_topic(
        &self,
        topic: &NewTopic,
        mirror: Mirror,
        id: TopicId,
        new_id: &mut NewId<'_>,
    ) -> Result<Vec<Record>, Refusal> {
        let mut records = self.plan_create(topic, id, new_id)?.records;
        let [Record::TopicCreated { partitions, id, .. }] = &mut records[..] else {
            unreachable!("one record creates a topic")
        };
        partitions.iter_mut().for_each(|state| state.leader_epoch = mirror.first_epoch);
        let id = *id;
        records.push(Record::MirrorChanged { id, mirror });
        records.extend(self.leave_low_producer_ids(id));
        Ok(records)
    }

    fn plan_attach(
        &self,
        topic: &Topic,
        source: &MirrorSource,
        source_epoch: LeaderEpoch,
        random: TopicId,
    ) -> Result<Vec<Record>, Refusal> {
        self.expect_state(topic, Fenced)?;
        let epochs = topic.partitions.iter().map(|state| state.leader_epoch);
        let mirror = begin_copy(source, epochs.fold(source_epoch, Ord::max))?;
        let is_below = |state: &PartitionState| state.leader_epoch < mirror.first_epoch;
        assert!(topic.partitions.iter().all(is_below), "every leader starts a new epoch");
        let raised = topic.partitions.iter().map(|state| PartitionState {
            leader_epoch: mirror.first_epoch,
            partition_epoch: state.partition_epoch + i32::from(self.image().is_replicated()),
            ..state.clone()
        });
        let mut records = vec![
            Record::PartitionsChanged { id: topic.id, changes: (0..).zip(raised).collect() },
            Record::MirrorChanged { id: topic.id, mirror },
        ];
        records.extend(self.leave_low_producer_ids(random));
        Ok(records)
    }

    /// The record that moves an older cluster to a range of producer IDs of its own (rule 5).
    fn leave_low_producer_ids(&self, random: TopicId) -> Option<Record> {
        (self.image().next_producer_id() < PRODUCER_ID_RANGE)
            .then(|| Record::ProducerIdsReserved(self.start_of_own_producer_ids(random)))
    }

    fn plan_step(
        &self,
        name: &str,
        from: MirrorState,
        to: MirrorState,
        ends: Option<&[Offset]>,
    ) -> Result<Vec<Record>, Refusal> {
        let topic = self.mirror_topic(name)?;
        let mut mirror = self.image().mirror(topic.id).cloned().unwrap_or(Mirror::ORDINARY);
        if from.awaits_cut_over() && mirror.source.is_none() {
            return Err(Refusal::InvalidRequest(format!("Topic '{name}' is not a mirror.")));
        }
        if mirror.state == to {
            return Ok(Vec::new());
        }
        self.expect_state(topic, from)?;
        if let Some(ends) = ends {
            let count = topic.partitions.len();
            if ends.len() != count || !ends.iter().all(|end| OFFSETS.contains(&end.0)) {
                return Err(Refusal::InvalidRequest(format!(
                    "Topic '{name}' needs a valid end offset for each of its {count} partitions."
                )));
            }
            mirror.ends = ends.to_vec();
        }
        mirror.state = to;
        Ok(vec![Record::MirrorChanged { id: topic.id, mirror }])
    }

    fn expect_state(&self, topic: &Topic, expected: MirrorState) -> Result<(), Refusal> {
        match self.image().mirror_state(topic.id) {
            state if state == expected => Ok(()),
            state => Err(Refusal::InvalidRequest(format!(
                "Topic '{}' is {}, and this change needs it to be {}.",
                topic.name,
                state.name(),
                expected.name()
            ))),
        }
    }

    /// Starts the `added` partitions of a mirrored topic above the source's leader epochs.
    pub(super) fn adapt_to_mirror(
        &self,
        topic: &Topic,
        mut added: Vec<PartitionState>,
    ) -> Result<Vec<PartitionState>, Refusal> {
        let Some(mirror) = self.image().mirror(topic.id) else { return Ok(added) };
        if mirror.state.is_frozen() {
            return Err(Refusal::InvalidRequest(format!(
                "Topic '{}' is {} for a cut-over, so it cannot get more partitions.",
                topic.name,
                mirror.state.name()
            )));
        }
        added.iter_mut().for_each(|state| state.leader_epoch = mirror.first_epoch);
        Ok(added)
    }
}

/// A mirror whose leader epochs start far above `highest`.
fn begin_copy(source: &MirrorSource, highest: LeaderEpoch) -> Result<Mirror, Refusal> {
    if source.cluster_id.len() > MIRROR_CLUSTER_ID_BYTES_MAX {
        return Err(Refusal::InvalidRequest(format!(
            "The ID of the source cluster is longer than {MIRROR_CLUSTER_ID_BYTES_MAX} bytes."
        )));
    }
    let first_epoch = highest.0.max(0).saturating_add(MIRROR_EPOCH_JUMP);
    if first_epoch > MIRROR_FIRST_EPOCH_MAX {
        let message = format!("The leader epoch {} is too high to be mirrored.", highest.0);
        return Err(Refusal::InvalidRequest(message));
    }
    Ok(Mirror::new(Copying, Some(source.clone()), LeaderEpoch(first_epoch)))
}
