//! The Activity view: one bounded step backwards through a partition of the audit log.
//!
//! The node keeps nothing between requests. The page joins their events and sequence numbers.

use std::{collections::VecDeque, ops::Range, time::Instant};

use millrace_engine::{acl::Operation, meta::AUDIT_TOPIC};
use serde_json::{Value, json};

use super::{
    Viewer,
    changes::undos,
    records::optional,
    refusal::{Refusal, Result},
};
use crate::{
    activity::{Entry, Filter, Kind, Reader, Resource, whole},
    admin::Request,
    client::admin::Admin,
    limits::{CONSOLE_FETCH_BYTES, CONSOLE_RECORDS, CONSOLE_ROWS, CONSOLE_SCAN_TIME},
};

/// The number of offsets that a step reads first.
const FIRST_WINDOW: i64 = 64;

pub(super) struct Step {
    viewer: Viewer,
    reader: Reader,
    partition: i32,
    /// The offsets that the page lacks.
    wanted: Range<i64>,
}

impl Step {
    /// From the filter's parameters, the `partition`, and the offsets `from` and `before`.
    pub(super) fn new(viewer: Viewer, request: &Request<'_>) -> Result<Self> {
        viewer.require_own_acls()?;
        // The record viewer's switch guards a user's topic of the same name.
        let topic = viewer.topic(Operation::Read, AUDIT_TOPIC);
        if viewer.image().topic(AUDIT_TOPIC).is_none_or(|it| !viewer.image().is_audit_log(it)) {
            return Err(Refusal::not_found(
                "This cluster has no audit log. To turn it on, set millrace.audit.enable=true.",
            ));
        }
        topic?;
        let kind = optional(request, "kind")?.unwrap_or(Kind::Change);
        let filter = Filter {
            kinds: vec![kind],
            since_ms: optional::<i64>(request, "since")?.map(|it| it.max(0)),
            until_ms: optional(request, "until")?,
            user: optional(request, "user")?,
            resource: optional(request, "resource")?,
            outcome: optional(request, "outcome")?,
        };
        let reader = Reader { filter, ..Reader::default() };
        let wanted = optional(request, "from")?.unwrap_or(0)
            ..optional(request, "before")?.unwrap_or(i64::MAX);
        let partition = optional(request, "partition")?.filter(|it| kind.partitions().contains(it));
        Ok(Self { viewer, reader, partition: partition.unwrap_or(kind.partitions()[0]), wanted })
    }

    /// The newest events of the wanted offsets. The step has read those from `before` to `end`.
    pub(super) fn run(mut self, admin: &mut Admin) -> Result<Value> {
        let deadline = Instant::now() + CONSOLE_SCAN_TIME;
        let log = self.reader.offsets(admin, self.partition)?;
        let (start, end) = (log.start.max(self.wanted.start), log.end.min(self.wanted.end));
        let (mut before, mut size, mut found) = (end, FIRST_WINDOW, Vec::<Entry>::new());
        while before > start && found.len() < CONSOLE_ROWS {
            let (from, bytes) = (start.max(before - size), self.reader.bytes);
            let room = CONSOLE_ROWS - found.len();
            let newest = self.newest(admin, from..before, room)?;
            before = newest.front().filter(|_| newest.len() == room).map_or(from, |it| it.offset);
            found.extend(newest.into_iter().rev());
            // A window grows until it fills a fetch.
            if i32::try_from(self.reader.bytes - bytes).is_ok_and(|it| it < CONSOLE_FETCH_BYTES / 4)
            {
                size = size.saturating_mul(2);
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        let mut events: Vec<Value> = Vec::new();
        for entry in found {
            if events.iter().all(|it| it["id"] != entry.id()) {
                events.push(self.row(&whole(admin, entry, &log)?));
            }
        }
        let spans = self.reader.sequences.spans().map(|(run, it)| {
            json!({
                "run": run, "node": it.node,
                "first": it.first, "last": it.last, "firstMs": it.first_ms, "lastMs": it.last_ms,
            })
        });
        Ok(json!({
            "events": events,
            "spans": Vec::from_iter(spans),
            "unreadable": self.reader.unreadable,
            "before": before,
            "end": end,
            "isDone": before <= start,
            "isOn": self.viewer.image().is_auditing(),
        }))
    }

    /// The last `count` events at `offsets` that match.
    fn newest(
        &mut self,
        admin: &mut Admin,
        mut offsets: Range<i64>,
        count: usize,
    ) -> Result<VecDeque<Entry>> {
        let mut newest = VecDeque::new();
        while !offsets.is_empty() {
            newest.extend(self.reader.read(admin, self.partition, &mut offsets)?);
            newest.drain(..newest.len().saturating_sub(count));
        }
        Ok(newest)
    }

    fn row(&self, entry: &Entry) -> Value {
        let matching = || self.reader.filter.resources(entry);
        let shown = Vec::from_iter(matching().take(CONSOLE_RECORDS));
        let resource = |it: &Resource<'_>| {
            let text = it.description();
            json!({ "type": it.kind, "name": it.name, "status": it.status(), "text": text })
        };
        json!({
            "id": entry.id(),
            "offset": entry.offset,
            "timeMs": entry.time_ms(),
            "writtenMs": entry.written_ms,
            "user": entry.user(),
            "address": entry.address(),
            "client": entry.text("/actor/app_name"),
            "node": entry.node(),
            "operation": entry.operation(),
            "status": entry.status(),
            "details": entry.details(),
            "resources": Vec::from_iter(shown.iter().map(resource)),
            "resourceCount": matching().count(),
            "undos": undos(self.viewer.image(), entry, &shown),
        })
    }
}
