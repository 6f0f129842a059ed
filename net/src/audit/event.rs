//! What an event says, and its JSON in OCSF 1.8.
//!
//! An event is first a *body*: a JSON object without what differs between its repeats. The time,
//! the count and the sequence number are added when it enters a queue.

use std::{
    fmt::{self, Display},
    hash::{BuildHasher, RandomState},
    net::IpAddr,
};

use millrace_engine::meta::Image;
use serde_json::{Value, json};

use super::{CHANGES, CLIENTS, wall_ms};
use crate::{
    limits::{AUDIT_PART_BYTES, AUDIT_TEXT_CHARS},
    wire::ErrorCode,
};

const API_ACTIVITY: u32 = 6003;
const AUTHENTICATION: u32 = 3002;

/// OCSF's `status_id` and `status`.
type Status = (u8, &'static str);

const SUCCESS: Status = (1, "Success");
const FAILURE: Status = (2, "Failure");
const UNKNOWN: Status = (0, "Unknown");
const PARTIAL: Status = (99, "Partial");

/// Who has sent a request.
#[derive(Clone, Copy, Hash)]
pub(crate) struct Actor<'a> {
    /// Without `User:`.
    pub(crate) user: &'a str,
    /// Where the connection comes from.
    pub(crate) address: IpAddr,
    pub(crate) listener: &'a str,
    pub(crate) client_id: Option<&'a str>,
    /// The browser for which a console says that it acts. Any client can claim one.
    pub(crate) browser: Option<IpAddr>,
    /// The ID of the console's action, which all its requests share.
    pub(crate) action: Option<&'a str>,
}

impl<'a> Actor<'a> {
    pub(crate) fn new(user: &'a str, address: IpAddr, listener: &'a str) -> Self {
        Self { user, address, listener, client_id: None, browser: None, action: None }
    }

    pub(super) fn host(&self) -> IpAddr {
        self.address.to_canonical()
    }

    fn body(&self, class: u32, activity: u32, status: Status) -> Value {
        let mut body = classified(class, activity, status);
        body["actor"]["user"]["name"] = shortened(self.user).into();
        body["src_endpoint"]["ip"] = self.host().to_string().into();
        body["dst_endpoint"]["svc_name"] = self.listener.into();
        if let Some(id) = self.client_id {
            body["actor"]["app_name"] = shortened(id).into();
        }
        if let Some(browser) = self.browser {
            body["unmapped"]["browser_ip"] = browser.to_canonical().to_string().into();
        }
        body
    }

    fn api_body(&self, operation: &str, activity: u32, status: Status) -> Value {
        let mut body = self.body(API_ACTIVITY, activity, status);
        body["api"]["operation"] = operation.into();
        if let Some(action) = self.action {
            body["api"]["request"]["uid"] = shortened(action).into();
        }
        body
    }
}

/// The numbers are OCSF's `activity_id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Create = 1,
    /// Only for records that the console shows. It is no change.
    Read = 2,
    Update = 3,
    Delete = 4,
}

/// What has become of the change of one resource. It has a code, such as `INVALID_CONFIG` or
/// `40901`, and never a message, because messages quote values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Success,
    Failure(String),
    /// The change may still be applied.
    Unknown(String),
}

impl Outcome {
    /// From the error code in a response. The console's dialog says the same as the audit log.
    pub(crate) fn of_code(code: i16) -> Self {
        match ErrorCode::from_i16(code) {
            ErrorCode::None => Self::Success,
            // A broker can also return these after it has appended a change to a log.
            error @ (ErrorCode::RequestTimedOut
            | ErrorCode::NetworkException
            | ErrorCode::NotController
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::KafkaStorageError
            | ErrorCode::UnknownServerError) => Self::Unknown(error.name().to_owned()),
            error => Self::Failure(error.name().to_owned()),
        }
    }

    pub(crate) fn is_denial(&self) -> bool {
        matches!(self, Self::Failure(code) if code.ends_with("AUTHORIZATION_FAILED"))
    }

    fn status(&self) -> Status {
        match self {
            Self::Success => SUCCESS,
            Self::Failure(_) => FAILURE,
            Self::Unknown(_) => UNKNOWN,
        }
    }

    fn code(&self) -> Option<&str> {
        match self {
            Self::Success => None,
            Self::Failure(code) | Self::Unknown(code) => Some(code),
        }
    }
}

/// One thing that a request has changed, or has tried to.
#[derive(Clone, Debug)]
pub(crate) struct Resource {
    /// Such as `Topic` or `Group`.
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    /// A JSON object, or null. It gets the keys `status` and `status_code`. Events are split only
    /// between resources, so use several if this could exceed [`AUDIT_PART_BYTES`].
    pub(crate) data: Value,
    pub(crate) outcome: Outcome,
}

impl Resource {
    /// Its JSON. If that is too long, it says so in place of the data.
    fn text(&self) -> String {
        let with = |name: &str, mut data: Value| {
            data["status"] = self.outcome.status().1.into();
            if let Some(code) = self.outcome.code() {
                data["status_code"] = code.into();
            }
            json!({"type": self.kind, "name": name, "data": data}).to_string()
        };
        let text = with(&self.name, self.data.as_object().cloned().unwrap_or_default().into());
        match text.len() <= AUDIT_PART_BYTES {
            true => text,
            false => with(shortened(&self.name), json!({"is_truncated": true})),
        }
    }
}

/// One request.
pub(crate) struct Event<'a> {
    pub(crate) actor: Actor<'a>,
    /// The name of Kafka's API, such as `CreateTopics`, or a name of the same style.
    pub(crate) operation: &'a str,
    pub(crate) activity: Activity,
    pub(crate) resources: Vec<Resource>,
}

impl Event<'_> {
    pub(super) fn status(&self) -> Status {
        let has = |status| self.resources.iter().any(|it| it.outcome.status() == status);
        match (has(UNKNOWN), has(SUCCESS), has(FAILURE)) {
            (true, ..) => UNKNOWN,
            (_, true, true) => PARTIAL,
            (_, _, true) => FAILURE,
            _ => SUCCESS,
        }
    }

    /// The partition of a change. What a consumer or a producer can repeat at any rate has its
    /// own, so that it cannot displace the administrators' changes.
    pub(super) fn partition(&self) -> u8 {
        let needs_only_write = self.activity == Activity::Create
            && matches!(
                self.operation,
                "SendRecord" | "ResendRecords" | "RegisterSchema" | "AlterEncryptionKey"
            );
        let is_of_consumers = |it: &Resource| {
            matches!(it.kind, "Group" | "ShareGroup") || it.outcome.status() == FAILURE
        };
        match needs_only_write || self.resources.iter().all(is_of_consumers) {
            true => CLIENTS,
            false => CHANGES,
        }
    }

    /// Its bodies. Each has some of the resources, and the status of the whole event.
    pub(super) fn parts(&self) -> Vec<String> {
        let mut head = self.actor.api_body(self.operation, self.activity as u32, self.status());
        if let Some(code) = self.resources.iter().find_map(|it| it.outcome.code()) {
            head["status_code"] = code.into();
        }
        let mut lists: Vec<String> = Vec::new();
        for text in self.resources.iter().map(Resource::text) {
            match lists.last_mut().filter(|it| it.len() + text.len() < AUDIT_PART_BYTES) {
                Some(list) => list.extend([",", &text]),
                None => lists.push(text),
            }
        }
        let part = |(number, list): (usize, &String)| {
            if lists.len() > 1 {
                head["unmapped"]["part"] = number.into();
                head["unmapped"]["parts"] = lists.len().into();
            }
            joined(&head.to_string(), &format!(r#"{{"resources":[{list}]}}"#))
        };
        (1..).zip(&lists).map(part).collect()
    }

    /// The start of its resources, for a log line.
    pub(super) fn resources_text(&self, chars: usize) -> String {
        let texts = self.resources.iter().map(|it| Vec::from_iter(it.text().chars().chain([','])));
        let mut text: String = texts.flatten().take(chars).collect();
        let end = if text.chars().count() == chars { "..." } else { "]" };
        text.pop();
        format!("[{text}{end}")
    }
}

/// The body of a login, which has failed if there is a `reason`.
pub(super) fn login(actor: &Actor<'_>, protocol: Option<&str>, reason: Option<&str>) -> String {
    let mut body = actor.body(AUTHENTICATION, 1, if reason.is_some() { FAILURE } else { SUCCESS });
    body["user"] = body["actor"]["user"].clone();
    if let Some(protocol) = protocol {
        body["auth_protocol_id"] = 99.into();
        body["auth_protocol"] = protocol.into();
    }
    if let Some(reason) = reason {
        body["status_detail"] = shortened(reason).into();
    }
    body.to_string()
}

/// The body of a denial. `resource` is a type and a name with a colon between them, or a phrase.
pub(super) fn denial(actor: &Actor<'_>, api: &str, operation: &str, resource: &str) -> String {
    let mut body = actor.api_body(api, 99, FAILURE);
    let (kind, name) = resource.split_once(':').unwrap_or(("Other", resource));
    let data = json!({"operation": operation, "status": FAILURE.1, "status_code": "DENIED"});
    body["activity_name"] = "Denial".into();
    body["status_code"] = "DENIED".into();
    body["resources"] = json!([{"type": kind, "name": shortened(name), "data": data}]);
    body.to_string()
}

/// The body of an event of the node itself.
pub(super) fn own(operation: &str) -> String {
    let mut body = classified(API_ACTIVITY, 99, SUCCESS);
    body["activity_name"] = operation.into();
    body["api"]["operation"] = operation.into();
    body["actor"]["app_name"] = "millrace".into();
    body["src_endpoint"]["svc_name"] = "millrace".into();
    body.to_string()
}

fn classified(class: u32, activity: u32, status: Status) -> Value {
    json!({
        "category_uid": class / 1000,
        "class_uid": class,
        "activity_id": activity,
        "type_uid": class * 100 + activity,
        "severity_id": if status == SUCCESS { 1 } else { 2 },
        "status_id": status.0,
        "status": status.1,
    })
}

/// One JSON object with the members of two that are not empty.
fn joined(first: &str, second: &str) -> String {
    [&first[..first.len() - 1], ",", &second[1..]].concat()
}

/// How often an event has happened, and when first and last.
#[derive(Clone, Copy)]
pub(super) struct Stamp {
    pub(super) count: u64,
    pub(super) first_ms: u64,
    pub(super) last_ms: u64,
}

impl Stamp {
    pub(super) fn once() -> Self {
        let now_ms = wall_ms();
        Self { count: 1, first_ms: now_ms, last_ms: now_ms }
    }
}

/// This run of this node.
pub(super) struct Source {
    pub(super) is_broker: bool,
    node: String,
    cluster: String,
    run: u64,
}

impl Source {
    pub(super) fn new(image: &Image) -> Self {
        Self {
            is_broker: image.config().cluster.is_broker,
            node: image.node_id().0.to_string(),
            cluster: image.cluster_id().to_owned(),
            run: RandomState::new().hash_one(wall_ms()),
        }
    }

    /// The records of an event, whose parts have the sequence numbers from `first` on.
    pub(super) fn complete(
        &self,
        parts: &[String],
        stamp: Stamp,
        partition: u8,
        first: u64,
    ) -> Vec<String> {
        let uid = |sequence| format!("{:016x}-{partition}-{sequence}", self.run);
        let record = |(sequence, body): (u64, &String)| {
            let mut head = json!({"time": stamp.first_ms, "count": stamp.count, "metadata": {
                "version": "1.8.0",
                "product": {"name": "Millrace", "version": env!("CARGO_PKG_VERSION")},
                "tenant_uid": self.cluster,
                "reporter": {"uid": self.node},
                "uid": uid(sequence),
                "sequence": sequence,
            }});
            if stamp.count > 1 {
                head["start_time"] = stamp.first_ms.into();
                head["end_time"] = stamp.last_ms.into();
            }
            if parts.len() > 1 {
                head["metadata"]["correlation_uid"] = uid(first).into();
            }
            joined(&head.to_string(), body)
        };
        (first..).zip(parts).map(record).collect()
    }
}

/// The start of a text that a client has chosen.
pub(super) fn shortened(text: &str) -> &str {
    text.char_indices().nth(AUDIT_TEXT_CHARS).map_or(text, |(end, _)| &text[..end])
}

/// A client's text, shortened and in quotes, so that it cannot forge a field or a line.
pub(super) struct Quoted<'a>(pub(super) &'a dyn Display);

impl Display for Quoted<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}", shortened(&self.0.to_string()))
    }
}
