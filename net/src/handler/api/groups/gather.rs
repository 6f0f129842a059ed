//! Collects the responses of many groups within a memory budget. A short request can have a very
//! large response.
//!
//! Each result is counted when it arrives. A small response never waits. Only one large response is
//! built at a time, and it is cut off at its size limit.

use millrace_engine::{
    group::call::{
        Committed, Described, DescribedMember, GroupResponse, Listing, Refusal,
        consumer::{DescribedConsumer, DescribedConsumers},
    },
    shard::semaphore::{Permit, Semaphore},
};

use crate::{
    handler::shared::fan_out,
    limits::{DESCRIBED_AT_ONCE_BYTES, DESCRIBED_BYTES_MAX},
    wire::typed::{
        consumer_group_describe, describe_groups::DescribedGroupMember, list_groups::ListedGroup,
        offset_fetch,
    },
};

/// Of a topic's name, in bytes: most are shorter.
pub(super) const TOPIC_NAME_BYTES: usize = 64;

/// A coordinator's response that counts towards the budget.
pub(super) trait Weighed {
    /// Its approximate memory: as the coordinator returns it or as it is sent, whichever is more.
    fn bytes(&self) -> usize;
}

type Outcome<T = GroupResponse> = Result<T, Refusal>;

/// What coordinators answer about each of `named`, in that order; `None` where there was no room
/// any more. A large response comes with one of `permits`, which the caller keeps while it builds
/// that response.
pub(super) async fn gather<'a, N, T: Weighed, F>(
    permits: &Semaphore,
    named: &'a [N],
    ask: impl Fn(&'a N) -> F,
) -> (Vec<Option<Outcome<T>>>, Option<Permit>)
where
    F: Future<Output = Outcome<T>>,
{
    // Who waits for a turn holds nothing meanwhile, and asks anew.
    if let Ok(all) = gather_within(DESCRIBED_AT_ONCE_BYTES, named, &ask).await {
        return (all, None);
    }
    let permit = permits.acquire(1).await;
    let outcomes = gather_within(DESCRIBED_BYTES_MAX, named, &ask).await;
    (outcomes.unwrap_or_else(|some| some), Some(permit))
}

/// All answers, or as an error those that came until they took more than `room_bytes`.
async fn gather_within<'a, N, T: Weighed, F>(
    mut room_bytes: usize,
    named: &'a [N],
    ask: &impl Fn(&'a N) -> F,
) -> Result<Vec<Option<Outcome<T>>>, Vec<Option<Outcome<T>>>>
where
    F: Future<Output = Outcome<T>>,
{
    let mut outcomes: Vec<Option<Outcome<T>>> = named.iter().map(|_| None).collect();
    let take = |place: usize, outcome: Outcome<T>| {
        let Some(left) = room_bytes.checked_sub(held_bytes(&outcome)) else { return false };
        room_bytes = left;
        outcomes[place] = Some(outcome);
        true
    };
    if fan_out::while_taken(named, ask, take).await { Ok(outcomes) } else { Err(outcomes) }
}

fn held_bytes<T: Weighed>(outcome: &Outcome<T>) -> usize {
    size_of::<Option<Outcome<T>>>() + outcome.as_ref().map_or(0, T::bytes)
}

impl Weighed for GroupResponse {
    fn bytes(&self) -> usize {
        match self {
            Self::Offsets(offsets) => offsets.iter().map(offset_bytes).sum(),
            Self::StableOffsets(offsets) => offsets.iter().map(|it| offset_bytes(&it.0)).sum(),
            Self::Described(group) => described_bytes(group),
            Self::ConsumersDescribed(group) => consumers_bytes(group),
            _ => 0,
        }
    }
}

impl Weighed for Vec<Listing> {
    fn bytes(&self) -> usize {
        self.iter().map(listed_bytes).sum()
    }
}

fn offset_bytes(offset: &Committed) -> usize {
    size_of::<offset_fetch::OffsetFetchResponsePartitions>() + offset.metadata.len()
}

fn described_bytes(group: &Described) -> usize {
    let member_bytes = |member: &DescribedMember| {
        let texts = [&member.member_id, &member.client_id, &member.client_host];
        let texts_bytes = texts.into_iter().map(String::len).sum::<usize>();
        let opaque_bytes = member.metadata.len() + member.assignment.len();
        size_of::<DescribedGroupMember>() + texts_bytes + opaque_bytes
    };
    group.members.iter().map(member_bytes).sum()
}

fn consumers_bytes(group: &DescribedConsumers) -> usize {
    let member_bytes = |member: &DescribedConsumer| {
        let profile = &member.profile;
        let texts = [&member.member_id, &profile.client_id, &profile.client_host];
        let texts = texts.into_iter().chain(&profile.topics).chain([&profile.expression]);
        let texts_bytes = texts.map(|text| size_of::<String>() + text.len()).sum::<usize>();
        let parts = member.assigned.values().chain(member.target.values());
        // Each with the name of its topic.
        let part_bytes = size_of::<consumer_group_describe::TopicPartitions>() + TOPIC_NAME_BYTES;
        let parts_bytes = parts.map(|partitions| part_bytes + 4 * partitions.len()).sum::<usize>();
        size_of::<consumer_group_describe::Member>() + texts_bytes + parts_bytes
    };
    group.members.iter().map(member_bytes).sum()
}

fn listed_bytes(group: &Listing) -> usize {
    size_of::<ListedGroup>() + group.group.len() + group.protocol_type.len()
}

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        pin::pin,
        sync::Arc,
        task::{Context, Poll, Waker},
    };

    use super::*;

    /// One offset with a text of so many bytes.
    fn offset(text_bytes: usize) -> Outcome {
        let metadata = "x".repeat(text_bytes).into();
        let topic = Arc::default();
        let one = Committed { topic, partition: 0, offset: 1, leader_epoch: -1, metadata };
        Ok(GroupResponse::Offsets(vec![one]))
    }

    /// Polls `future` so often that whoever waits for nobody is done.
    fn run<T>(mut future: std::pin::Pin<&mut impl Future<Output = T>>) -> Option<T> {
        let mut context = Context::from_waker(Waker::noop());
        (0..5_000).find_map(|_| match future.as_mut().poll(&mut context) {
            Poll::Ready(done) => Some(done),
            Poll::Pending => None,
        })
    }

    /// All answers were held before the first was counted.
    #[test]
    fn no_more_is_asked_than_an_answer_has_room_for() {
        let (permits, asked) = (Semaphore::new(1), Cell::new(0));
        let names = vec![DESCRIBED_BYTES_MAX / 20; 1_000];
        let ask = |bytes: &usize| {
            asked.set(asked.get() + 1);
            std::future::ready(offset(*bytes))
        };
        let outcomes = run(pin!(gather(&permits, &names, ask))).expect("nobody else waits").0;
        assert_eq!(outcomes.len(), names.len());
        assert_eq!(outcomes.iter().flatten().count(), 19, "each is a little more than its text");
        assert!(asked.get() < 100, "{}", asked.get());
    }

    /// Many connections held as many long answers.
    #[test]
    fn long_answers_are_made_one_at_a_time_and_short_ones_at_once() {
        let permits = Semaphore::new(1);
        let other = permits.try_acquire(1).expect("free");
        let ask = |bytes: &usize| std::future::ready(offset(*bytes));
        let short = run(pin!(gather(&permits, &[10; 100], ask))).expect("it waits for nobody").0;
        assert!(short.iter().all(|one| one == &Some(offset(10))));
        let mut long = pin!(gather(&permits, &[DESCRIBED_AT_ONCE_BYTES; 3], ask));
        assert!(run(long.as_mut()).is_none(), "it is not its turn");
        drop(other);
        assert_eq!(run(long).expect("its turn").0.iter().flatten().count(), 3);
    }
}
