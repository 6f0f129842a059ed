//! Plans changes to ACLs and SCRAM credentials.

use std::collections::BTreeSet;

use super::{
    command::{Outcome, Refusal},
    plan::{Plan, PlanOutcome},
};
use crate::{
    acl::{Acl, Filter, check_host},
    config::MetadataLimits,
    limits::{
        ACL_SCANS_MAX, ACLS_MAX, SCRAM_RECORD_BYTES, SCRAM_TOTAL_BYTES_MAX,
        SECURITY_CHANGES_BYTES_MAX, SECURITY_CHANGES_MAX,
    },
    meta::{
        image::{Image, state::State},
        records::{
            record::Record,
            replicated::encode_records,
            scram::{CredentialChange, DECOY_USER},
        },
    },
};

/// The protocol level that has these records.
const LEVEL: u16 = 3;

impl State {
    pub(super) fn plan_create_acls(&self, acls: &[Acl]) -> Result<Plan, Refusal> {
        let check = |acl: &Acl| acl.check().and_then(|()| check_host(&acl.entry.host));
        acls.iter().try_for_each(check).map_err(Refusal::InvalidRequest)?;
        let mut after = self.image().acls().clone();
        let new = acls.iter().filter(|acl| after.insert(acl));
        let records = new.take(SECURITY_CHANGES_MAX + 1).cloned().map(Record::AclCreated).collect();
        let MetadataLimits { acls: most, acl_bytes, .. } = self.broker().metadata_limits();
        let has_grown = after.count() > self.image().acls().count();
        if has_grown && (after.count() > most || after.text_bytes() > acl_bytes) {
            return Err(Refusal::TooMany(format!(
                "A cluster can have at most {most} ACLs, with {acl_bytes} bytes of names in total. \
                 Raise millrace.max.acls."
            )));
        }
        self.plan_security(records, Outcome::AclsCreated)
    }

    pub(super) fn plan_delete_acls(&self, filters: &[Filter]) -> Result<Plan, Refusal> {
        if filters.iter().filter(|filter| filter.name.is_none()).count() > ACL_SCANS_MAX {
            return Err(Refusal::TooMany(format!(
                "One request can have at most {ACL_SCANS_MAX} filters without a resource name."
            )));
        }
        let (mut matches, mut left) = (Vec::new(), SECURITY_CHANGES_MAX);
        let mut comparisons = 0;
        for filter in filters {
            comparisons += self.image().acls().comparisons(filter);
            if comparisons > ACL_SCANS_MAX * ACLS_MAX {
                return Err(Refusal::TooMany("Send fewer filters in one request.".into()));
            }
            let found: Vec<_> = self.image().acls().matching(filter).take(left + 1).collect();
            left = left.checked_sub(found.len()).ok_or_else(too_many_changes)?;
            matches.push(found);
        }
        let distinct: BTreeSet<_> = matches.iter().flatten().cloned().collect();
        let records = distinct.into_iter().map(Record::AclDeleted).collect();
        self.plan_security(records, Outcome::AclsDeleted(matches))
    }

    pub(in crate::meta) fn plan_credentials(
        &self,
        changes: &[CredentialChange],
    ) -> Result<Plan, Refusal> {
        let (mut after, mut records, mut existed) = (self.image().clone(), Vec::new(), Vec::new());
        for change in changes {
            change.check().map_err(Refusal::InvalidRequest)?;
            let before = after.stored_credential(&change.user, change.mechanism);
            existed.push(before.is_some());
            // Several brokers may propose a decoy secret at once. The first one stays.
            let is_fixed = change.user == DECOY_USER && before.is_some();
            if !is_fixed && before != change.credential.as_ref() {
                after.set_credential(change);
                records.push(Record::CredentialChanged(change.clone()));
            }
        }
        self.check_credential_limits(&after)?;
        self.plan_security(records, Outcome::CredentialsAltered(existed))
    }

    /// Above a lowered limit, credentials can still be replaced and deleted.
    fn check_credential_limits(&self, after: &Image) -> Result<(), Refusal> {
        let most = self.broker().metadata_limits().scram_credentials;
        if after.scram_credentials().count() > most.max(self.image().scram_credentials().count()) {
            return Err(Refusal::TooMany(format!(
                "A cluster can have at most {most} SCRAM credentials. Raise \
                 millrace.max.scram.entries."
            )));
        }
        let sizes = after.scram_credentials().map(|(user, _, it)| {
            let keys_bytes = it.stored_key.len() + it.server_key.len();
            SCRAM_RECORD_BYTES + user.len() + it.salt.len() + keys_bytes
        });
        if sizes.sum::<usize>() > SCRAM_TOTAL_BYTES_MAX {
            return Err(Refusal::TooMany(format!(
                "SCRAM credentials can have at most {SCRAM_TOTAL_BYTES_MAX} bytes in total."
            )));
        }
        Ok(())
    }

    /// The plan for `records`. The protocol level rises with the first of them, so a log
    /// without them stays readable for older releases.
    fn plan_security(&self, mut records: Vec<Record>, outcome: Outcome) -> Result<Plan, Refusal> {
        if records.len() > SECURITY_CHANGES_MAX
            || encode_records(&records).len() > SECURITY_CHANGES_BYTES_MAX
        {
            return Err(too_many_changes());
        }
        if self.image().protocol_level() < LEVEL && !records.is_empty() {
            if self.check_level(LEVEL).is_err() {
                let message = "ACLs and SCRAM credentials can be stored once every node of the \
                               cluster runs a release that supports them.";
                return Err(Refusal::Unsupported(message.to_owned()));
            }
            records.insert(0, Record::ProtocolLevel(LEVEL));
        }
        Ok(Plan { records, validate_only: false, answer: PlanOutcome::Known(outcome) })
    }
}

fn too_many_changes() -> Refusal {
    Refusal::TooMany(format!(
        "One request can change at most {SECURITY_CHANGES_MAX} ACLs or credentials, with \
         {SECURITY_CHANGES_BYTES_MAX} bytes in total."
    ))
}

#[cfg(test)]
mod tests;
