//! A dead letter: the record that its headers name, and what a copy of that record contains.
//!
//! Any producer can forge the headers, so they prove nothing.

use std::sync::Arc;

use super::sender::Contents;
use crate::client::consumer::RecordView;

/// The header of a copy that names its letter, as `TOPIC:PARTITION:OFFSET`.
const RESENT_FROM: &[u8] = b"__millrace.resent.from";

const SHARE_GROUPS: &str = "__dlq.errors.";
const SPRING: &str = "kafka_dlt-original-";

/// How the headers `topic`, `partition` and `offset` start, and how all others of their writer do.
const WRITERS: [(&str, &str); 4] = [
    (SHARE_GROUPS, SHARE_GROUPS),
    ("__connect.errors.", "__connect.errors."),
    ("__streams.errors.", "__streams.errors."),
    (SPRING, "kafka_dlt-"),
];

/// How far a producer's clock may be ahead of the broker that writes a letter for its record.
const CLOCK_AHEAD_MS: i64 = 60_000;

/// The record that a letter names.
#[derive(Default)]
pub(super) struct Origin {
    /// It is empty if the letter has no such header.
    pub(super) topic: Arc<str>,
    pub(super) partition: Option<i32>,
    pub(super) offset: Option<i64>,
    /// Whether the letter lacks the record's headers.
    is_of_share_group: bool,
}

impl Origin {
    /// A record that has failed again has several sets of headers, of which the last one counts.
    pub(super) fn of(record: &RecordView<'_>) -> Self {
        let starts = WRITERS.map(|it| it.0);
        let last = record.headers.filter_map(|(name, _)| {
            starts.into_iter().find(|it| name.strip_prefix(it.as_bytes()) == Some(b"topic"))
        });
        let Some(start) = last.last() else { return Self::default() };
        let header = |end: &str| {
            let is_named =
                |name: &[u8]| name.strip_prefix(start.as_bytes()) == Some(end.as_bytes());
            record.headers.filter(|it| is_named(it.0)).last()?.1
        };
        let number = |end| match (start, header(end)?) {
            (SPRING, bytes) => (bytes.try_into().map(i64::from_be_bytes))
                .or_else(|_| bytes.try_into().map(|it| i32::from_be_bytes(it).into()))
                .ok(),
            (_, text) => str::from_utf8(text).ok()?.parse::<i64>().ok(),
        };
        // No topic has a longer name.
        let topic = header("topic").filter(|it| it.len() < 250).unwrap_or_default();
        Self {
            topic: String::from_utf8_lossy(topic).into(),
            partition: number("partition").and_then(|it| it.try_into().ok()),
            offset: number("offset"),
            is_of_share_group: start == SHARE_GROUPS,
        }
    }
}

pub(super) struct Letter {
    pub(super) offset: i64,
    pub(super) origin: Origin,
    timestamp_ms: i64,
    contents: Contents,
}

impl Letter {
    pub(super) fn new(record: &RecordView<'_>) -> Self {
        let mut contents = contents(record);
        let is_added = |name: &[u8]| WRITERS.iter().any(|it| name.starts_with(it.1.as_bytes()));
        contents.headers.retain(|it| !is_added(&it.0));
        let RecordView { offset, timestamp_ms, .. } = *record;
        Self { offset, origin: Origin::of(record), timestamp_ms, contents }
    }

    /// Whether the original record may have something that the letter lacks.
    pub(super) fn is_incomplete(&self) -> bool {
        self.origin.is_of_share_group || self.contents.value.is_none()
    }

    /// The contents of the record at the letter's origin, unless it is another one. That happens if
    /// the topic was created again, or if the letter comes from another cluster.
    pub(super) fn original(&self, record: &RecordView<'_>) -> Option<Contents> {
        let is_same = match (self.contents.key.as_deref(), self.contents.value.as_deref()) {
            (None, None) => record.timestamp_ms <= self.timestamp_ms.saturating_add(CLOCK_AHEAD_MS),
            own => own == (record.key, record.value),
        };
        is_same.then(|| contents(record))
    }

    /// What to send for this letter of `partition`. A missing value makes a tombstone only if the
    /// `original` is one.
    pub(super) fn copy(
        self,
        original: Option<Contents>,
        partition: (&str, i32),
    ) -> Option<Contents> {
        let mut copy = original.or(Some(self.contents).filter(|it| it.value.is_some()))?;
        let place = format!("{}:{}:{}", partition.0, partition.1, self.offset);
        copy.headers.retain(|it| it.0 != RESENT_FROM);
        copy.headers.push((RESENT_FROM.to_vec(), Some(place.into())));
        Some(copy)
    }
}

fn contents(record: &RecordView<'_>) -> Contents {
    let headers = record.headers.map(|(name, value)| (name.to_vec(), value.map(Vec::from)));
    let [key, value] = [record.key, record.value].map(|it| it.map(Vec::from));
    Contents { key, value, headers: headers.collect() }
}
