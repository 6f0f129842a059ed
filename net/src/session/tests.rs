//! What a session remembers, who goes on with it, and who gives way.

use millrace_engine::{
    fuzz::{Random, runs},
    io::buf::{Chain, Slice},
    types::TopicId,
};

use super::*;
use crate::wire::{
    Grouped, Topic,
    fetch::{FetchPartition, FetchSession},
};

const CONSUMER: Reader = Reader { names_ids: false, is_follower: false };
const FOLLOWER: Reader = Reader { names_ids: false, is_follower: true };
const SETTLED_MS: u64 = limits::SESSION_SETTLED_MS;

fn sessions(slots: usize) -> Sessions {
    Sessions::new(ShardId(0), 1, slots)
}

/// The partitions of a request, each with a topic of its own.
#[derive(Clone, Default)]
struct Named {
    topics: Vec<Topic<'static>>,
    partitions: Vec<FetchPartition>,
}

impl Named {
    fn add(&mut self, topic: String, asked: FetchPartition) {
        self.topics.push(Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: 1 });
        self.partitions.push(asked);
    }

    /// So many partitions of one topic.
    fn many(count: i32) -> Self {
        let partitions: Vec<_> = (0..count).map(|index| FetchPartition::new(index, 0, 1)).collect();
        let topics =
            vec![Topic { name: "t".into(), partitions: partitions.len(), ..Topic::default() }];
        Self { topics, partitions }
    }

    fn request(&self, id: i32, epoch: i32) -> FetchRequest<'_> {
        let topics = Grouped::Values { topics: &self.topics, partitions: &self.partitions };
        FetchRequest { session: FetchSession { id, epoch }, topics, ..FetchRequest::default() }
    }

    /// What is told of them where nothing has happened yet.
    fn quiet(&self) -> Answers<'static> {
        self.partitions.iter().map(|asked| data(asked.index, 0, 0)).collect()
    }

    fn begin(&self, sessions: &mut Sessions, reader: Reader, now_ms: u64) -> i32 {
        sessions.begin(reader, &self.request(0, 0), &self.quiet(), now_ms)
    }
}

fn data(index: i32, high_watermark: i64, bytes: usize) -> PartitionData<'static> {
    let records = Chain::from(Slice::copy_of(&vec![1; bytes]));
    let told = PartitionData::refused(index, ErrorCode::None);
    PartitionData { high_watermark, log_start_offset: 0, records, ..told }
}

/// Takes the next turn of a session without a change.
fn turn(
    sessions: &mut Sessions,
    id: i32,
    epoch: i32,
    now_ms: u64,
) -> Result<ActiveFetch, ErrorCode> {
    match sessions.resume(CONSUMER, &Named::default().request(id, epoch), now_ms)? {
        Resumed::Turn(turn) => Ok(turn),
        Resumed::Ended => panic!("it has partitions"),
    }
}

fn refusal(outcome: Result<ActiveFetch, ErrorCode>) -> Option<ErrorCode> {
    outcome.err()
}

#[test]
fn a_session_takes_its_requests_in_order_and_once() {
    let mut sessions = sessions(9);
    let id = Named::many(2).begin(&mut sessions, CONSUMER, 0);
    assert!(id > 0);
    for epoch in [1, 2, 3] {
        assert_eq!(turn(&mut sessions, id, epoch, 0).expect("its turn").session_id(), id);
    }
    for epoch in [1, 3, 5, -2] {
        let found = refusal(turn(&mut sessions, id, epoch, 0));
        assert_eq!(found, Some(ErrorCode::InvalidFetchSessionEpoch), "request {epoch}");
    }
    let other = refusal(turn(&mut sessions, id ^ 1, 4, 0));
    assert_eq!(other, Some(ErrorCode::FetchSessionIdNotFound));
    let by_id = Reader { names_ids: true, ..CONSUMER };
    let other = sessions.resume(by_id, &Named::default().request(id, 4), 0).err();
    assert_eq!(other, Some(ErrorCode::FetchSessionTopicIdError));
    // None of them took the turn.
    sessions.by_id[&id].epoch.set(i32::MAX);
    assert!(turn(&mut sessions, id, i32::MAX, 0).is_ok());
    assert!(turn(&mut sessions, id, 1, 0).is_ok(), "0 would ask for a new session");
    sessions.end(id);
    let gone = refusal(turn(&mut sessions, id, 2, 0));
    assert_eq!(gone, Some(ErrorCode::FetchSessionIdNotFound));
}

#[test]
fn shards_give_ids_of_their_own() {
    for shards in [1, 2, 7, u16::MAX] {
        let of = |shard| Sessions::new(ShardId(shard), shards, 1).ids;
        assert!(of(0).start == 1 && of(shards - 1).end > 0);
        for shard in 1..shards.min(9) {
            assert_eq!(of(shard - 1).end, of(shard).start);
        }
    }
}

#[test]
fn the_next_request_ends_the_wait_of_the_last() {
    let mut sessions = sessions(9);
    let id = Named::many(1).begin(&mut sessions, CONSUMER, 0);
    let first = turn(&mut sessions, id, 1, 0).expect("its turn");
    let mut context = Context::from_waker(Waker::noop());
    assert!(first.poll_over(&mut context).is_pending());
    let second = turn(&mut sessions, id, 2, 0).expect("its turn");
    assert!(second.poll_over(&mut context).is_pending());
    assert!(first.poll_over(&mut context).is_ready());
    assert!(first.partitions().is_none() && second.partitions().is_some());
    // Its answer is still due when the session has to go.
    sessions.end(id);
    assert!(second.partitions().is_some() && second.poll_over(&mut context).is_pending());
}

/// Tells of one partition after the other, and returns which of them are news.
fn news(
    sessions: &mut Sessions,
    id: i32,
    epoch: i32,
    answers: &[PartitionData<'static>],
) -> Vec<i32> {
    let turn = turn(sessions, id, epoch, 0).expect("its turn");
    let mut partitions = turn.partitions().expect("nobody came");
    let mut answers: Answers<'_> = answers.iter().cloned().collect();
    let numbers = partitions.in_turn();
    partitions.choose_news(&numbers, &mut answers);
    let counted: usize = partitions.topics_of_news().iter().map(|topic| topic.partitions).sum();
    assert_eq!(counted, answers.len());
    answers.iter().map(|data| data.index).collect()
}

#[test]
fn only_what_changed_is_told() {
    let mut sessions = sessions(9);
    let id = Named::many(2).begin(&mut sessions, CONSUMER, 0);
    let quiet = data(0, 0, 0);
    let failed = PartitionData::refused(1, ErrorCode::KafkaStorageError);
    let cut = PartitionData { log_start_offset: 3, ..data(1, 5, 0) };
    let cases = [
        (data(1, 0, 0), false),
        (data(1, 5, 0), true),
        (data(1, 5, 0), false),
        (failed.clone(), true),
        (failed, true),
        (data(1, 5, 0), true),
        (data(1, 5, 0), false),
        (cut.clone(), true),
        (cut, false),
    ];
    for (epoch, (second, is_news)) in (1..).zip(cases) {
        let found = news(&mut sessions, id, epoch, &[quiet.clone(), second]);
        assert_eq!(found, if is_news { vec![1] } else { vec![] }, "request {epoch}");
    }
}

#[test]
fn who_was_served_comes_last() {
    let mut sessions = sessions(9);
    let id = Named::many(4).begin(&mut sessions, CONSUMER, 0);
    let mut order = vec![0, 1, 2, 3];
    // The first in the order fills the answer.
    for epoch in 1..9 {
        let answers: Vec<_> =
            (0..4).map(|at| data(order[at], 0, usize::from(at == 0) * 100)).collect();
        assert_eq!(news(&mut sessions, id, epoch, &answers), [order[0]]);
        order.rotate_left(1);
        let partitions = sessions.by_id[&id].partitions.borrow();
        let found: Vec<_> = partitions.iter().map(|(_, asked)| asked.index).collect();
        assert_eq!(found, order);
    }
}

#[test]
fn slots_go_by_kafkas_rules() {
    let (small, large) = (Named::many(2), Named::many(3));
    assert_eq!(small.begin(&mut sessions(0), CONSUMER, 0), 0, "there is none");
    let mut sessions = sessions(2);
    let first = small.begin(&mut sessions, CONSUMER, 0);
    let second = small.begin(&mut sessions, CONSUMER, 1);
    assert!(first > 0 && second > 0);
    // Nobody has been there for long.
    assert_eq!(large.begin(&mut sessions, CONSUMER, SETTLED_MS), 0);
    for (id, now_ms) in [(first, SETTLED_MS), (second, SETTLED_MS + 2)] {
        assert!(turn(&mut sessions, id, 1, now_ms).is_ok());
    }
    // Only the second was used after that time, and does not give way to its like.
    let now_ms = SETTLED_MS + 3;
    assert_eq!(small.begin(&mut sessions, CONSUMER, now_ms), 0);
    let third = large.begin(&mut sessions, CONSUMER, now_ms);
    assert!(third > 0 && !sessions.by_id.contains_key(&second));
    // A replica waits for no consumer.
    let replica = Named::many(1).begin(&mut sessions, FOLLOWER, now_ms);
    assert!(replica > 0 && !sessions.by_id.contains_key(&first));
    let replica = Named::many(1).begin(&mut sessions, FOLLOWER, now_ms);
    assert!(replica > 0 && !sessions.by_id.contains_key(&third));
    assert_eq!(large.begin(&mut sessions, FOLLOWER, now_ms), 0);
    // Who is not there any more gives way to anybody.
    assert!(small.begin(&mut sessions, CONSUMER, now_ms + SETTLED_MS + 1) > 0);
}

#[test]
fn sessions_keep_to_their_memory() {
    let mut sessions = sessions(1_000_000);
    let fitting = i32::try_from(limits::SESSION_BYTES_MAX / limits::SESSION_PARTITION_BYTES);
    let fitting = fitting.expect("not that many") - 1;
    assert_eq!(Named::many(fitting + 1).begin(&mut sessions, CONSUMER, 0), 0);
    let large = Named::many(fitting);
    let count = limits::SESSIONS_BYTES_PER_SHARD / limits::SESSION_BYTES_MAX;
    let mut ids: Vec<_> = (0..=count).map(|_| large.begin(&mut sessions, CONSUMER, 0)).collect();
    assert_eq!(ids.pop(), Some(0), "together they are too many");
    // One that grows beyond what is left ends, and so does one that grows beyond what it may take.
    let small = Named::many(1).begin(&mut sessions, CONSUMER, 0);
    assert!(small > 0);
    for (id, count) in [(small, 9), (ids[0], fitting + 1)] {
        let grown = sessions.resume(CONSUMER, &Named::many(count).request(id, 1), 0).err();
        assert_eq!(grown, Some(ErrorCode::FetchSessionIdNotFound));
    }
    // A fetch that is under way keeps what it reads.
    let held_bytes = sessions.held_bytes.get();
    let turn = turn(&mut sessions, ids[1], 1, 0).expect("its turn");
    ids.iter().for_each(|id| sessions.end(*id));
    assert!((1..held_bytes).contains(&sessions.held_bytes.get()));
    drop(turn);
    assert_eq!(sessions.held_bytes.get(), 0);
}

/// A partition as a plain list would keep it: topic, request, and what was told of it.
type Model = Vec<(String, FetchPartition, (i64, i64))>;

fn some_partition(random: &mut Random) -> (String, i32) {
    (format!("topic-{}", random.below(3)), i32::try_from(random.below(4)).expect("few"))
}

fn change(random: &mut Random, model: &mut Model) -> (Named, Vec<Topic<'static>>, Vec<i32>) {
    let (mut named, mut topics, mut forgotten) = (Named::default(), Vec::new(), Vec::new());
    for _ in 0..random.below(5) {
        let (topic, index) = some_partition(random);
        let asked = FetchPartition::new(index, i64::from(random.chance(50)), 7);
        match model.iter_mut().find(|it| it.0 == topic && it.1.index == index) {
            Some(known) => known.1 = asked,
            None => model.push((topic.clone(), asked, (-1, -1))),
        }
        named.add(topic, asked);
    }
    for _ in 0..random.below(4) {
        let (topic, index) = some_partition(random);
        model.retain(|it| it.0 != topic || it.1.index != index);
        topics.push(Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: 1 });
        forgotten.push(index);
    }
    (named, topics, forgotten)
}

fn tell(random: &mut Random, model: &mut Model, partitions: &mut Partitions) {
    let data = |(_, asked, _): &(_, FetchPartition, _)| {
        data(asked.index, i64::from(random.chance(50)), random.below(2))
    };
    let all: Answers<'_> = model.iter().map(data).collect();
    let is_news = |(known, data): (&(_, _, (i64, i64)), &PartitionData<'_>)| {
        !data.records.is_empty() || known.2 != (data.high_watermark, data.log_start_offset)
    };
    let expected: Vec<_> = model.iter().zip(&all).map(is_news).collect();
    let expected = model.iter().zip(expected).filter(|(_, is_news)| *is_news);
    let expected: Vec<_> =
        expected.map(|((topic, asked, _), _)| (topic.clone(), asked.index)).collect();
    let mut answers = all.clone();
    let numbers = partitions.in_turn();
    partitions.choose_news(&numbers, &mut answers);
    let topics = partitions.topics_of_news();
    let names = topics.iter().flat_map(|topic| vec![topic.name.to_string(); topic.partitions]);
    let found: Vec<_> = names.zip(answers.iter().map(|data| data.index)).collect();
    assert_eq!(found, expected);
    let mut served = Model::new();
    let mut rest = Model::new();
    for ((topic, asked, _), data) in model.drain(..).zip(&all) {
        let told = (topic, asked, (data.high_watermark, data.log_start_offset));
        if data.records.is_empty() { rest.push(told) } else { served.push(told) }
    }
    rest.append(&mut served);
    *model = rest;
}

#[test]
fn a_session_is_as_a_plain_list_of_its_partitions() {
    runs(|random| {
        let (mut partitions, mut model) = (Partitions::default(), Model::new());
        for _ in 0..20 {
            let (named, topics, forgotten) = change(random, &mut model);
            let forgotten = Grouped::Values { topics: &topics, partitions: &forgotten };
            partitions.change(&FetchRequest { forgotten, ..named.request(1, 1) });
            let found: Vec<_> =
                partitions.iter().map(|(topic, asked)| (topic.name.to_string(), *asked)).collect();
            let expected: Vec<_> =
                model.iter().map(|(topic, asked, _)| (topic.clone(), *asked)).collect();
            assert_eq!(found, expected);
            tell(random, &mut model, &mut partitions);
        }
        assert!(partitions.held_bytes() <= 12 * limits::SESSION_PARTITION_BYTES + 3 * 1_000);
    });
}
