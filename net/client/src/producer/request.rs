//! From batches to a Produce request, and from its answer to the fate of each: sans-I/O.

use std::{collections::VecDeque, fmt::Display, sync::Arc};

use millrace_base::io::buf::Chain;

use super::{
    accumulator::{Accumulator, Verdict},
    batch::{Appended, Batch, Callback},
};
use crate::{
    config::ProducerConfig,
    error::{ClientError, Kind, Result},
    leader_hints::{Hints, LeaderHint},
    link::correlation_id,
    wire::{
        Grouped, Item, Request as _, Topic,
        produce::{PartitionProduceData, PartitionProduceResponse, ProduceRequest},
    },
};

/// The newest version that names topics; 13 has ids, and differs in nothing else.
pub(crate) const PRODUCE_VERSION_CAP: i16 = 12;

/// A request that waits for its answer.
pub(crate) struct Request<O = Callback> {
    /// Its correlation id.
    pub(crate) id: i32,
    /// Its version.
    pub(crate) version: i16,
    /// What it carries.
    pub(crate) batches: Vec<Batch<O>>,
}

/// Topic and partition of each batch.
pub(crate) fn places<O>(queues: &Accumulator<O>, batches: &[Batch<O>]) -> Vec<(Arc<str>, i32)> {
    let places = batches.iter().map(|batch| queues.place(batch.slot));
    places.map(|(topic, partition)| (topic.clone(), partition)).collect()
}

/// Sealed batches in the order of a request: by topic.
pub(crate) struct Contents<'p> {
    topics: Vec<Topic<'p>>,
    partitions: Vec<PartitionProduceData>,
}

impl<'p> Contents<'p> {
    /// Seals `batches`, which go to their [`places`]; fails as [`Batch::seal`].
    pub(crate) fn of<O>(
        places: &'p [(Arc<str>, i32)],
        batches: &mut [Batch<O>],
        config: &ProducerConfig,
        scratch: &mut Vec<u8>,
    ) -> Result<Self> {
        let mut order: Vec<usize> = (0..batches.len()).collect();
        order.sort_by(|&left, &right| places[left].0.cmp(&places[right].0));
        let mut topics: Vec<Topic<'p>> = Vec::new();
        let mut partitions = Vec::with_capacity(batches.len());
        for at in order {
            let (topic, index) = (&*places[at].0, places[at].1);
            let records = batches[at].seal(config.compression_type, scratch)?;
            partitions.push(PartitionProduceData { index, records });
            match topics.last_mut() {
                Some(last) if last.name == topic => last.partitions += 1,
                _ => topics.push(Topic { name: topic.into(), partitions: 1, ..Topic::default() }),
            }
        }
        Ok(Self { topics, partitions })
    }

    /// The request that carries them.
    pub(crate) fn request(&self, config: &ProducerConfig) -> ProduceRequest<'_> {
        ProduceRequest {
            transactional_id: None,
            acks: config.acks.code(),
            timeout_ms: i32::try_from(config.client.request_timeout_ms).unwrap_or(i32::MAX),
            topics: Grouped::Values { topics: &self.topics, partitions: &self.partitions },
        }
    }
}

/// The batches of a request, and what the broker said of each partition.
pub(crate) struct ProduceOutcome<O> {
    /// How long the broker asks to be left alone (KIP-219).
    pub(crate) throttle_time_ms: i32,
    /// The new leaders that it names, by topic and partition.
    pub(super) hints: Vec<((Arc<str>, i32), LeaderHint)>,
    batches: Vec<Batch<O>>,
    verdicts: Vec<(Arc<str>, i32, Verdict)>,
}

impl<O> ProduceOutcome<O> {
    /// Takes the first of `in_flight` if `frame` is its answer from `node`; else fails with
    /// [`invalid_response`].
    pub(crate) fn take(
        node: i32,
        frame: &Chain,
        in_flight: &mut VecDeque<Request<O>>,
    ) -> Result<Self> {
        let first = in_flight.front().filter(|request| request.id == correlation_id(frame));
        let version = first.ok_or_else(|| invalid_response("unexpected correlation ID"))?.version;
        let (_, response) =
            ProduceRequest::read_response(frame, version).map_err(invalid_response)?;
        let batches = in_flight.pop_front().expect("it was just looked at").batches;
        let mut verdicts = Vec::with_capacity(batches.len());
        let mut topic = Arc::<str>::default();
        let (named, mut hints) = (Hints::new(node, &response.node_endpoints), Vec::new());
        for item in response.topics.iter() {
            match item {
                Item::Topic(next) => topic = next.name.into(),
                Item::Partition(it) => {
                    let hint = named.of(it.current_leader);
                    hints.extend(hint.map(|hint| ((topic.clone(), it.index), hint)));
                    verdicts.push((topic.clone(), it.index, verdict(&topic, &it)));
                }
            }
        }
        Ok(Self { throttle_time_ms: response.throttle_time_ms, hints, batches, verdicts })
    }

    /// Each batch with the answer for its partition.
    pub(crate) fn outcomes(self, queues: &Accumulator<O>) -> Vec<(Batch<O>, Verdict)> {
        let outcome = |batch: Batch<O>| {
            let (topic, partition) = queues.place(batch.slot);
            let left_out =
                || Verdict::Lost(invalid_response(format!("{topic}-{partition} is missing")));
            let found = self.verdicts.iter().find(|it| it.1 == partition && it.0 == *topic);
            (batch, found.map_or_else(left_out, |it| it.2.clone()))
        };
        self.batches.into_iter().map(outcome).collect()
    }
}

fn verdict(topic: &str, answer: &PartitionProduceResponse<'_>) -> Verdict {
    if answer.error_code.is_none() {
        let (base_offset, log_append_time_ms) = (answer.base_offset, answer.log_append_time_ms);
        return Verdict::Appended(Appended { base_offset, log_append_time_ms });
    }
    // Where records are named (KIP-467), the batch's own message only counts them.
    let of_record = answer.record_errors.iter().find_map(|record| record.message);
    let message = of_record.as_deref().or(answer.error_message.as_deref());
    let error = ClientError::refused(answer.error_code, message);
    Verdict::Refused(error.during(&format!("{topic}-{}", answer.index)))
}

/// Retried on another connection: the batches' fate is open, and the next answer may be sound.
pub(crate) fn invalid_response(what: impl Display) -> ClientError {
    ClientError::new(Kind::Unreachable, format!("invalid response from the broker: {what}"))
}
