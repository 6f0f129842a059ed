//! Deletes versions and subjects: softly, which keeps their IDs readable, and then permanently.

use std::collections::BTreeSet;

use millrace_engine::acl::Operation::Delete;
use serde_json::json;

use super::{Answer, Call, Decision, parse_version};
use crate::registry::{
    error::{
        Error, IS_REFERENCED, NOT_PERMITTED, SUBJECT_IS_DELETED, SUBJECT_IS_NOT_DELETED,
        VERSION_IS_DELETED, VERSION_IS_NOT_DELETED,
    },
    record::{Key, Record, Setting},
    store::{Place, ids_record},
    subject::{context_of, name_of},
};

impl Call<'_> {
    pub(super) fn delete_version(&self, subject: &str, text: &str) -> Decision {
        self.caller.require(Delete, subject)?;
        let is_permanent = self.request.flag("permanent");
        let text = &self.changed.map_or_else(|| text.to_owned(), |it| it.to_string());
        let with_deleted = is_permanent || parse_version(text)?.is_some();
        let (number, version) = self.named_version(subject, text, with_deleted)?;
        let what = format!("Version {number} of subject '{subject}'");
        check_order(&what, version.is_deleted, is_permanent, VERSION_CODES)?;
        self.check_deletion(subject, &[number].into(), is_permanent)?;
        let records = match is_permanent {
            true => self.erase(subject, &[number].into()),
            false => vec![version.record(subject, number, true)],
        };
        Ok(Answer { changes: Some(number), ..Answer::after(records, &number.into()) })
    }

    pub(super) fn delete_subject(&self, subject: &str) -> Decision {
        self.caller.require(Delete, subject)?;
        let is_permanent = self.request.flag("permanent");
        let meant = |with_deleted| {
            let all = self.versions(subject, with_deleted).map(|it| it.0);
            all.filter(|number| self.changed.is_none_or(|it| *number <= it))
        };
        let last = meant(true).next_back().ok_or_else(|| Error::no_subject(subject))?;
        let is_deleted = meant(false).next().is_none();
        check_order(&format!("Subject '{subject}'"), is_deleted, is_permanent, SUBJECT_CODES)?;
        let numbers = meant(is_permanent).collect();
        self.check_deletion(subject, &numbers, is_permanent)?;
        let mut records = self.store.tombstones_of_cleared(subject);
        if is_permanent {
            records.extend(self.erase(subject, &numbers));
        } else {
            // It names the last of all versions, because compaction removes the previous one.
            let value = json!({ "subject": subject, "version": last });
            records.push(Key::DeleteSubject(subject.to_owned()).with(&value));
        }
        Ok(Answer { changes: Some(last), ..Answer::after(records, &json!(numbers)) })
    }

    /// The highest ID is saved, because its only record may be among these. The subject's settings
    /// go with its last version.
    fn erase(&self, subject: &str, numbers: &BTreeSet<i32>) -> Vec<Record> {
        let context = self.store.context(context_of(subject));
        let saved = ids_record(context_of(subject), context.highest_id, context.loss.as_ref());
        let keys = numbers.iter().map(|number| Key::Schema(subject.to_owned(), *number));
        let mut records = vec![saved];
        records.extend(keys.flat_map(|key| self.store.tombstones(&key)));
        if numbers.len() == self.store.versions(subject).len() && !name_of(subject).is_empty() {
            for setting in [Setting::Config, Setting::Mode] {
                records.extend(self.store.tombstones_of_setting(setting, subject));
            }
        }
        records
    }

    fn check_deletion(
        &self,
        subject: &str,
        numbers: &BTreeSet<i32>,
        is_permanent: bool,
    ) -> Result<(), Error> {
        self.check_writable(subject)?;
        let stays = |place: &&Place| place.0 != subject || !numbers.contains(&place.1);
        for (number, version) in self.versions(subject, true).filter(|it| numbers.contains(&it.0)) {
            // A soft-deleted schema is still read by its ID, and needs its references for that.
            let counts = |place: &&Place| {
                is_permanent || self.store.version(place).is_some_and(|it| !it.is_deleted)
            };
            let place = (subject.to_owned(), number);
            if let Some(referrer) = self.store.referrers(&place).filter(stays).find(counts) {
                let how = if is_permanent { " permanently" } else { "" };
                let message = format!(
                    "Version {number} of subject '{subject}' is referenced by {}. Delete that{how} \
                     first.",
                    self.describe(referrer)
                );
                return Err(Error::new(IS_REFERENCED, message));
            }
            let Some(id) = self.store.registered(context_of(subject), version.id) else { continue };
            let is_rival = |place: &&Place| {
                self.store.version(place).is_some_and(|it| !it.schema.has_same_text(&id.schema))
            };
            let is_winner = version.schema.has_same_text(&id.schema);
            if let Some(rival) = id.places.iter().filter(stays).find(is_rival).filter(|_| is_winner)
            {
                let message = format!(
                    "Another registry has given the ID {} to a second text, which would take it \
                     over. Delete {} permanently first.",
                    version.id,
                    self.describe(rival)
                );
                return Err(Error::new(NOT_PERMITTED, message));
            }
        }
        Ok(())
    }

    fn describe(&self, (subject, version): &Place) -> String {
        match self.caller.sees(subject) {
            true => format!("version {version} of subject '{subject}'"),
            false => "a version of another subject".to_owned(),
        }
    }
}

/// The codes for something that is soft-deleted already, and for something that is not.
const VERSION_CODES: [u32; 2] = [VERSION_IS_DELETED, VERSION_IS_NOT_DELETED];
const SUBJECT_CODES: [u32; 2] = [SUBJECT_IS_DELETED, SUBJECT_IS_NOT_DELETED];

/// A permanent deletion follows a soft one.
fn check_order(
    what: &str,
    is_deleted: bool,
    is_permanent: bool,
    codes: [u32; 2],
) -> Result<(), Error> {
    match (is_deleted, is_permanent) {
        (true, false) => Err(Error::new(
            codes[0],
            format!("{what} was soft deleted. Set permanent=true to delete it permanently."),
        )),
        (false, true) => Err(Error::new(
            codes[1],
            format!("{what} must be soft deleted before it can be deleted permanently."),
        )),
        _ => Ok(()),
    }
}
