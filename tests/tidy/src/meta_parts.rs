//! The structure of `engine/src/meta`: imports between its parts go one way.

use super::{Finding, Source, log_parts::check_order};

/// Each part may import only from the parts before it.
const PARTS: [&str; 8] =
    ["records", "image", "plans", "store", "writer", "local", "format", "stopped"];

/// A part of the metadata imports only from itself and from the parts before it.
pub(super) fn imports(source: &Source, findings: &mut Vec<Finding>) {
    check_order("engine/src/meta/", &PARTS, "meta-import", source, findings);
}
