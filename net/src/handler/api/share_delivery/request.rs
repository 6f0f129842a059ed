//! Checks a ShareFetch or a ShareAcknowledge request, and puts both into one form.

use std::collections::BTreeMap;

use millrace_engine::{
    share::{Acknowledgement, FetchLimits, Outcome},
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    session::share::{Member, OPENING_EPOCH},
    wire::{
        ErrorCode, queues,
        share::Status,
        typed::{
            StrBytes, Uuid, share_acknowledge::ShareAcknowledgeRequest,
            share_fetch::ShareFetchRequest, topic_id,
        },
    },
};

/// The outcomes in the order of their codes.
const OUTCOMES: [Outcome; 5] =
    [Outcome::Gap, Outcome::Accept, Outcome::Release, Outcome::Reject, Outcome::Renew];

/// The acquire mode that never exceeds `max_records` (KIP-1206). Mode 0 locks whole batches.
const RECORD_LIMIT: i8 = 1;

/// Kafka's limit, which is the length of a UUID with its hyphens.
const MEMBER_ID_CHARS_MAX: usize = 36;

/// The acknowledgements for each partition, or `None` if they are malformed.
pub(super) type Acknowledgements = BTreeMap<TopicPartition, Option<Vec<Acknowledgement>>>;

pub(in crate::handler) struct ShareRequest {
    pub(super) member: Member,
    pub(super) epoch: i32,
    pub(super) acknowledgements: Acknowledgements,
    /// `None` in a ShareAcknowledge request.
    pub(super) fetch: Option<Fetch>,
    may_renew: bool,
}

pub(super) struct Fetch {
    pub(super) added: Vec<TopicPartition>,
    pub(super) forgotten: Vec<TopicPartition>,
    pub(super) limits: FetchLimits,
    pub(super) max_wait_ms: i32,
    pub(super) spares_last_attempts: bool,
    mode: i8,
}

pub(super) const fn invalid(message: &'static str) -> Status {
    Status(ErrorCode::InvalidRequest, Some(message))
}

impl ShareRequest {
    fn new(ids: [Option<StrBytes>; 2], epoch: i32, may_renew: bool) -> Self {
        let member = ids.map(|id| id.as_deref().unwrap_or_default().to_owned()).into();
        Self { member, epoch, acknowledgements: BTreeMap::new(), fetch: None, may_renew }
    }

    fn add_batch(&mut self, id: TopicPartition, (first, last): (i64, i64), codes: &[i8]) {
        let list = self.acknowledgements.entry(id).or_insert(Some(Vec::new()));
        list.take_if(|list| add_runs(list, (first, last), codes, self.may_renew).is_none());
    }

    /// Finds what is wrong with the request as a whole.
    pub(super) fn check(&self) -> Result<(), Status> {
        if !(1..=MEMBER_ID_CHARS_MAX).contains(&self.member.1.chars().count()) {
            return Err(invalid("Invalid member id in the request."));
        }
        let opens = self.epoch == OPENING_EPOCH;
        let Some(Fetch { limits, max_wait_ms, mode, .. }) = &self.fetch else {
            return if opens { Err(ErrorCode::InvalidShareSessionEpoch.into()) } else { Ok(()) };
        };
        if opens && !self.acknowledgements.is_empty() {
            return Err(invalid(
                "A request that opens a share session cannot acknowledge records.",
            ));
        }
        if !(0..=RECORD_LIMIT).contains(mode) {
            return Err(invalid("The share acquire mode must be 0 or 1."));
        }
        let asked = (limits.max_bytes, limits.min_bytes, limits.max_records, *max_wait_ms);
        if self.may_renew && asked != (0, 0, 0, 0) {
            let text =
                "maxBytes, minBytes, maxRecords and maxWaitMs must be 0 if isRenewAck is true.";
            return Err(invalid(text));
        }
        Ok(())
    }
}

/// Adds a batch that has one code for all its offsets, or one for each.
fn add_runs(
    list: &mut Vec<Acknowledgement>,
    (first, last): (i64, i64),
    codes: &[i8],
    may_renew: bool,
) -> Option<()> {
    let length = last.checked_add(1)?.checked_sub(first).filter(|it| *it > 0)?;
    let offsets_per_code = match codes.len() {
        1 => length,
        count => (i64::try_from(count) == Ok(length)).then_some(1)?,
    };
    let mut from = first;
    for run in codes.chunk_by(i8::eq) {
        let outcome = OUTCOMES.get(usize::try_from(run[0]).ok()?);
        let outcome = *outcome.filter(|it| may_renew || **it != Outcome::Renew)?;
        let end = from + offsets_per_code * i64::try_from(run.len()).ok()?;
        list.push((from..end, outcome));
        from = end;
    }
    Some(())
}

fn partition_id(topic: Uuid, index: i32) -> TopicPartition {
    TopicPartition { topic: topic_id(topic), partition: PartitionIndex(index) }
}

impl From<ShareAcknowledgeRequest> for ShareRequest {
    fn from(sent: ShareAcknowledgeRequest) -> Self {
        let ids = [sent.group_id, sent.member_id];
        let mut request = Self::new(ids, sent.share_session_epoch, sent.is_renew_ack);
        for topic in sent.topics {
            for partition in topic.partitions {
                let id = partition_id(topic.topic_id, partition.partition_index);
                request.acknowledgements.entry(id).or_insert(Some(Vec::new()));
                for it in partition.acknowledgement_batches {
                    request.add_batch(id, (it.first_offset, it.last_offset), &it.acknowledge_types);
                }
            }
        }
        request
    }
}

impl From<ShareFetchRequest> for ShareRequest {
    fn from(sent: ShareFetchRequest) -> Self {
        let (limits, mut added, mut forgotten) = (limits_of(&sent), Vec::new(), Vec::new());
        let ids = [sent.group_id, sent.member_id];
        let mut request = Self::new(ids, sent.share_session_epoch, sent.is_renew_ack);
        for topic in sent.topics {
            for partition in topic.partitions {
                let id = partition_id(topic.topic_id, partition.partition_index);
                added.push(id);
                for it in partition.acknowledgement_batches {
                    request.add_batch(id, (it.first_offset, it.last_offset), &it.acknowledge_types);
                }
            }
        }
        for topic in sent.forgotten_topics_data {
            forgotten.extend(topic.partitions.iter().map(|it| partition_id(topic.topic_id, *it)));
        }
        let (max_wait_ms, mode) = (sent.max_wait_ms, sent.share_acquire_mode);
        let spares_last_attempts = queues::TAG.is_in(&sent.unknown_tagged_fields);
        let fetch = Fetch { added, forgotten, limits, max_wait_ms, spares_last_attempts, mode };
        Self { fetch: Some(fetch), ..request }
    }
}

fn limits_of(sent: &ShareFetchRequest) -> FetchLimits {
    let mut limits = FetchLimits::new(sent.max_records.into());
    limits.is_exact = sent.share_acquire_mode == RECORD_LIMIT;
    if !limits.is_exact {
        limits.range_records = sent.batch_size.into();
    }
    limits.min_bytes = usize::try_from(sent.min_bytes).unwrap_or(0);
    limits.max_bytes = usize::try_from(sent.max_bytes).unwrap_or(0);
    limits
}
