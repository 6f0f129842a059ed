//! The records of ACLs, and the plans for creating and deleting them.

use std::{collections::BTreeSet, sync::Arc};

use super::too_many_changes;
use crate::{
    acl::{Acl, Entry, Filter, Operation, PatternType, PermissionType, ResourceType, check_host},
    limits::{
        ACL_SCANS_MAX, ACL_TEXT_BYTES_MAX, ACL_TOTAL_BYTES_MAX, ACLS_MAX, SECURITY_CHANGES_MAX,
    },
    meta::{
        command::{Outcome, Refusal},
        decoder::{Decoder, put_text},
        plan::Plan,
        record::Record,
        state::State,
    },
};

pub(in crate::meta) fn put(out: &mut Vec<u8>, acl: &Acl) {
    assert!(acl.check().is_ok(), "a record that cannot be read back would stop startup");
    let Entry { operation, permission, .. } = acl.entry;
    let codes = [acl.kind.code(), acl.pattern.code(), operation.code(), permission.code()];
    out.extend(codes.map(i8::cast_unsigned));
    acl.texts().into_iter().for_each(|text| put_text(out, text));
}

pub(in crate::meta) fn take(rest: &mut Decoder<'_>) -> Result<Acl, String> {
    let kind = rest.code("resource type", ResourceType::from_code)?;
    let pattern = rest.code("pattern type", PatternType::from_code)?;
    let operation = rest.code("operation", Operation::from_code)?;
    let permission = rest.code("permission type", PermissionType::from_code)?;
    let mut text = || rest.text(ACL_TEXT_BYTES_MAX).map(Arc::from);
    let (name, principal, host) = (text()?, text()?, text()?);
    let acl = Acl { kind, pattern, name, entry: Entry { principal, host, operation, permission } };
    acl.check().map(|()| acl)
}

impl State {
    pub(in crate::meta) fn plan_create_acls(&self, acls: &[Acl]) -> Result<Plan, Refusal> {
        let check = |acl: &Acl| acl.check().and_then(|()| check_host(&acl.entry.host));
        acls.iter().try_for_each(check).map_err(Refusal::InvalidRequest)?;
        let mut after = self.image().acls().clone();
        let new = acls.iter().filter(|acl| after.insert(acl));
        let records = new.take(SECURITY_CHANGES_MAX + 1).cloned().map(Record::AclCreated).collect();
        if after.count() > ACLS_MAX || after.text_bytes() > ACL_TOTAL_BYTES_MAX {
            return Err(Refusal::TooMany(format!(
                "A cluster can have at most {ACLS_MAX} ACLs, with {ACL_TOTAL_BYTES_MAX} bytes of \
                 names in total."
            )));
        }
        self.plan_security(records, Outcome::AclsCreated)
    }

    pub(in crate::meta) fn plan_delete_acls(&self, filters: &[Filter]) -> Result<Plan, Refusal> {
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
}
