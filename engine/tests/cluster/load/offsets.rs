//! A consumer group that commits rising offsets, and must never get an older one back.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc};

use millrace_engine::{
    group::call::{Call, Caller, CommitOffsets, Committed, FetchOffsets, GroupResponse},
    types::TopicPartition,
};

use super::PLAIN_TOPIC;
use crate::{checker::History, machine::Machine};

const GROUP_ID: &str = "readers";

/// How long the client waits for the response to a commit.
const TIMEOUT_MS: usize = 300;

#[derive(Default)]
struct State {
    /// The partition that it commits for. It moves on now and then, so that no later commit hides
    /// a loss, and after a timeout, because the late request may overwrite a newer offset.
    partition: i32,
    /// The offset of the last request, and when that was sent if it has no response yet.
    sent: (i64, Option<usize>),
    /// The last acknowledged offset of each partition.
    acknowledged: BTreeMap<i32, i64>,
    commits: i32,
    fetches: usize,
}

#[derive(Default)]
pub(crate) struct Group(Rc<RefCell<State>>);

impl Group {
    pub(crate) fn commits(&self) -> i32 {
        self.0.borrow().commits
    }

    pub(crate) fn fetches(&self) -> usize {
        self.0.borrow().fetches
    }

    pub(crate) fn commit(&self, machine: &Machine, coordinator: TopicPartition, now_ms: usize) {
        let (shared, mut state) = (self.0.clone(), self.0.borrow_mut());
        let (offset, waiting_since) = (state.sent.0 + 1, state.sent.1);
        let must_wait = waiting_since.is_some_and(|since_ms| now_ms < since_ms + TIMEOUT_MS);
        let Some(shard) = machine.shard().filter(|_| !must_wait) else { return };
        state.partition += i32::from(waiting_since.is_some() || offset % 8 == 0);
        state.sent = (offset, Some(now_ms));
        let (topic, partition, metadata) = (PLAIN_TOPIC.into(), state.partition, Arc::default());
        let commit = CommitOffsets {
            caller: Caller { group: GROUP_ID.to_owned(), generation: -1, ..Caller::default() },
            offsets: vec![Committed { topic, partition, offset, leader_epoch: -1, metadata }],
            ..CommitOffsets::default()
        };
        machine.spawn(async move {
            let outcome = shard.call_group(coordinator, Call::CommitOffsets(commit)).await;
            let mut state = shared.borrow_mut();
            if state.sent.0 == offset {
                state.sent.1 = None;
            }
            if outcome == Ok(GroupResponse::Committed(vec![Ok(())])) {
                state.acknowledged.insert(partition, offset);
                state.commits += 1;
            }
        });
    }

    /// The response must have each commit acknowledged before the request, or a later one.
    pub(crate) fn fetch(
        &self,
        machine: &Machine,
        coordinator: TopicPartition,
        history: &Rc<RefCell<History>>,
    ) {
        let Some(shard) = machine.shard() else { return };
        let (shared, history) = (self.0.clone(), history.clone());
        let acknowledged = shared.borrow().acknowledged.clone();
        let fetch = FetchOffsets { group: GROUP_ID.to_owned(), ..FetchOffsets::default() };
        machine.spawn(async move {
            let outcome = shard.call_group(coordinator, Call::FetchOffsets(fetch)).await;
            let Ok(GroupResponse::Offsets(offsets)) = outcome else { return };
            let found: BTreeMap<_, _> =
                offsets.iter().map(|it| (it.partition, it.offset)).collect();
            for (partition, offset) in acknowledged {
                let found = found.get(&partition);
                history.borrow_mut().require(found >= Some(&offset), || {
                    format!("offset {offset} was committed, but the coordinator has {found:?}")
                });
            }
            shared.borrow_mut().fetches += 1;
        });
    }
}
