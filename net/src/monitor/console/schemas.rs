//! The subjects of the schema registry, and the text of one version.

use serde_json::Value;

use super::{
    Viewer,
    refusal::{Refusal, Result},
    tables::{contains, paged},
};
use crate::registry::Browser;

fn required(registry: Option<&Browser>) -> Result<&Browser> {
    registry.ok_or_else(|| {
        Refusal::not_found("This node serves no schema registry. Set millrace.registry.listener.")
    })
}

/// The subjects whose name contains `filter`.
pub(super) fn subjects(
    registry: Option<&Browser>,
    viewer: &Viewer,
    filter: &str,
    page: usize,
) -> Result<Value> {
    let filter = contains(filter);
    Ok(required(registry)?.subjects(&viewer.caller(), filter, |names, row| paged(names, page, row)))
}

/// The latest version of `subject`, unless `version` is a number.
pub(super) fn version(
    registry: Option<&Browser>,
    viewer: &Viewer,
    subject: &str,
    version: &str,
) -> Result<Value> {
    let found = required(registry)?.version(&viewer.caller(), subject, version.parse().ok());
    found.map_err(|error| match error.status() {
        403 => Refusal::forbidden(error.message()),
        _ => Refusal::not_found("There is no such subject or version."),
    })
}
