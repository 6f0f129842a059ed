//! Compares every response with a plain list of logs, while they and the consumers change at
//! random. The cluster simulator does the same under leader changes.

use std::{collections::BTreeMap, ops::Range};

use millrace_engine::{
    acl::{Acl, Entry, Filter, Operation, PatternType, PermissionType, ResourceType},
    fuzz::{Random, slow_runs},
};
use millrace_net::{
    client::{admin::Admin, config::ClientConfig},
    wire::ErrorCode,
};
use millrace_tests::{
    broker::{Broker, Options},
    wire::{Connection, one_record_batch},
};

use super::consumer::{Consumer, FOR_EVER_MS, Key, Told};

/// Together they have more partitions than a consumer of a few has slots for.
const TOPICS: [(&str, i32); 3] = [("one", 2), ("two", 5), ("wide", 140)];

struct Model {
    producer: Connection,
    admin: Admin,
    logs: BTreeMap<Key, Range<i64>>,
    denied: Option<&'static str>,
}

fn acl(topic: &str, operation: Operation, permission: PermissionType) -> Acl {
    let entry = Entry { principal: "User:*".into(), host: "*".into(), operation, permission };
    Acl { kind: ResourceType::Topic, pattern: PatternType::Literal, name: topic.into(), entry }
}

fn some_key(random: &mut Random) -> Key {
    let (topic, count) = random.pick(&TOPICS);
    (topic, i32::try_from(random.below(count.unsigned_abs() as usize)).expect("small"))
}

fn some_offset(random: &mut Random, end: i64) -> i64 {
    end - i64::try_from(random.below(3)).expect("small").min(end)
}

impl Model {
    fn new(broker: &Broker) -> Self {
        let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it accepts");
        admin.create_acls(&[acl("*", Operation::All, PermissionType::Allow)]).expect("created");
        let producer = Connection::open(broker.address()).expect("it accepts");
        let mut model = Self { producer, admin, logs: BTreeMap::new(), denied: None };
        TOPICS.into_iter().for_each(|topic| model.create(topic));
        model
    }

    fn create(&mut self, (topic, count): (&'static str, i32)) {
        self.producer.create_topic(topic, count).expect("created");
        self.logs.extend((0..count).map(|index| ((topic, index), 0..0)));
    }

    fn expected(&self, key: Key, offset: i64) -> Told {
        let refused = |error| Told { error, bounds: (-1, -1), offsets: Vec::new() };
        match self.logs.get(&key) {
            _ if self.denied == Some(key.0) => refused(ErrorCode::TopicAuthorizationFailed),
            None => refused(ErrorCode::UnknownTopicOrPartition),
            Some(log) if offset < log.start || offset > log.end => {
                refused(ErrorCode::OffsetOutOfRange)
            }
            Some(log) => {
                let (bounds, offsets) = ((log.start, log.end), (offset..log.end).collect());
                Told { error: ErrorCode::None, bounds, offsets }
            }
        }
    }

    fn all_expected(&self, consumer: &Consumer) -> BTreeMap<Key, Told> {
        consumer.positions().iter().map(|(key, at)| (*key, self.expected(*key, *at))).collect()
    }

    fn append(&mut self, key: Key) {
        if let Some(log) = self.logs.get_mut(&key) {
            assert_eq!(self.producer.produce(key.0, key.1, b"v").expect("stored"), log.end);
            log.end += 1;
        }
    }

    fn change(&mut self, random: &mut Random) {
        let key = some_key(random);
        match (random.below(20), self.logs.get_mut(&key)) {
            (0, Some(_)) if key.0 == TOPICS[0].0 => {
                self.producer.delete_topic(key.0).expect("deleted");
                self.logs.retain(|other, _| other.0 != key.0);
            }
            (_, None) => self.create(TOPICS[0]),
            (1..4, Some(log)) => {
                log.start = some_offset(random, log.end).max(log.start);
                self.admin.delete_records(key.0, key.1, log.start).expect("deleted");
            }
            (4..6, _) if self.denied.take().is_some() => {
                let filter = Filter { permission: Some(PermissionType::Deny), ..Filter::default() };
                assert_eq!(self.admin.delete_acls(&[filter]).expect("deleted").len(), 1);
            }
            (4, _) => {
                let denial = acl(key.0, Operation::Read, PermissionType::Deny);
                self.admin.create_acls(&[denial]).expect("created");
                self.denied = Some(key.0);
            }
            _ => self.append(key),
        }
    }

    fn move_around(&self, random: &mut Random, consumer: &mut Consumer) {
        let end = |key| self.logs.get(&key).map_or(0, |log| log.end);
        for _ in 0..random.below(5) {
            let key = some_key(random);
            consumer.seek(key, some_offset(random, end(key) + 1));
        }
        while consumer.positions().len() > 1 + random.below(12) {
            let keys: Vec<_> = consumer.positions().keys().copied().collect();
            consumer.drop_partition(random.pick(&keys));
        }
    }

    /// Moves the consumer to its ends, and appends as much as its fetch waits for.
    fn wake(
        &mut self,
        random: &mut Random,
        consumer: &mut Consumer,
    ) -> Option<BTreeMap<Key, Told>> {
        let mut keys: Vec<_> = consumer.positions().keys().copied().collect();
        keys.retain(|key| self.logs.contains_key(key) && self.denied != Some(key.0));
        keys.iter().for_each(|key| consumer.seek(*key, self.logs[key].end));
        keys.first()?;
        let batches = random.pick(&[1, 1, 2, 3]);
        let min_bytes = (batches - 1) * one_record_batch(b"v").len() + 1;
        consumer.begin_fetch(FOR_EVER_MS, i32::try_from(min_bytes).expect("small"));
        (0..batches).for_each(|_| self.append(random.pick(&keys)));
        Some(consumer.fetched())
    }
}

#[test]
fn responses_match_a_plain_model_and_no_wake_up_is_lost() {
    // A read stops at the end of the record cache, and before records that only a journal has.
    // Without both, each response reaches the log's end, also after an idle log has freed its tail.
    let options = Options::default()
        .with_shards(3)
        .with("millrace.cache.bytes", "0")
        .with("millrace.journal.bytes", "0")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("allow.everyone.if.no.acl.found", "true")
        .with("auto.create.topics.enable", "false");
    let broker = Broker::start(options);
    let mut model = Model::new(&broker);
    slow_runs(2, |random| {
        let mut consumers = [true, false].map(|it| Consumer::new(broker.address(), it));
        consumers.iter_mut().for_each(|it| it.seek(some_key(random), 0));
        for step in 0..600 {
            (0..random.below(3)).for_each(|_| model.change(random));
            let consumer = &mut consumers[random.below(2)];
            model.move_around(random, consumer);
            let woken = random.chance(40).then(|| model.wake(random, consumer)).flatten();
            let told = woken.unwrap_or_else(|| consumer.fetch(0, 1));
            assert_eq!(told, model.all_expected(consumer), "step {step}");
            for (key, told) in told.into_iter().filter(|_| random.chance(80)) {
                told.offsets.last().inspect(|last| consumer.seek(key, *last + 1));
            }
        }
    });
}
