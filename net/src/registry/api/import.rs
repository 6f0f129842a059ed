//! Imports a schema with the ID and the version that it has in another registry.
//!
//! That registry has accepted it, so it is not validated, compared, normalized or merged.

use std::sync::Arc;

use super::{Call, Decision, register::not_permitted};
use crate::registry::{
    jobs::{Document, Stop, Task},
    schema::{PROTOBUF, Schema, parse_guid},
    store::Version,
    subject::context_of,
};

impl Call<'_> {
    pub(super) fn import(&self, subject: &str, id: i32) -> Decision {
        self.caller.require_cluster()?;
        let submission = self.request.submission()?;
        let new = self.resolved(subject, &submission.schema)?;
        let schema = match self.store.registered(context_of(subject), id) {
            Some(taken) if self.is_same(&new, &taken.schema)? => taken.schema.clone(),
            Some(_) => {
                return Err(not_permitted(format!(
                    "ID {id} belongs to another schema, until that is deleted permanently."
                )));
            }
            None => {
                let guid = submission.guid.as_deref().and_then(parse_guid);
                Self::sized(new.schema.with_text(self.imported_text(&new)?).with_guid(guid))?
            }
        };
        let number = match submission.version.filter(|it| *it > 0) {
            Some(number) => number,
            None => match self.versions(subject, false).rfind(|it| it.1.id == id) {
                Some((number, _)) => number,
                None => self.next_version(subject)?,
            },
        };
        match self.store.versions(subject).get(&number) {
            Some(other) if other.id != id => Err(not_permitted(format!(
                "Version {number} of subject '{subject}' has the ID {}, until it is deleted \
                 permanently.",
                other.id
            ))),
            Some(known) if !known.is_deleted => self.registered_as(subject, (number, known)),
            _ => {
                self.check_new(subject)?;
                let version = Version::new(id, schema, self.request.arrival_ms);
                self.store_version(subject, (number, &version), Vec::new())
            }
        }
    }

    fn is_same(&self, new: &Document, taken: &Arc<Schema>) -> Result<bool, Stop> {
        Ok(new.schema.contract() == taken.contract()
            && self.find(new, [((), taken)].into_iter())?.is_some())
    }

    /// A text stays as it is, so that its GUID does, even if our parsers cannot read it. Only a
    /// descriptor is printed.
    fn imported_text<'a>(&'a self, new: &'a Document) -> Result<&'a str, Stop> {
        let text = new.schema.text();
        match new.schema.kind() == PROTOBUF && !text.contains(['{', ';']) {
            true => Ok(&self.evidence.of(Task::Identify, new)?.text),
            false => Ok(text),
        }
    }
}
