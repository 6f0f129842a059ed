//! The keys of encrypted fields, as they are stored. Clients make and wrap them.
//!
//! A key-encryption key (KEK) is the name of a key in a KMS. A data-encryption key (DEK) encrypts
//! the fields of one subject, and is stored only as its KEK has wrapped it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::record::{Fields, number};

/// A subject has separate DEKs for each of these. The first is the default.
pub(super) const ALGORITHMS: [&str; 3] = ["AES256_GCM", "AES128_GCM", "AES256_SIV"];

/// A KEK sorts right before its DEKs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyId {
    pub(super) kek: String,
    /// `None` for the KEK itself.
    pub(super) dek: Option<Dek>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Dek {
    pub(super) subject: String,
    pub(super) algorithm: String,
    pub(super) version: i32,
}

impl KeyId {
    pub(super) fn of_kek(name: &str) -> Self {
        Self { kek: name.to_owned(), dek: None }
    }

    /// From a record's key, which may also be one of Confluent's topic `_dek_registry_keys`.
    pub(super) fn parse(key: &Fields) -> Option<Self> {
        let text = |name| key.get(name)?.as_str().map(str::to_owned);
        match text("keytype").or_else(|| text("type"))?.as_str() {
            "KEK" => Some(Self { kek: text("name")?, dek: None }),
            "DEK" => {
                let version = number(key, "version")?;
                let dek = Dek { subject: text("subject")?, algorithm: text("algorithm")?, version };
                Some(Self { kek: text("kekName")?, dek: Some(dek) })
            }
            _ => None,
        }
    }

    /// The key of its record.
    pub(super) fn encode(&self) -> String {
        let kek = Value::from(&*self.kek);
        let Some(Dek { subject, algorithm, version }) = &self.dek else {
            return format!(r#"{{"keytype":"KEK","name":{kek},"magic":0}}"#);
        };
        let [subject, algorithm] = [subject, algorithm].map(|it| Value::from(&**it));
        let dek = format!(r#""subject":{subject},"algorithm":{algorithm},"version":{version}"#);
        format!(r#"{{"keytype":"DEK","kekName":{kek},{dek},"magic":0}}"#)
    }
}

/// The value of each key, with the memory that it takes.
#[derive(Debug, Default)]
pub(super) struct Keys(BTreeMap<KeyId, (Fields, usize)>);

impl Keys {
    /// Returns the memory of the value that it replaces.
    pub(super) fn put(&mut self, id: &KeyId, fields: Fields, bytes: usize) -> usize {
        self.0.insert(id.clone(), (fields, bytes)).map_or(0, |it| it.1)
    }

    /// Returns the memory that the value took.
    pub(super) fn remove(&mut self, id: &KeyId) -> usize {
        self.0.remove(id).map_or(0, |it| it.1)
    }

    pub(super) fn get(&self, id: &KeyId) -> Option<&Fields> {
        self.0.get(id).map(|it| &it.0)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn keks(&self) -> impl Iterator<Item = (&str, &Fields)> {
        self.0.iter().filter(|it| it.0.dek.is_none()).map(|(id, it)| (id.kek.as_str(), &it.0))
    }

    /// The DEKs that `kek` has wrapped, in the order of their subjects, algorithms and versions.
    pub(super) fn deks<'a>(&'a self, kek: &'a str) -> impl Iterator<Item = (&'a Dek, &'a Fields)> {
        let own = self.0.range(KeyId::of_kek(kek)..).take_while(move |it| it.0.kek == kek);
        own.filter_map(|(id, it)| Some((id.dek.as_ref()?, &it.0)))
    }

    /// Those of them that have this subject and this algorithm.
    pub(super) fn versions(
        &self,
        kek: &str,
        subject: &str,
        algorithm: &str,
    ) -> Vec<(&Dek, &Fields)> {
        let bound = |version| {
            let dek = Dek { subject: subject.to_owned(), algorithm: algorithm.to_owned(), version };
            KeyId { kek: kek.to_owned(), dek: Some(dek) }
        };
        let own = self.0.range(bound(i32::MIN)..=bound(i32::MAX));
        own.filter_map(|(id, it)| Some((id.dek.as_ref()?, &it.0))).collect()
    }
}

pub(super) fn is_deleted(key: &Fields) -> bool {
    key.get("deleted").is_some_and(|it| *it == true)
}
