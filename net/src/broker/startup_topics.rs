//! Creates the topics of `millrace.create.topics` before the broker accepts clients.
//!
//! A client could not do this for the container image. It may have no password, or no route to the
//! advertised address, and a producer could get the topic created first with the default settings.

use std::{sync::mpsc, thread, time::Instant};

use millrace_engine::{
    meta::{Command, DEFAULT_REPLICATION_FACTOR, NewTopic, Refusal, writer::Submission},
    notice,
};

use super::Plan;
use crate::{
    handler::is_internal,
    limits::{NEW_BROKERS_WAIT, STARTUP_TOPIC_BACKOFF, STARTUP_TOPIC_TIMEOUT},
};

/// Creates the missing topics. A failure is only logged, as in the images that have this list, so
/// that one wrong entry does not take the other topics offline.
pub(super) fn create(plan: &Plan) {
    // A member that may lead partitions must not keep their clients waiting for other brokers.
    let is_new = plan.member.is_some()
        && plan.image.topics().all(|it| is_internal(&it.name) || plan.image.is_audit_log(it));
    let retry_until = is_new.then(|| Instant::now() + NEW_BROKERS_WAIT);
    for entry in plan.config.startup_topics() {
        let created = match parse(&entry) {
            None => Err("write NAME:PARTITIONS:REPLICAS, and optionally :CLEANUP_POLICY".into()),
            Some(topic) if plan.image.topic(&topic.name).is_some() => Ok(()),
            Some(topic) if is_internal(&topic.name) => Err("the topic is internal".into()),
            Some(topic) => {
                let Some(created) = create_one(plan, &topic, retry_until) else {
                    notice!(
                        error: "millrace: millrace.create.topics: the controller does not respond, \
                                so the topics from {entry:?} on may be missing"
                    );
                    return;
                };
                created.map_err(|refusal| refusal.to_string())
            }
        };
        if let Err(reason) = created {
            notice!(error: "millrace: millrace.create.topics: cannot create {entry:?}: {reason}");
        }
    }
}

fn parse(entry: &str) -> Option<NewTopic> {
    let mut parts = entry.split(" --config");
    let mut fields = parts.next()?.splitn(4, ':').map(str::trim);
    let mut next = || fields.next().filter(|field| !field.is_empty());
    let mut topic = NewTopic::with_defaults(next()?);
    if let Some(count) = next() {
        topic.partitions = count.parse().ok()?;
    }
    if let Some(count) = next() {
        topic.replication_factor = count.parse().ok()?;
    }
    if let Some(policy) = next() {
        // Commas separate the topics, so colons separate two policies.
        topic.configs.insert("cleanup.policy".into(), Some(policy.replace(':', ",")));
    }
    for setting in parts {
        let (name, value) = setting.strip_prefix(['=', ' '])?.split_once('=')?;
        topic.configs.insert(name.trim().into(), Some(value.trim().into()));
    }
    Some(topic)
}

/// Returns `None` if the controller does not respond in time.
fn create_one(
    plan: &Plan,
    topic: &NewTopic,
    retry_until: Option<Instant>,
) -> Option<Result<(), Refusal>> {
    let config = &plan.config;
    let is_capped = topic.has_default_replicas() && !config.is_set(DEFAULT_REPLICATION_FACTOR);
    loop {
        let may_retry = retry_until.is_some_and(|until| Instant::now() < until);
        let mut topic = topic.clone();
        // Brokers that are still starting must not lower the default.
        if may_retry && is_capped && config.cluster.names_other_nodes() {
            topic.replication_factor = config.default_replication_factor;
        }
        let (sender, receiver) = mpsc::sync_channel(1);
        let done = Box::new(move |outcome| drop(sender.send(outcome)));
        plan.meta.enqueue(Submission::new(Command::CreateTopic(topic), None, done));
        match receiver.recv_timeout(STARTUP_TOPIC_TIMEOUT).ok()? {
            Ok(_) | Err(Refusal::TopicExists(_)) => return Some(Ok(())),
            // The other brokers may still be starting.
            Err(Refusal::InvalidReplicationFactor(_) | Refusal::Busy(_)) if may_retry => {
                thread::sleep(STARTUP_TOPIC_BACKOFF);
            }
            Err(Refusal::Busy(_)) => return None,
            Err(refusal) => return Some(Err(refusal)),
        }
    }
}
