//! The private version of Produce, with which a mirror appends batches that keep their offsets.
//!
//! It needs ClusterAction. Like replication, it is not charged to client quotas. As with Produce,
//! the frame is released after the append, and later requests start before the commit.

use std::{any::Any, pin::Pin, rc::Rc};

use millrace_engine::{
    acl::Resource,
    batch::{Accepted, MirroredBatches, Rejection, check_mirrored, quick_cap_bytes},
    io::{Clock, buf::Chain},
    limits::{BATCH_SHARE, DECOMPRESSED_BATCH_CAP_BYTES, QUICK_RECORDS_BYTES},
    shard::{MirrorAppend, MirrorRefusal, failure::Failure},
    types::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition},
};

use super::{backpressure, frame_memory::moved_out, time_slice::TimeSlice};
use crate::{
    handler::shared::{
        Broker, Guard, Operation::ClusterAction, Peer, errors::code_of_failure, fan_out, filled,
        produce_timeout::ProduceTimeout,
    },
    limits::MIRROR_BATCHES_AT_A_TIME,
    wire::{
        ApiKey, Cursor, Decode, DecodeError, ErrorCode, InvalidRequest, RequestHeader,
        mirror::{AppendPartition, AppendRequest, AppendResponse, AppendResult, VERSION},
    },
};

/// The approximate memory of an entry, and of a batch, until its commit.
const ENTRY_BYTES: usize = 512;
const BATCH_BYTES: usize = 128;

/// A request whose batches have their places. The response is due when they are committed.
pub(crate) struct Started {
    correlation_id: i32,
    deadline_ns: u64,
    entries: Vec<Result<Entry, AppendResult>>,
    held_bytes: usize,
    guard: Option<Rc<dyn Any>>,
}

/// The batches of one partition on their way to the commit.
struct Entry {
    topic: TopicId,
    records: u64,
    bytes: u64,
    commits: Vec<Commit>,
}

/// The end of some batches, once they are committed.
type Commit = Pin<Box<dyn Future<Output = Result<Offset, MirrorRefusal>>>>;

/// Whether the batches of an entry may be appended.
type Verdict = Result<(), AppendResult>;

/// As [`super::start`].
pub(crate) async fn start(
    broker: &Broker,
    peer: &Peer,
    frame: Chain,
    keeps: impl Fn(usize) -> bool,
) -> Option<Started> {
    let report = |error| broker.report_invalid(peer, &InvalidRequest::of_frame(&frame, error));
    let (correlation_id, mut request) = request_of(&frame).map_err(report).ok()?;
    let (env, count) = (broker.shard.env(), request.partitions.len());
    let allowed = Guard::new(&broker.image(), peer, ApiKey::Produce)
        .require(ClusterAction, Resource::CLUSTER);
    let mut verdicts = match allowed {
        Ok(()) => check_quick_entries(broker, &request.partitions).await,
        Err(code) => vec![Err(failed(code, None)); count],
    };
    let (frame_bytes, mut unmoved) = (frame.len(), Some(frame));
    if let Some(frame) = unmoved.take_if(|_| verdicts.len() < count) {
        // While the request waits, it holds no receive buffers.
        request = request_of(&moved_out(env, frame).await).ok()?.1;
        let rest = request.partitions[verdicts.len()..].to_vec();
        let checks = Checks::of(broker, DECOMPRESSED_BATCH_CAP_BYTES);
        let check = move || rest.iter().map(|entry| checks.entry(entry)).collect::<Vec<_>>();
        verdicts.extend(backpressure::validate(broker, frame_bytes, check).await);
    }
    let held_bytes = count * ENTRY_BYTES;
    let mut started =
        Started { correlation_id, deadline_ns: 0, entries: Vec::new(), held_bytes, guard: None };
    let mut time_slice = TimeSlice::new(env);
    for (index, verdict) in verdicts.into_iter().enumerate() {
        let mut found = verdict.and_then(|()| find_partition(broker, &request.partitions[index]));
        let bytes = request.partitions[index].records.len();
        if let Ok(id) = found
            && !backpressure::is_taken_now(broker, id, bytes).await
        {
            if let Some(frame) = unmoved.take() {
                request = request_of(&moved_out(env, frame).await).ok()?.1;
            }
            let is_wanted = || keeps(started.held_bytes);
            if !backpressure::wait_for_disk(broker, id, bytes, &is_wanted).await {
                found = Err(failed(ErrorCode::KafkaStorageError, None));
            }
        }
        let wanted = &request.partitions[index];
        let entry = match found {
            Ok(id) => Ok(started.append(broker, id, wanted, &mut time_slice, &keeps).await?),
            Err(result) => Err(result),
        };
        started.entries.push(entry);
    }
    let timeout_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
    started.deadline_ns = env.monotonic_ns() + timeout_ms * 1_000_000;
    Some(started)
}

fn request_of(frame: &Chain) -> Result<(i32, AppendRequest), DecodeError> {
    let mut body = Cursor::new(frame);
    let header = RequestHeader::read(&mut body)?;
    Ok((header.correlation_id, AppendRequest::read(body, header.version)?))
}

fn failed(error_code: ErrorCode, error_message: Option<String>) -> AppendResult {
    AppendResult { error_code, error_message, log_end: -1 }
}

fn find_partition(
    broker: &Broker,
    entry: &AppendPartition,
) -> Result<TopicPartition, AppendResult> {
    let id = TopicPartition { topic: entry.topic_id, partition: PartitionIndex(entry.partition) };
    let image = broker.image();
    let state = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
    state.map(|_| id).ok_or(failed(ErrorCode::UnknownTopicOrPartition, None))
}

/// The verdicts of the entries before the first one that has a large or an invalid batch.
async fn check_quick_entries(broker: &Broker, entries: &[AppendPartition]) -> Vec<Verdict> {
    let is_quick_and_valid = |batch: Accepted| {
        let cap_bytes = quick_cap_bytes(&batch.header, &batch.payload, QUICK_RECORDS_BYTES);
        Checks::of(broker, cap_bytes.unwrap_or(0)).batch(&batch).is_ok()
    };
    let mut time_slice = TimeSlice::new(broker.shard.env());
    for (index, entry) in entries.iter().enumerate() {
        for batch in MirroredBatches::new(&entry.records) {
            if !batch.is_ok_and(is_quick_and_valid) {
                return vec![Ok(()); index];
            }
            if time_slice.is_over() {
                time_slice.end().await;
            }
        }
    }
    vec![Ok(()); entries.len()]
}

struct Checks {
    /// A larger batch would wait for buffers for ever.
    batch_bytes_max: usize,
    /// `None` if records are not validated.
    decompressed_bytes_max: Option<usize>,
}

impl Checks {
    fn of(broker: &Broker, decompressed_bytes_max: usize) -> Self {
        Self {
            batch_bytes_max: broker.shard.pool().full_budget_bytes() / BATCH_SHARE,
            decompressed_bytes_max: broker.config.check_records.then_some(decompressed_bytes_max),
        }
    }

    fn batch(&self, batch: &Accepted) -> Result<(), Rejection> {
        if batch.size_bytes() > self.batch_bytes_max {
            return Err(Rejection::TooLarge);
        }
        check_mirrored(batch, self.decompressed_bytes_max)
    }

    fn entry(&self, entry: &AppendPartition) -> Verdict {
        MirroredBatches::new(&entry.records).try_for_each(|batch| {
            let batch = batch.map_err(|rejection| rejected(&rejection, ""))?;
            let place = || format!("At offset {}: ", batch.header.base_offset);
            self.batch(&batch).map_err(|rejection| rejected(&rejection, &place()))
        })
    }
}

fn rejected(rejection: &Rejection, place: &str) -> AppendResult {
    let too_large = "The batch is larger than half of a shard's buffers, or 64 MiB decompressed.";
    let (code, message) = match rejection {
        Rejection::Corrupt => (ErrorCode::CorruptMessage, rejection.message()),
        Rejection::TooLarge => (ErrorCode::InvalidRecord, too_large.into()),
        _ => (ErrorCode::InvalidRecord, rejection.message()),
    };
    failed(code, Some(format!("{place}{message}")))
}

fn refused(refusal: MirrorRefusal) -> AppendResult {
    let (error_code, message) = match refusal.failure {
        Failure::FencedLeaderEpoch => {
            (ErrorCode::PolicyViolation, Some("The topic is not being copied from this source."))
        }
        Failure::TransactionLimit => {
            (ErrorCode::InvalidRecord, Some("The log has too many open or aborted transactions."))
        }
        failure => (code_of_failure(failure), None),
    };
    let log_end = refusal.log_end.map_or(-1, |end| end.0);
    AppendResult { error_code, error_message: message.map(str::to_owned), log_end }
}

impl Started {
    /// Hands checked batches to their shard, some at a time. `None` if `keeps` says so.
    async fn append(
        &mut self,
        broker: &Broker,
        id: TopicPartition,
        wanted: &AppendPartition,
        time_slice: &mut TimeSlice<'_>,
        keeps: &impl Fn(usize) -> bool,
    ) -> Option<Entry> {
        let known = |offset: i64| (offset >= 0).then_some(Offset(offset));
        let bytes = wanted.records.len() as u64;
        let mut entry = Entry { topic: id.topic, records: 0, bytes, commits: Vec::new() };
        let mut batches = MirroredBatches::new(&wanted.records).flatten().peekable();
        while entry.commits.is_empty() || batches.peek().is_some() {
            let some: Vec<_> = batches.by_ref().take(MIRROR_BATCHES_AT_A_TIME).collect();
            let counts = some.iter().map(|it| u64::from(it.header.record_count.unsigned_abs()));
            entry.records += counts.sum::<u64>();
            self.held_bytes += some.len() * BATCH_BYTES;
            let request = filled!(MirrorAppend {
                partition: id,
                first_epoch: LeaderEpoch(wanted.first_epoch),
                batches: some,
                source_start: known(wanted.source_start),
                source_end: known(wanted.source_end),
                is_stopped: wanted.is_stopped,
            });
            entry.commits.push(Box::pin(broker.shard.append_mirrored(request).await));
            if time_slice.is_over() {
                keeps(self.held_bytes).then_some(())?;
                time_slice.end().await;
            }
        }
        Some(entry)
    }

    /// The approximate memory that it takes until it is answered.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Keeps `guard` until the response is due.
    pub(crate) fn hold(&mut self, guard: Rc<dyn Any>) {
        self.guard.replace(guard);
    }

    /// Waits for the commits until the request's timeout, and encodes the response.
    pub(crate) async fn finish(self, broker: &Broker, timeout: &ProduceTimeout) -> Option<Chain> {
        let mut partitions = vec![failed(ErrorCode::RequestTimedOut, None); self.entries.len()];
        let waits = self.entries.into_iter().zip(&mut partitions).map(async |(entry, result)| {
            *result = match entry {
                Ok(entry) => entry.committed(broker).await,
                Err(result) => result,
            };
        });
        timeout.wait(fan_out::all(waits), self.deadline_ns).await;
        partitions.iter().for_each(|it| broker.recorder.error(ApiKey::Produce, it.error_code));
        let response = AppendResponse { partitions };
        broker.encoder.borrow_mut().response(VERSION, self.correlation_id, &response).ok()
    }
}

impl Entry {
    async fn committed(self, broker: &Broker) -> AppendResult {
        let mut result = AppendResult::default();
        for commit in self.commits {
            match commit.await {
                Ok(end) => result.log_end = end.0,
                Err(refusal) => return refused(refusal),
            }
        }
        if self.bytes > 0 {
            broker.recorder.produced(self.topic, Some((self.records, self.bytes)));
        }
        result
    }
}
