//! All quotas that are set, and which of them holds for a client.

use std::{net::IpAddr, sync::Arc};

use super::{Entity, Key, Name, Values};

/// A change of one entity's quotas.
#[derive(Clone, Debug, PartialEq)]
pub struct Alteration {
    /// Whose.
    pub entity: Entity,
    /// The new value of each key that changes; `None` takes it away.
    pub changes: Vec<(Key, Option<f64>)>,
}

/// All quotas, by entity. A copy shares the entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Quotas {
    /// Ascending; none is without a value.
    entries: Vec<Arc<(Entity, Values)>>,
    /// How many entities have a quota of each key.
    counts: [usize; Key::ALL.len()],
}

/// The quota that holds for a client, and all those who share it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Limit<'a> {
    /// How much: per second, or in percent.
    pub(crate) value: f64,
    /// The user whose clients share it; `None` where all users do.
    pub(crate) user: Option<&'a str>,
    /// The client id whose connections share it; `None` where all do.
    pub(crate) client_id: Option<&'a str>,
}

impl Quotas {
    /// How many entities have quotas.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no quota at all.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether anybody has a quota of this key.
    pub(crate) fn limits(&self, key: Key) -> bool {
        self.counts[usize::from(key.number())] > 0
    }

    /// All entities with their quotas, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (&Entity, &Values)> {
        self.entries.iter().map(|entry| (&entry.0, &entry.1))
    }

    /// The quotas of exactly this entity.
    #[must_use]
    pub fn of(&self, entity: Entity<&str>) -> Values {
        self.place(entity).map_or_else(|_| Values::default(), |at| self.entries[at].1)
    }

    /// Gives an entity these quotas in place of those it had; none takes it out.
    pub(crate) fn set(&mut self, entity: &Entity, values: Values) {
        let place = self.place(entity.as_deref());
        let before = place.map_or_else(|_| Values::default(), |at| self.entries[at].1);
        before.iter().for_each(|(key, _)| self.counts[usize::from(key.number())] -= 1);
        values.iter().for_each(|(key, _)| self.counts[usize::from(key.number())] += 1);
        match place {
            Ok(at) if values.is_empty() => drop(self.entries.remove(at)),
            Ok(at) => self.entries[at] = Arc::new((entity.clone(), values)),
            Err(_) if values.is_empty() => {}
            Err(at) => self.entries.insert(at, Arc::new((entity.clone(), values))),
        }
    }

    fn place(&self, entity: Entity<&str>) -> Result<usize, usize> {
        self.entries.binary_search_by(|entry| entry.0.as_deref().cmp(&entity))
    }

    /// The quota of `key` that holds for a client, the most particular first, in the order of
    /// Kafka's `ClientQuotaManager`. Who gives no client id, or an empty one, has the quotas of
    /// users alone.
    pub(crate) fn limit<'a>(
        &self,
        key: Key,
        user: &'a str,
        client_id: &'a str,
    ) -> Option<Limit<'a>> {
        if !self.limits(key) {
            return None;
        }
        let named = Some(client_id).filter(|client_id| !client_id.is_empty());
        for owner in [Some(Name::Of(user)), Some(Name::Default), None] {
            for client in [named.map(Name::Of), named.map(|_| Name::Default), None] {
                if let Some(value) = self.of(Entity::client(owner, client)).get(key) {
                    // Who has a default has it alone.
                    let (user, client_id) = (owner.map(|_| user), client.and(named));
                    return Some(Limit { value, user, client_id });
                }
            }
        }
        None
    }

    /// How many connections per second an address may make, by its own quota or the default.
    pub(crate) fn connection_rate(&self, address: IpAddr) -> Option<f64> {
        let key = Key::ConnectionCreationRate;
        if !self.limits(key) {
            return None;
        }
        let (address, text) = (address.to_canonical(), address.to_canonical().to_string());
        let of = |ip| self.of(Entity { ip: Some(ip), ..Entity::default() }).get(key);
        // Some addresses of IPv6 can be written in many ways.
        let is_same = |entity: &Entity| match &entity.ip {
            Some(Name::Of(ip)) => ip.parse().is_ok_and(|ip: IpAddr| ip.to_canonical() == address),
            _ => false,
        };
        let other = || {
            let mut all = self.iter().filter(|_| address.is_ipv6());
            all.find(|(entity, _)| is_same(entity)).and_then(|(_, values)| values.get(key))
        };
        of(Name::Of(text.as_str())).or_else(other).or_else(|| of(Name::Default))
    }
}
