//! Creates dead-letter topics if `errors.deadletterqueue.auto.create.topics.enable` is set.

use std::rc::Rc;

use millrace_engine::{
    io::{Clock, Spawn},
    meta::{Command, NewTopic},
};

use super::{
    Broker, Peer,
    audit::record_automatic_creation,
    errors::code_of_refusal,
    metadata_commands::{Deadline, submit_within},
};
use crate::{limits::OFFSETS_TOPIC_WAIT_MS, wire::ErrorCode};

impl Broker {
    /// Creates the topic in the background, unless this shard has just tried to.
    pub(in crate::handler) fn create_dead_letter_topic(self: &Rc<Self>, peer: &Peer, name: &str) {
        if !self.dead_letter_topics.borrow_mut().insert(name.to_owned()) {
            return;
        }
        let (broker, mut topic, name) =
            (self.clone(), NewTopic::with_defaults(name), name.to_owned());
        topic.configs.insert("errors.deadletterqueue.group.enable".into(), Some("true".into()));
        // A clone would keep the connection's share sessions alive.
        let peer = Peer { login: peer.login.clone(), ..Peer::of(peer.listener, peer.address) };
        self.shard.env().spawn(async move {
            let deadline = Deadline::after(&broker, OFFSETS_TOPIC_WAIT_MS);
            // The writer of the letters warns if the topic stays missing.
            let outcome = submit_within(&broker, Command::CreateTopic(topic), deadline).await;
            let code = outcome.as_ref().map_or_else(code_of_refusal, |_| ErrorCode::None);
            record_automatic_creation(&broker, (&peer, None), &name, code);
            broker.shard.env().sleep(deadline.left(&broker)).await;
            broker.dead_letter_topics.borrow_mut().remove(&name);
        });
    }
}
