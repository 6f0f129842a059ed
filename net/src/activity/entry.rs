//! One record of the audit log, and the words in which its readers show it.

use std::{borrow::Cow, collections::BTreeSet, str::FromStr};

use serde_json::Value;

use crate::client::consumer::RecordView;

/// The fields of a resource's `data` that its description leaves out or treats apart.
const NOT_CONTEXT: [&str; 6] = ["old", "new", "status", "status_code", "topic_id", "entity"];

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A change, or an event of a node itself.
    Change,
    /// A login, successful or not.
    Login,
    /// A request that the ACLs have denied.
    Denial,
    /// Records that the console has read.
    Read,
}

impl Kind {
    /// The partitions of the topic that have such events.
    #[must_use]
    pub fn partitions(self) -> &'static [i32] {
        if self == Self::Change { &[0, 2] } else { &[1] }
    }
}

impl FromStr for Kind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "changes" => Ok(Self::Change),
            "logins" => Ok(Self::Login),
            "denials" => Ok(Self::Denial),
            "reads" => Ok(Self::Read),
            _ => Err("expected changes, logins, denials or reads"),
        }
    }
}

/// An event, or one part of a large one. A field that it lacks is empty.
pub struct Entry {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// When it was stored, in ms since the epoch.
    pub written_ms: i64,
    json: Value,
}

impl Entry {
    pub(super) fn parse(record: &RecordView<'_>) -> Option<Self> {
        let RecordView { partition, offset, timestamp_ms: written_ms, .. } = *record;
        let json = serde_json::from_slice(record.value?).ok()?;
        Some(Self { partition, offset, written_ms, json }).filter(|it| it.sequence().is_some())
    }

    /// The text at a JSON pointer.
    pub(crate) fn text(&self, pointer: &str) -> &str {
        self.json.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    /// Its OCSF JSON on one line.
    #[must_use]
    pub fn json(&self) -> String {
        self.json.to_string()
    }

    /// What its parts and its copies have in common.
    pub(crate) fn id(&self) -> &str {
        self.text(if self.part().is_some() { "/metadata/correlation_uid" } else { "/metadata/uid" })
    }

    /// The run of a node and the partition that its number counts in, and that number.
    pub(super) fn sequence(&self) -> Option<(&str, u64)> {
        let (run, number) = self.text("/metadata/uid").rsplit_once('-')?;
        Some((run, number.parse().ok()?))
    }

    /// Its number and that of all parts, if it is not the whole event.
    pub(crate) fn part(&self) -> Option<(u64, u64)> {
        self.json["unmapped"]["part"].as_u64().zip(self.json["unmapped"]["parts"].as_u64())
    }

    /// The same event with the resources of `parts`. It stays a part if any of them is missing.
    pub(super) fn joined(mut self, parts: Vec<Self>) -> Self {
        if self.part().is_some_and(|(_, count)| u64::try_from(parts.len()) == Ok(count)) {
            self.json["metadata"]["uid"] = self.id().into();
            self.json["unmapped"]["part"].take();
            let lists = parts.into_iter().map(|mut it| it.json["resources"].take());
            let lists = lists.map(|it| if let Value::Array(list) = it { list } else { Vec::new() });
            self.json["resources"] = lists.flatten().collect();
        }
        self
    }

    /// When it happened, in ms since the epoch. For merged repeats, that is the first one.
    #[must_use]
    pub fn time_ms(&self) -> i64 {
        self.json["time"].as_i64().unwrap_or(self.written_ms)
    }

    pub(super) fn last_time_ms(&self) -> i64 {
        self.json["end_time"].as_i64().unwrap_or_else(|| self.time_ms())
    }

    /// `None` for the count of lost events, which may have been of any kind.
    pub(super) fn kind(&self) -> Option<Kind> {
        match self.operation() {
            "EventsDropped" => None,
            _ if Kind::Change.partitions().contains(&self.partition) => Some(Kind::Change),
            "Login" => Some(Kind::Login),
            _ if self.json["activity_id"] == 2 => Some(Kind::Read),
            _ => Some(Kind::Denial),
        }
    }

    /// The user, without `User:`.
    #[must_use]
    pub fn user(&self) -> &str {
        self.text("/actor/user/name")
    }

    /// The address of the connection.
    #[must_use]
    pub fn address(&self) -> &str {
        self.text("/src_endpoint/ip")
    }

    /// The ID of the node that has recorded it.
    #[must_use]
    pub fn node(&self) -> &str {
        self.text("/metadata/reporter/uid")
    }

    /// Such as `CreateTopics` or `Login`.
    #[must_use]
    pub fn operation(&self) -> &str {
        if self.json["class_uid"] == 3002 { "Login" } else { self.text("/api/operation") }
    }

    /// `Success`, `Failure`, `Partial` or `Unknown`.
    #[must_use]
    pub fn status(&self) -> &str {
        self.text("/status")
    }

    /// What it says apart from its resources, such as the reason of a failed login.
    #[must_use]
    pub fn details(&self) -> Vec<String> {
        let named = [
            ("browser", "/unmapped/browser_ip"),
            ("mechanism", "/auth_protocol"),
            ("reason", "/status_detail"),
        ];
        let texts = named.into_iter().map(|(name, pointer)| (name, self.text(pointer)));
        let texts = texts.filter(|it| !it.1.is_empty());
        let count = self.json["count"].as_u64().filter(|it| *it > 1);
        (texts.map(|(name, text)| format!("{name}={}", Self::word(text))))
            .chain(count.map(|it| format!("events={it}")))
            .chain(self.part().map(|(number, count)| format!("part={number}/{count}")))
            .collect()
    }

    /// What it is about.
    pub fn resources(&self) -> impl Iterator<Item = Resource<'_>> {
        self.json["resources"].as_array().into_iter().flatten().map(|it| Resource {
            kind: it["type"].as_str().unwrap_or_default(),
            name: it["name"].as_str().unwrap_or_default(),
            data: &it["data"],
        })
    }

    /// `text` as it is, or in quotes if it is empty or has a space or an invisible character. A
    /// client's text can then neither act on a terminal nor pass for another field.
    #[must_use]
    pub fn word(text: &str) -> Cow<'_, str> {
        let quoted = format!("{text:?}");
        let is_plain = quoted.len() == text.len() + 2 && !text.is_empty() && !text.contains(' ');
        if is_plain { text.into() } else { quoted.into() }
    }
}

/// One of the things that an event is about.
#[derive(Clone, Copy)]
pub struct Resource<'a> {
    /// Such as `Topic`.
    pub kind: &'a str,
    /// Its name, which can be empty.
    pub name: &'a str,
    pub(crate) data: &'a Value,
}

impl<'a> Resource<'a> {
    /// `Success`, `Failure` or `Unknown`.
    #[must_use]
    pub fn status(self) -> &'a str {
        self.data["status"].as_str().unwrap_or_default()
    }

    /// Such as `partition=3 topic=orders offset: 1200 -> 950`.
    #[must_use]
    pub fn description(self) -> String {
        let mut words = Vec::from_iter(self.data["status_code"].as_str().map(text));
        let context = fields(self.data).filter(|it| !NOT_CONTEXT.contains(&it.0));
        words.extend(context.map(assigned));
        match (&self.data["old"], &self.data["new"]) {
            (old @ Value::Object(_), new @ Value::Object(_)) => {
                let names = BTreeSet::from_iter(fields(old).chain(fields(new)).map(|it| it.0));
                let changes = names.into_iter().map(|name| match old.get(name) {
                    Some(old) => format!("{}: {} -> {}", text(name), shown(old), shown(&new[name])),
                    None => assigned((name, &new[name])),
                });
                words.push(Vec::from_iter(changes).join(", "));
            }
            (old @ Value::Object(_), _) => {
                words.push("was".to_owned());
                words.extend(fields(old).map(assigned));
            }
            (_, new) => words.extend(fields(new).map(assigned)),
        }
        words.join(" ")
    }
}

fn fields(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(name, value)| (&**name, value))
}

fn assigned((name, value): (&str, &Value)) -> String {
    format!("{}={}", text(name), shown(value))
}

fn text(text: &str) -> String {
    Entry::word(text).into_owned()
}

fn shown(value: &Value) -> String {
    match value {
        Value::Null => "(none)".to_owned(),
        Value::String(it) => text(it),
        Value::Array(all) => format!("[{}]", Vec::from_iter(all.iter().map(shown)).join(",")),
        Value::Object(_) if value["hidden"] == true => "(hidden)".to_owned(),
        Value::Object(_) => {
            format!("{{{}}}", Vec::from_iter(fields(value).map(assigned)).join(" "))
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
