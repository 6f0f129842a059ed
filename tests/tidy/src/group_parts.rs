//! The structure of `engine/src/group`: imports between its parts go one way.

use super::{Finding, Source, log_parts::check_order};

/// Each part may import only from the parts before it.
const PARTS: [&str; 25] = [
    "state",
    "values",
    "subscription",
    "topics",
    "assignor",
    "record",
    "memory",
    "pace",
    "call",
    "work",
    "actions",
    "context",
    "offsets",
    "member",
    "members",
    "classic",
    "consumer",
    "share",
    "streams",
    "entry",
    "coordinator",
    "request",
    "share_requests",
    "streams_requests",
    "restored",
];

/// A part of the group coordinator imports only from itself and from the parts before it.
pub(super) fn imports(source: &Source, findings: &mut Vec<Finding>) {
    check_order("engine/src/group/", &PARTS, "group-import", source, findings);
}
