//! Creates dead-letter topics if `errors.deadletterqueue.auto.create.topics.enable` is set.

use std::rc::Rc;

use millrace_engine::{
    io::{Clock, Spawn},
    meta::{Command, NewTopic},
};

use super::{
    Broker,
    metadata_commands::{Deadline, submit_within},
};
use crate::limits::OFFSETS_TOPIC_WAIT_MS;

impl Broker {
    /// Creates the topic in the background, unless this shard has just tried to.
    pub(in crate::handler) fn create_dead_letter_topic(self: &Rc<Self>, name: &str) {
        if !self.dead_letter_topics.borrow_mut().insert(name.to_owned()) {
            return;
        }
        let (broker, mut topic, name) =
            (self.clone(), NewTopic::with_defaults(name), name.to_owned());
        topic.configs.insert("errors.deadletterqueue.group.enable".into(), Some("true".into()));
        self.shard.env().spawn(async move {
            let deadline = Deadline::after(&broker, OFFSETS_TOPIC_WAIT_MS);
            // The writer of the letters warns if the topic stays missing.
            let _ = submit_within(&broker, Command::CreateTopic(topic), deadline).await;
            broker.shard.env().sleep(deadline.left(&broker)).await;
            broker.dead_letter_topics.borrow_mut().remove(&name);
        });
    }
}
