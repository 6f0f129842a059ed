//! Collects the resources of a request's audit event, within limits that no request can exceed.

use std::sync::Arc;

use millrace_engine::{config::is_public_setting, meta::Image, notice::Level, types::uuid_text};
use serde_json::{Value, json};

use super::before::Before;
use crate::{
    audit::{Activity, Actor, Event, Outcome, Resource},
    handler::shared::call::Call,
    limits::{
        AUDIT_EVENT_NAME_BYTES, AUDIT_EVENT_RESOURCES, AUDIT_FAILED_BYTES, AUDIT_FAILED_RESOURCES,
    },
    wire::ErrorCode,
};

/// The errors after which a client looks for the coordinator or the leader again.
const RETRIED_ELSEWHERE: [ErrorCode; 4] = [
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::NotLeaderOrFollower,
];

/// Whether a change with this error code has been made, or may have been.
pub(in crate::handler) fn may_be_made(code: i16) -> bool {
    !matches!(Outcome::of_code(code), Outcome::Failure(_))
}

/// What is changed.
#[derive(Clone, Copy)]
pub(in crate::handler) struct Place<'a> {
    kind: &'static str,
    name: &'a str,
    /// The topic of a group's offset.
    topic: Option<&'a str>,
    partition: Option<i32>,
}

impl<'a> Place<'a> {
    pub(in crate::handler) fn new(kind: &'static str, name: &'a str) -> Self {
        Self { kind, name, topic: None, partition: None }
    }

    pub(in crate::handler) fn topic(name: &'a str) -> Self {
        Self::new("Topic", name)
    }

    pub(in crate::handler) fn partition((topic, index): (&'a str, i32)) -> Self {
        Self { partition: Some(index), ..Self::topic(topic) }
    }

    pub(in crate::handler) fn within(self, topic: &'a str, partition: Option<i32>) -> Self {
        Self { topic: Some(topic), partition, ..self }
    }

    /// The topic's ID is that in the first of `images` that has the topic.
    pub(super) fn resource(self, images: &[&Image], mut data: Value, outcome: Outcome) -> Resource {
        let topic = self.topic.or((self.kind == "Topic").then_some(self.name));
        if let Some(topic) = topic.and_then(|name| images.iter().find_map(|it| it.topic(name))) {
            data["topic_id"] = uuid_text(&topic.id.0).into();
        }
        self.topic.into_iter().for_each(|it| data["topic"] = it.into());
        self.partition.into_iter().for_each(|it| data["partition"] = it.into());
        Resource { kind: self.kind, name: self.name.to_owned(), data, outcome }
    }
}

/// What a rule describes a request with.
pub(in crate::handler) struct Changes<'a> {
    pub(in crate::handler) call: &'a Call<'a>,
    pub(in crate::handler) before: &'a Before,
    pub(in crate::handler) after: Arc<Image>,
    event: Event<'a>,
    name_bytes: usize,
    failures: usize,
    failed_bytes: usize,
    /// The number of failures that are not listed, and the last of them.
    omitted: Option<(usize, Outcome)>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(
        call: &'a Call<'a>,
        before: &'a Before,
        operation: &'a str,
        activity: Activity,
    ) -> Self {
        let actor = Actor { client_id: call.header.client_id.as_deref(), ..call.peer.actor() };
        let event = Event { actor, operation, activity, resources: Vec::new() };
        let after = call.broker.image();
        Self {
            call,
            before,
            after,
            event,
            name_bytes: 0,
            failures: 0,
            failed_bytes: 0,
            omitted: None,
        }
    }

    /// Adds a resource with its error code. `data` has its `new` values, and its `old` ones if they
    /// are known.
    pub(in crate::handler) fn add(&mut self, place: Place<'_>, code: i16, mut data: Value) {
        let outcome = Outcome::of_code(code);
        // With old values, this node was in charge when the request arrived. Otherwise the node
        // that gets the retry records the change.
        let was_in_charge = data.get("old").is_some() && may_be_made(code);
        if RETRIED_ELSEWHERE.contains(&ErrorCode::from_i16(code)) && !was_in_charge {
            return;
        }
        if matches!(outcome, Outcome::Failure(_)) {
            if self.failures == AUDIT_FAILED_RESOURCES || self.failed_bytes >= AUDIT_FAILED_BYTES {
                self.omitted = Some((self.omitted.as_ref().map_or(1, |it| it.0 + 1), outcome));
                return;
            }
            self.failures += 1;
            self.failed_bytes += place.name.len() + data.to_string().len();
        }
        if let Some(fields) = data.as_object_mut().filter(|_| outcome.is_denial()) {
            fields.remove("old");
        }
        if self.event.resources.len() == AUDIT_EVENT_RESOURCES
            || self.name_bytes >= AUDIT_EVENT_NAME_BYTES
        {
            let _not_awaited = self.call.peer.audit().record(&self.event);
            self.event.resources.clear();
            self.name_bytes = 0;
        }
        self.name_bytes += place.name.len();
        let resource = place.resource(&[&self.before.image, &self.after], data, outcome);
        self.event.resources.push(resource);
    }

    pub(super) fn into_event(mut self) -> Event<'a> {
        if let Some((count, outcome)) = self.omitted {
            let data = json!({ "count": count });
            let omitted = Place::new("Omitted", "").resource(&[], data, outcome);
            self.event.resources.push(omitted);
        }
        self.event
    }
}

/// An object of settings, without the values that may be secrets.
pub(in crate::handler) fn settings_values<'a>(
    settings: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Value {
    let has_login = |text: &str| text.split_once("://").is_some_and(|it| it.1.contains('@'));
    let is_level = |text: &str| Level::ALL.iter().any(|it| it.name() == text);
    let is_public = |name: &str, text: &str| {
        (is_public_setting(name) && !has_login(text)) || (name == "root" && is_level(text))
    };
    let shown = |name, value: Option<&str>| match value {
        Some(text) if !is_public(name, text) => json!({ "hidden": true }),
        value => value.into(),
    };
    settings.map(|(name, value)| (name, shown(name, value))).collect()
}
