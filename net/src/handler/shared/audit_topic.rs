//! The first shard's work for the audit log: it creates the topic, and empties the queues into it.
//!
//! Nothing waits for this work, apart from a change's response and a shutdown, both for a second.

use std::rc::Rc;

use futures_util::future::{join_all, join3};
use millrace_engine::{
    config::{AUDIT_ENABLE, Change, Operation},
    io::{Clock, race},
    meta::{AUDIT_PARTITIONS, AUDIT_TOPIC, Command, ConfigResource, Refusal},
    notice,
    shard::schema_log::SchemaLog,
    types::{PartitionIndex, TopicPartition},
};

use super::{
    Broker,
    internal_topics::new_topic,
    metadata_commands::{Deadline, submit_within},
    schema_topic::cause_of,
};
use crate::{
    audit::{ACCESS, AuditLog},
    limits::{AUDIT_COMMIT_WAIT, AUDIT_PERIOD, AUDIT_RETRY, DRAIN_INTERVAL, OFFSETS_TOPIC_WAIT_MS},
};

pub(crate) struct AuditTopic {
    broker: Rc<Broker>,
    log: AuditLog,
}

impl AuditTopic {
    pub(crate) fn new(broker: Rc<Broker>, log: AuditLog) -> Self {
        Self { broker, log }
    }

    /// It never ends. With `is_wanted`, it turns auditing on unless an operator has turned it off.
    pub(crate) async fn run(&self, is_wanted: bool) {
        if self.log.is_on() {
            self.log.record_own("Startup");
        }
        let periods = async {
            loop {
                self.broker.shard.env().sleep(AUDIT_PERIOD).await;
                self.log.end_period();
            }
        };
        let turn_on = async {
            if is_wanted {
                self.turn_on().await;
            }
        };
        let writers = join_all((0..AUDIT_PARTITIONS).map(|it| self.write(it)));
        join3(writers, periods, turn_on).await;
    }

    /// Records the shutdown, and gives [`AuditTopic::run`] a short time to empty the queues.
    pub(crate) async fn finish(&self) {
        if self.log.is_on() {
            self.log.end_period();
            self.log.record_own("Shutdown");
        }
        let env = self.broker.shard.env();
        let emptied = async {
            while self.log.backlog().0 > 0 {
                env.sleep(DRAIN_INTERVAL).await;
            }
        };
        if race(emptied, env.sleep(AUDIT_COMMIT_WAIT)).await.is_none() {
            let count = self.log.backlog().0;
            notice!("millrace: {count} audit events may be lost, because they wait at shutdown");
        }
    }

    async fn write(&self, partition: u8) {
        let queue = self.log.queue(partition);
        let mut failures = Failures::default();
        loop {
            let records = queue.oldest().await;
            match Box::pin(self.append(partition, &records, failures.0.is_some())).await {
                Ok(()) => {
                    failures = Failures::default();
                    queue.remove(records.len());
                    if partition != ACCESS {
                        self.log.record_overflow(partition);
                    }
                }
                Err(why) => {
                    let is_late = queue.backlog().1 >= AUDIT_COMMIT_WAIT;
                    failures.note("audit events are waiting", is_late.then_some(why));
                    self.broker.shard.env().sleep(AUDIT_RETRY).await;
                }
            }
        }
    }

    /// The error says why the records must stay in their queue.
    async fn append(
        &self,
        partition: u8,
        records: &[String],
        is_retry: bool,
    ) -> Result<(), String> {
        let image = self.broker.image();
        if image.topic(AUDIT_TOPIC).is_none() && image.is_auditing() {
            let brokers = image.established_broker_count();
            let topic = new_topic(&self.broker.config, brokers, AUDIT_TOPIC);
            match self.submit(Command::CreateTopic(topic)).await {
                Ok(()) | Err(Refusal::TopicExists(_)) => {}
                Err(refusal) => return Err(format!("cannot create {AUDIT_TOPIC}: {refusal}")),
            }
        }
        let image = self.broker.image();
        let Some(topic) = image.topic(AUDIT_TOPIC).filter(|it| image.is_audit_log(it)) else {
            return match self.log.is_on() {
                true => Err(format!("{AUDIT_TOPIC} is missing, or has other settings; delete it")),
                // An operator has turned auditing off, and has deleted the topic.
                false => Ok(()),
            };
        };
        let partition = PartitionIndex(partition.into());
        let log = SchemaLog::new(self.broker.shard.clone());
        let target = TopicPartition { topic: topic.id, partition };
        let appended = log.append_audit_events(target, records, is_retry).await;
        appended.map_err(|failure| format!("the topic {AUDIT_TOPIC} {}", cause_of(failure)))
    }

    async fn turn_on(&self) {
        let mut failures = Failures::default();
        loop {
            if !self.broker.image().config().is_set(AUDIT_ENABLE) {
                let operation = Operation::Set("true".to_owned());
                let command = Command::AlterConfig {
                    resource: ConfigResource::Broker(None),
                    changes: vec![Change { name: AUDIT_ENABLE.to_owned(), operation }],
                    validate_only: false,
                };
                if let Err(refusal) = Box::pin(self.submit(command)).await {
                    let what = "the console changes nothing until auditing is on";
                    failures.note(what, Some(refusal.to_string()));
                }
            }
            self.broker.shard.env().sleep(AUDIT_RETRY).await;
        }
    }

    async fn submit(&self, command: Command) -> Result<(), Refusal> {
        let deadline = Deadline::after(&self.broker, OFFSETS_TOPIC_WAIT_MS);
        submit_within(&self.broker, command, deadline).await.map(drop)
    }
}

/// The reasons that have been logged since the first of a series of failures.
#[derive(Default)]
struct Failures(Option<Vec<String>>);

impl Failures {
    fn note(&mut self, what: &str, why: Option<String>) {
        let logged = self.0.get_or_insert_default();
        if let Some(why) = why.filter(|it| !logged.contains(it)) {
            notice!("millrace: {what}: {why}");
            logged.push(why);
        }
    }
}
