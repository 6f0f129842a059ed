//! ACLs as `kafka-acls.sh` prints them, with control characters escaped, and as JSON.

use std::fmt;

use millrace_engine::{
    acl::{Acl, Entry, PatternFilter},
    text::escape_controls,
};

use super::flags::Pattern;
use crate::{failure::Outcome, json::Json, output::Output};

impl fmt::Display for Pattern<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = constant(match self.pattern {
            PatternFilter::Any => "Any",
            PatternFilter::Match => "Match",
            PatternFilter::Only(pattern) => pattern.name(),
        });
        let (kind, name) = (constant(self.kind.name()), escape_controls(self.name));
        write!(out, "ResourcePattern(resourceType={kind}, name={name}, patternType={pattern})")
    }
}

/// Turns `DescribeConfigs` into `DESCRIBE_CONFIGS`.
fn constant(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
    }
    text
}

/// One entry.
pub(crate) fn entry(entry: &Entry) -> String {
    format!(
        "(principal={}, host={}, operation={}, permissionType={})",
        escape_controls(&entry.principal),
        escape_controls(&entry.host),
        constant(entry.operation.name()),
        constant(entry.permission.name())
    )
}

/// An indented line for each entry.
pub(crate) fn entries<'e>(entries: impl Iterator<Item = &'e Entry>) -> String {
    entries.map(|it| format!("\t{}\n", entry(it))).collect()
}

fn pattern_of(acl: &Acl) -> Pattern<'_> {
    Pattern { kind: acl.kind, name: &acl.name, pattern: PatternFilter::Only(acl.pattern) }
}

/// Prints sorted ACLs, in a paragraph for each resource.
pub(crate) fn listing<'a>(output: &mut Output, acls: impl Iterator<Item = &'a Acl>) -> Outcome {
    let acls: Vec<&Acl> = acls.collect();
    acls.chunk_by(|one, next| pattern_of(one) == pattern_of(next)).try_for_each(|acls| {
        let lines = entries(acls.iter().map(|acl| &acl.entry));
        output.line(&format!("Current ACLs for resource `{}`:\n{lines}", pattern_of(acls[0])))
    })
}

/// One ACL as JSON.
pub(crate) fn object(acl: &Acl) -> Json {
    Json::Object(vec![
        ("resource_type", Json::from(constant(acl.kind.name()))),
        ("name", (*acl.name).into()),
        ("pattern_type", Json::from(constant(acl.pattern.name()))),
        ("principal", (*acl.entry.principal).into()),
        ("host", (*acl.entry.host).into()),
        ("operation", Json::from(constant(acl.entry.operation.name()))),
        ("permission_type", Json::from(constant(acl.entry.permission.name()))),
    ])
}
