//! Copies client quotas. Each copied one has a note, and the target's own are never changed.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::types::lean::LeanSort;
use millrace_net::{
    client::{
        admin::{Admin, QuotaEntity, QuotaKind, QuotaName},
        error::Result,
    },
    wire::{ApiKey, ErrorCode},
};

use super::{Policy, notes::Notes};

/// One quota of one entity. Without a value it is to be removed.
#[derive(Debug)]
struct Quota {
    entity: QuotaEntity,
    name: String,
    value: Option<f64>,
}

/// What it takes to give the target the source's quotas, by the key of each one's note.
#[derive(Debug)]
pub(crate) struct Changes(BTreeMap<String, Quota>);

impl Changes {
    /// Compares the two sides. Adds a line to `withheld` for each difference that will remain.
    pub(crate) fn find(
        (source, target): (&mut Admin, &mut Admin),
        notes: &Notes,
        policy: &Policy,
        withheld: &mut Vec<String>,
    ) -> Result<Self> {
        let current = list(target).map_err(|it| it.during("quotas of the target"))?;
        let known = BTreeSet::from_iter(current.keys().cloned());
        let mut wanted = list(source).map_err(|it| it.during("quotas of the source"))?;
        for (key, ours) in current {
            match (wanted.remove(&key), notes.get(&key)) {
                (Some(theirs), _) if theirs.value == ours.value => {}
                (Some(theirs), Some(_)) if theirs.value < ours.value && !policy.may_restrict() => {
                    withheld.push(format!("{key} is not lowered, because clients have moved here"));
                }
                (Some(theirs), Some(_)) => drop(wanted.insert(key, theirs)),
                (Some(_), None) => {
                    withheld.push(format!("{key} is not copied: the target has its own"))
                }
                (None, Some(_)) if policy.may_restrict() => {
                    wanted.insert(key, Quota { value: None, ..ours });
                }
                (None, Some(_)) => withheld.push(format!("{key} {}", super::KEPT)),
                (None, None) => {}
            }
        }
        if !policy.may_restrict() {
            let new = wanted.extract_if(.., |key, _| !known.contains(key));
            withheld.extend(
                new.map(|(key, _)| format!("{key} is not added, because clients have moved here")),
            );
        }
        Ok(Self(wanted))
    }

    /// Changes the target. Adds a line to `withheld` for each quota that it finds invalid.
    pub(crate) fn apply(
        self,
        target: &mut Admin,
        notes: &mut Notes,
        withheld: &mut Vec<String>,
    ) -> Result<()> {
        notes.write(target, self.0.keys().map(|key| (key.clone(), Some(String::new()))))?;
        for (key, Quota { entity, name, value }) in self.0 {
            match target.alter_quotas(&entity, &[(name, value)]) {
                Err(error) if error.code() == ErrorCode::InvalidRequest => {
                    withheld.push(format!("{key} is not copied: {error}"));
                }
                Err(error) => return Err(error.during(&key)),
                Ok(()) => notes.write(target, value.is_none().then_some((key, None)))?,
            }
        }
        Ok(())
    }
}

fn list(admin: &mut Admin) -> Result<BTreeMap<String, Quota>> {
    use QuotaKind::{ClientId, Ip, User};
    let mut quotas = BTreeMap::new();
    if !admin.supports(ApiKey::DescribeClientQuotas)? {
        return Ok(quotas);
    }
    for kinds in [&[User][..], &[ClientId], &[User, ClientId], &[Ip]] {
        let found = match admin.describe_quotas(&Vec::from_iter(kinds.iter().map(|it| (*it, None))))
        {
            // The broker has no quotas of this kind.
            Err(error) if error.code() == ErrorCode::UnsupportedVersion => continue,
            found => found?,
        };
        for mut it in found {
            it.entity.lean_sort_by_key(|(kind, _)| kind.name());
            for (name, value) in it.values {
                let key = key(&it.entity, &name);
                quotas.insert(key, Quota { entity: it.entity.clone(), name, value: Some(value) });
            }
        }
    }
    Ok(quotas)
}

fn key(entity: &QuotaEntity, name: &str) -> String {
    let parts = entity.iter().map(|(kind, name)| match name {
        QuotaName::Of(name) => format!("{} '{}'", kind.name(), name.replace('\'', "''")),
        QuotaName::Default => format!("the default {}", kind.name()),
    });
    format!("quota {name} of {}", Vec::from_iter(parts).join(" and "))
}
