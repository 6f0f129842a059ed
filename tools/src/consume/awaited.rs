//! Kafka's console consumers wait for the broker and the topic, until `--timeout-ms` or a signal.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use millrace_net::client::{
    cluster::TopicInfo, config::ClientConfig, links::Links, security::ClientSecurity,
};

use super::Consume;
use crate::{failure::Outcome, startup::wait_for};

/// The result of the wait. It is empty for a command that does not wait.
#[derive(Default)]
pub(crate) struct Awaited {
    /// The topic's metadata, which another broker may not have yet.
    pub topic: Option<TopicInfo>,
    /// The topic was created during the wait, so all its records are newer than the command.
    pub is_new: bool,
}

/// Returns `None` if the command is to end without records. `may_create` is
/// `allow.auto.create.topics`.
pub(crate) fn wait(
    command: &Consume,
    (config, security): (&ClientConfig, &ClientSecurity),
    may_create: bool,
    stop: Option<&AtomicBool>,
) -> Outcome<Option<Awaited>> {
    let mut awaited = Awaited::default();
    if !command.bootstrap.startup().waits() {
        return Ok(Some(awaited));
    }
    let limit = command.timeout_ms.flatten().map_or(Duration::MAX, Duration::from_millis);
    let began = Instant::now();
    let is_over = || began.elapsed() >= limit || stop.is_some_and(|it| it.load(Ordering::Relaxed));
    let mut links = Links::secured(config.clone(), security);
    wait_for("a broker", &is_over, || links.refresh(Some(&[]), false, links.deadline()))?;
    let Some(name) = command.topic.as_deref() else { return Ok(Some(awaited)) };
    let found = wait_for("the topic", &is_over, || {
        links.refresh(Some(&[name]), may_create, links.deadline())?;
        awaited.topic = links.cluster().topics.get(name).cloned();
        let Some(error) = awaited.topic.as_ref().and_then(TopicInfo::failure) else {
            return Ok(());
        };
        awaited.is_new |= error.is_unknown_topic();
        Err(error)
    });
    match found {
        Ok(()) => Ok(Some(awaited)),
        Err(error) if error.is_unknown_topic() => {
            command.report_count(0);
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}
