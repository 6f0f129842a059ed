//! The encoding of client quotas.

use super::decoder::{Decoder, put_text};
use crate::{
    limits,
    quota::{Entity, Key, Name, Values},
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
pub(super) fn take(rest: &mut Decoder<'_>) -> Result<(Entity, Values), String> {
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
    Ok((entity, values))
}

fn part(rest: &mut Decoder<'_>) -> Result<Option<Name>, String> {
    match rest.take()? {
        [ABSENT] => Ok(None),
        [DEFAULT] => Ok(Some(Name::Default)),
        [NAMED] => Ok(Some(Name::Of(rest.text(limits::QUOTA_NAME_BYTES_MAX)?))),
        [other] => Err(format!("unknown tag {other} in a quota entity")),
    }
}
