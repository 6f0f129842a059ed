//! Client quotas in the metadata: their record, and what a change of them comes to.

use super::{
    command::Refusal,
    decoder::{Decoder, put_text},
    record::Record,
    state::State,
};
use crate::{
    limits,
    quota::{Alteration, Entity, Key, Name, Quotas, Values},
};

/// The first byte of a part of an entity.
const ABSENT: u8 = 0;
const DEFAULT: u8 = 1;
const NAMED: u8 = 2;

/// Appends an entity and its quotas.
pub(super) fn put(out: &mut Vec<u8>, entity: &Entity, values: &Values) {
    for part in [&entity.user, &entity.client_id, &entity.ip] {
        match part {
            None => out.push(ABSENT),
            Some(Name::Default) => out.push(DEFAULT),
            Some(Name::Of(name)) => {
                out.push(NAMED);
                put_text(out, name);
            }
        }
    }
    out.push(u8::try_from(values.iter().count()).expect("there are few keys"));
    for (key, value) in values.iter() {
        out.push(key.number());
        out.extend(value.to_bits().to_le_bytes());
    }
}

/// Takes an entity and its quotas from the front.
pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Record, String> {
    let [user, client_id, ip] = [part(rest)?, part(rest)?, part(rest)?];
    let entity = Entity { user, client_id, ip };
    entity.check()?;
    let [count] = rest.take()?;
    let mut values = Values::default();
    let mut last = None;
    for _ in 0..count {
        let [number] = rest.take()?;
        let key = Key::ALL.into_iter().find(|key| key.number() == number);
        let key = key.ok_or_else(|| format!("unknown quota key {number}"))?;
        if last.replace(key) >= Some(key) {
            return Err("quotas are not sorted".to_owned());
        }
        let value = f64::from_bits(u64::from_le_bytes(rest.take()?));
        key.check(value)?;
        values.set(key, Some(value));
    }
    Ok(Record::QuotasChanged { entity, values })
}

fn part(rest: &mut Decoder<'_>) -> Result<Option<Name>, String> {
    match rest.take()? {
        [ABSENT] => Ok(None),
        [DEFAULT] => Ok(Some(Name::Default)),
        [NAMED] => Ok(Some(Name::Of(rest.text(limits::QUOTA_NAME_BYTES_MAX)?))),
        [other] => Err(format!("unknown tag {other} in a quota entity")),
    }
}

impl State {
    /// The records of those entities whose quotas come out different.
    pub(super) fn plan_quotas(&self, alterations: &[Alteration]) -> Result<Vec<Record>, Refusal> {
        assert!(
            alterations.len() <= limits::QUOTA_ALTERATIONS_MAX,
            "they are one frame of the log"
        );
        let mut after = Quotas::clone(self.image().quotas());
        let mut records = Vec::new();
        for Alteration { entity, changes } in alterations {
            let before = after.of(entity.as_deref());
            let mut values = before;
            changes.iter().for_each(|(key, value)| values.set(*key, *value));
            if values != before {
                after.set(entity, values);
                records.push(Record::QuotasChanged { entity: entity.clone(), values });
            }
        }
        if after.len() > limits::QUOTA_ENTITIES_MAX.max(self.image().quotas().len()) {
            let most = limits::QUOTA_ENTITIES_MAX;
            let message =
                format!("Quotas can be set for at most {most} users, client IDs and IP addresses.");
            return Err(Refusal::InvalidRequest(message));
        }
        Ok(records)
    }
}
