//! The entry of each partition in a Fetch response.

use millrace_engine::{
    io::runtime::RealEnv,
    shard::{
        FetchWatch,
        failure::Failure,
        reads::{FetchPartition, Fetched, FetchedAll},
    },
    types::NodeId,
};
use smallvec::SmallVec;

use super::plan::{Plan, READ_COMMITTED};
use crate::{
    handler::shared::{call::Call, errors::code_of_failure, leader_hints::leader_of},
    session::Answers,
    wire::{
        ErrorCode, List,
        fetch::{AbortedTransaction, EpochEndOffset, FetchRequest, PartitionData},
    },
};

/// From this version on an answer says who leads a partition that is not led here (KIP-951).
const LEADER_HINTS_SINCE: i16 = 16;

/// The aborted transactions of all partitions, one after the other.
pub(super) fn aborted_in(fetched: &[Fetched]) -> Vec<AbortedTransaction> {
    let all = fetched.iter().flat_map(|it| it.aborted.as_deref().unwrap_or_default());
    all.map(|(producer, first)| AbortedTransaction {
        producer_id: producer.0,
        first_offset: first.0,
    })
    .collect()
}

/// The tag and the entry of each refused or pending partition, in the order of their turn. This
/// also counts the traffic by topic.
pub(super) fn answers<'a>(
    call: &Call<'_>,
    request: &FetchRequest<'_>,
    plan: &Plan<'_>,
    watch: &FetchWatch<RealEnv>,
    fetched: Option<FetchedAll>,
    mut aborted: &'a [AbortedTransaction],
) -> (SmallVec<[u32; 4]>, Answers<'a>) {
    let (count, recorder) = (plan.refused().len() + watch.pending().len(), &call.broker.recorder);
    let (mut tags, mut answers) = (SmallVec::with_capacity(count), Answers::with_capacity(count));
    let (mut refused, mut read) =
        (plan.refused().iter().peekable(), fetched.map(|it| it.into_iter()));
    let read_committed = request.isolation_level == READ_COMMITTED;
    for pending in watch.pending().map(Some).chain([None]) {
        let turn = pending.as_ref().map_or(u64::MAX, |it| it.turn);
        while let Some(it) = refused.next_if(|it| it.turn < turn) {
            tags.push(it.tag);
            answers.push(PartitionData::refused(it.index, it.error));
        }
        let Some(pending) = pending else { break };
        let fetched = read.as_mut().and_then(|read| pending.remembered.or_else(|| read.next()));
        let count = fetched.as_ref().and_then(|it| it.aborted.as_deref()).map_or(0, <[_]>::len);
        let own = aborted.split_off(..count).filter(|_| read_committed);
        let data = answer(call, pending.wanted, fetched, own);
        let bytes = data.error_code.is_none().then(|| data.records.len());
        if bytes != Some(0) {
            recorder.fetch_result(pending.wanted.partition.topic, bytes);
        }
        tags.push(pending.tag);
        answers.push(data);
    }
    if recorder.is_on() {
        watch.topics().for_each(|(topic, partitions)| recorder.fetch_of(topic, partitions));
    }
    (tags, answers)
}

fn answer<'a>(
    call: &Call<'_>,
    wanted: &FetchPartition,
    fetched: Option<Fetched>,
    aborted: Option<&'a [AbortedTransaction]>,
) -> PartitionData<'a> {
    let fetched = fetched.unwrap_or_else(|| Fetched::of_failure(Failure::NotOwner));
    let error = match fetched.failure {
        Some(Failure::Corrupt) => ErrorCode::CorruptMessage,
        Some(failure) => code_of_failure(failure),
        None => ErrorCode::None,
    };
    let is_elsewhere =
        matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
    let has_hint = is_elsewhere && call.header.version >= LEADER_HINTS_SINCE;
    let preferred = || {
        let (image, host) = (call.broker.image(), NodeId(wanted.read.preferred_replica));
        call.broker.replica_id(&image, host, wanted.partition)
    };
    PartitionData {
        index: wanted.partition.partition.0,
        error_code: error,
        high_watermark: fetched.high_watermark,
        last_stable_offset: fetched.last_stable_offset,
        log_start_offset: fetched.log_start,
        diverging_epoch: fetched
            .diverging
            .map(|it| EpochEndOffset { epoch: it.0, end_offset: it.1 }),
        current_leader: has_hint.then(|| leader_of(call.broker, call.peer, wanted.partition)),
        snapshot_id: None,
        aborted_transactions: aborted.filter(|_| fetched.failure.is_none()).map(List::Values),
        preferred_read_replica: if fetched.is_redirected { preferred() } else { -1 },
        records: fetched.records,
    }
}
