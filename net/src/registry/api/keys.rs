//! `/dek-registry/v1/keks`: the keys with which clients encrypt fields. No KMS is called.
//!
//! A DEK has the permissions of its subject, and a KEK those of a subject with its name. A user who
//! may read a DEK may read its KEK too. Only `rewrap` replaces a DEK, because records depend on it.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::acl::Operation::{AlterConfigs, Delete, Describe, Write};
use serde_json::{Value, json};

use super::{Answer, Call, Decision, checked, parse_version, settings::choose, unknown_path};
use crate::{
    limits::{ENCRYPTION_KEY_BYTES, REGISTRY_VERSIONS, SUBJECT_BYTES},
    registry::{
        error::{
            Error, INVALID_KEY, KEK_IS_DELETED, KEY_EXISTS, KEY_IS_NOT_DELETED, KEY_IS_REFERENCED,
            KEY_NOT_FOUND, TOO_MANY_KEYS,
        },
        keys::{ALGORITHMS, Dek, KeyId, is_deleted},
        record::{Fields, Key, Setting},
        request::{field, refuse_other_fields},
        subject::{context_of, qualified},
    },
};

const KEK_FIELDS: [&str; 7] = ["name", "kmsType", "kmsKeyId", "kmsProps", "doc", "deleted", "ts"];

const DEK_FIELDS: [&str; 7] =
    ["kekName", "subject", "version", "algorithm", "encryptedKeyMaterial", "deleted", "ts"];

/// A key with its stored value.
type Found<'a> = (KeyId, &'a Fields);

fn not_found(name: &str) -> Error {
    Error::new(KEY_NOT_FOUND, format!("Key '{name}' not found")).unless_stale()
}

fn invalid(name: &str) -> Error {
    Error::new(INVALID_KEY, format!("The {name} of the key is missing or invalid."))
}

/// A mirrored KEK that was shared is served as one that is not. Its `kmsProps` were the server's.
fn shown(key: &Fields) -> Value {
    let is_shared = key.get("shared").is_some_and(|it| *it == true);
    let is_shown = |name: &str| match name {
        "deleted" => is_deleted(key),
        "kmsProps" => !is_shared,
        _ => KEK_FIELDS.contains(&name) || DEK_FIELDS.contains(&name),
    };
    let fields = key.iter().filter(|it| is_shown(it.0)).map(|(name, it)| (name, it.clone()));
    let mut shown = Value::from_iter(fields);
    if key.contains_key("kmsKeyId") {
        shown["shared"] = false.into();
    }
    shown
}

impl Call<'_> {
    /// `path` follows `keks`.
    pub(super) fn of_keys(&self, method: &str, path: &[&str]) -> Decision {
        self.request.check_parameters()?;
        let with_deleted = self.request.flag("deleted");
        match (method, path) {
            ("GET", []) => Ok(self.list_keks(with_deleted).into()),
            ("POST", []) => self.create_kek(),
            ("GET", [name]) => Ok(shown(self.kek(name, with_deleted)?.1).into()),
            ("PUT", [name]) => self.update_kek(name),
            ("DELETE", [name]) => self.delete_kek(name),
            ("POST", [name, "undelete"]) => {
                self.caller.require(Write, name)?;
                Ok(mark([self.kek(name, true)?], false))
            }
            ("POST", [_, "test"]) => Err(no_sharing().into()),
            ("GET", [name, "deks"]) => {
                self.kek(name, with_deleted)?;
                let subjects = self.dek_subjects(name, with_deleted);
                Ok(Value::from_iter(self.request.page(subjects.into_iter())).into())
            }
            ("POST", [name, "deks"]) => {
                self.create_dek(name, &self.dek_subject(self.required("subject")?)?)
            }
            (_, [name, "deks", subject, rest @ ..]) => {
                self.of_deks(method, (name, &self.dek_subject(subject)?), rest)
            }
            _ => Err(unknown_path()),
        }
    }

    fn required(&self, name: &str) -> Result<&str, Error> {
        let text = field::<&str>(&self.request.body, name)?;
        text.filter(|it| !it.trim().is_empty()).ok_or_else(|| invalid(name))
    }

    /// Stores a new key. One that differs only in being deleted may exist.
    fn create_key(&self, id: KeyId, mut key: Fields) -> Decision {
        let body = &self.request.body;
        key.insert("deleted".to_owned(), field(body, "deleted")?.unwrap_or(false).into());
        let known = self.store.keys().get(&id);
        if let Some(known) = known.filter(|_| !(id.dek.is_some() && self.request.flag("rewrap"))) {
            let is_same = |name| known.get(name) == key.get(name);
            if is_deleted(known) == is_deleted(&key)
                || !["kmsType", "kmsKeyId", "encryptedKeyMaterial"].into_iter().all(is_same)
            {
                let name = id.dek.as_ref().map_or(&id.kek, |it| &it.subject);
                return Err(Error::new(KEY_EXISTS, format!("Key '{name}' already exists")).into());
            }
        }
        if known.is_some() && is_deleted(&key) {
            self.caller.require(Delete, id.dek.as_ref().map_or(&id.kek, |it| &it.subject))?;
        } else if known.is_none() && self.store.keys().count() >= REGISTRY_VERSIONS {
            let message = format!("The registry can have {REGISTRY_VERSIONS} keys.");
            return Err(Error::new(TOO_MANY_KEYS, message).into());
        }
        // Clients rotate a DEK by its age, which an import keeps.
        let created_ms = field(body, "ts")?.unwrap_or(self.request.arrival_ms);
        key.insert("ts".to_owned(), created_ms.into());
        self.store_key(id, key)
    }

    fn store_key(&self, id: KeyId, key: Fields) -> Decision {
        self.check_memory()?;
        let response = shown(&key);
        let record = Key::Encryption(id).with(&key.into());
        if record.value.as_ref().is_some_and(|it| it.len() > ENCRYPTION_KEY_BYTES) {
            let message = format!("A key can take {ENCRYPTION_KEY_BYTES} bytes.");
            return Err(Error::new(INVALID_KEY, message).into());
        }
        Ok(Answer::after(vec![record], &response).gated_if(true))
    }

    /// Deletes `keys` softly, or else permanently if they are soft-deleted already.
    fn delete_keys(&self, keys: Vec<Found<'_>>) -> Decision {
        if !self.request.flag("permanent") {
            return Ok(mark(keys, true));
        }
        if !keys.iter().all(|it| is_deleted(it.1)) {
            let message = "A key must be soft deleted before it can be deleted permanently.";
            return Err(Error::new(KEY_IS_NOT_DELETED, message).into());
        }
        let records = keys.into_iter().flat_map(|it| self.store.tombstones(&Key::Encryption(it.0)));
        Ok(Answer { records: records.collect(), ..Answer::of_text("") })
    }
}

/// Deletes `keys` softly, or undoes that.
fn mark<'a>(keys: impl IntoIterator<Item = Found<'a>>, deleted: bool) -> Answer {
    let changed = keys.into_iter().filter(|it| is_deleted(it.1) != deleted).map(|(id, key)| {
        let mut value = Value::from(key.clone());
        value["deleted"] = deleted.into();
        Key::Encryption(id).with(&value)
    });
    Answer { records: changed.collect(), ..Answer::of_text("") }
}

fn no_sharing() -> Error {
    let message = "This registry calls no KMS, so a KEK cannot be shared with it. Give each \
                   client access to the KMS.";
    Error::new(INVALID_KEY, message)
}

// KEKs.
impl Call<'_> {
    fn sees_kek(&self, name: &str) -> bool {
        self.caller.sees(name)
            || self.store.keys().deks(name).any(|it| self.caller.sees(&it.0.subject))
    }

    fn kek(&self, name: &str, with_deleted: bool) -> Result<Found<'_>, Error> {
        if !self.sees_kek(name) {
            self.caller.require(Describe, name).map_err(Error::unless_stale)?;
        }
        let id = KeyId::of_kek(name);
        let found = self.store.keys().get(&id).filter(|it| with_deleted || !is_deleted(it));
        Ok((id, found.ok_or_else(|| not_found(name))?))
    }

    fn list_keks(&self, with_deleted: bool) -> Value {
        let prefixes = Vec::from_iter(self.request.values("subjectPrefix"));
        let is_selected = |name: &str| {
            let has_prefix = |it: &&str| prefixes.iter().any(|prefix| it.starts_with(prefix));
            prefixes.is_empty() || self.dek_subjects(name, with_deleted).iter().any(has_prefix)
        };
        let all = self.store.keys().keks().filter(|it| with_deleted || !is_deleted(it.1));
        let names = all.map(|it| it.0).filter(|it| self.sees_kek(it) && is_selected(it));
        self.request.page(names).collect()
    }

    fn create_kek(&self) -> Decision {
        let name = self.required("name")?;
        let is_plain = name.chars().all(|it| it.is_alphanumeric() || "_-".contains(it));
        if !is_plain || name.len() > SUBJECT_BYTES {
            return Err(invalid("name").into());
        }
        self.caller.require(Write, name)?;
        let mut kek = Fields::new();
        for name in ["name", "kmsType", "kmsKeyId"] {
            kek.insert(name.to_owned(), self.required(name)?.into());
        }
        self.set_details(&mut kek)?;
        self.create_key(KeyId::of_kek(name), kek)
    }

    fn update_kek(&self, name: &str) -> Decision {
        self.caller.require(AlterConfigs, name)?;
        let (id, before) = self.kek(name, false)?;
        let is_detail = |name: &str| ["kmsProps", "doc", "shared"].contains(&name);
        refuse_other_fields(&self.request.body, is_detail)?;
        let mut kek = before.clone();
        self.set_details(&mut kek)?;
        if kek == *before { Ok(shown(before).into()) } else { self.store_key(id, kek) }
    }

    /// Takes the fields that can change from the request. One that is null there is removed.
    fn set_details(&self, kek: &mut Fields) -> Result<(), Error> {
        let body = &self.request.body;
        if field(body, "shared")? == Some(true) {
            return Err(no_sharing());
        }
        refuse_other_fields(body, |name| KEK_FIELDS.contains(&name))?;
        let properties = field::<BTreeMap<&str, &str>>(body, "kmsProps")?.map(|it| json!(it));
        let doc = field::<&str>(body, "doc")?.map(Value::from);
        for (name, value) in [("kmsProps", properties), ("doc", doc)] {
            if body.contains_key(name) {
                kek.remove(name);
                kek.extend(value.map(|it| (name.to_owned(), it)));
            }
        }
        if body.contains_key("kmsProps") {
            kek.remove("shared");
        }
        Ok(())
    }

    fn delete_kek(&self, name: &str) -> Decision {
        self.caller.require(Delete, name)?;
        let kek = self.kek(name, true)?;
        let is_permanent = self.request.flag("permanent");
        if self.store.keys().deks(name).any(|it| is_permanent || !is_deleted(it.1)) {
            let message = format!("The KEK '{name}' has DEKs. Delete those first.");
            return Err(Error::new(KEY_IS_REFERENCED, message).into());
        }
        self.delete_keys(vec![kek])
    }
}

// DEKs.
impl Call<'_> {
    /// The subject whose DEKs a request means by `text`.
    fn dek_subject(&self, text: &str) -> Result<String, Error> {
        let subject = self.request.qualified(text);
        let config = self.store.setting(Setting::Config, checked(&subject)?);
        let alias = config.and_then(|it| it.get("aliasForDeks")?.as_str());
        match alias.filter(|it| !it.is_empty() && self.caller.sees(&subject)) {
            Some(alias) => Ok(qualified(context_of(&subject), alias)),
            None => Ok(self.unaliased(subject)),
        }
    }

    fn dek_subjects<'a>(&'a self, kek: &'a str, with_deleted: bool) -> BTreeSet<&'a str> {
        let deks = self.store.keys().deks(kek).filter(|it| with_deleted || !is_deleted(it.1));
        deks.map(|it| it.0.subject.as_str()).filter(|it| self.caller.sees(it)).collect()
    }

    /// `path` follows the subject.
    fn of_deks(&self, method: &str, (kek, subject): (&str, &str), path: &[&str]) -> Decision {
        if method == "POST" && path.is_empty() {
            return self.create_dek(kek, subject);
        }
        let (path, operation) = match (method, path) {
            ("GET", _) => (path, Describe),
            ("DELETE", _) => (path, Delete),
            ("POST", [path @ .., "undelete"]) => (path, Write),
            _ => return Err(unknown_path()),
        };
        self.caller.require(operation, subject)?;
        let with_deleted = method != "GET" || self.request.flag("deleted");
        let kek_id = KeyId::of_kek(kek);
        let is_kek_deleted = self.store.keys().get(&kek_id).is_none_or(is_deleted);
        let algorithm = algorithm(self.request.parameter("algorithm"))?;
        let mut deks = self.store.keys().versions(kek, subject, algorithm);
        deks.retain(|it| with_deleted || !is_deleted(it.1));
        let version = match (method, path) {
            ("GET", ["versions"]) => {
                self.kek(kek, with_deleted)?;
                let versions = deks.iter().map(|it| it.0.version);
                return Ok(Value::from_iter(self.request.page(versions)).into());
            }
            ("GET", []) => Some(1),
            (_, []) => None,
            (_, ["versions", text]) => parse_version(text)?.or(deks.last().map(|it| it.0.version)),
            _ => return Err(unknown_path()),
        };
        deks.retain(|it| version.is_none_or(|version| it.0.version == version));
        let first = deks.first().ok_or_else(|| not_found(subject))?.1;
        let id = |dek: &Dek| KeyId { dek: Some(dek.clone()), ..kek_id.clone() };
        let found = Vec::from_iter(deks.iter().map(|it| (id(it.0), it.1)));
        match method {
            "GET" if is_kek_deleted && !with_deleted => Err(not_found(kek).into()),
            "GET" => Ok(shown(first).into()),
            "DELETE" => self.delete_keys(found),
            _ if is_kek_deleted => {
                let message = format!("The KEK '{kek}' is soft deleted. Undelete it first.");
                Err(Error::new(KEK_IS_DELETED, message).into())
            }
            _ => Ok(mark(found, false)),
        }
    }

    fn create_dek(&self, kek: &str, subject: &str) -> Decision {
        let body = &self.request.body;
        self.caller.require(Write, subject)?;
        if self.request.flag("rewrap") {
            self.caller.require(Delete, subject)?;
        }
        refuse_other_fields(body, |name| DEK_FIELDS.contains(&name))?;
        self.kek(kek, field(body, "deleted")?.unwrap_or(false))?;
        let algorithm = algorithm(field(body, "algorithm")?.unwrap_or_default())?;
        let version: i32 = field(body, "version")?.unwrap_or(1);
        if version < 1 {
            return Err(invalid("version").into());
        }
        let material = self.required("encryptedKeyMaterial")?;
        let texts = [
            ("kekName", kek),
            ("subject", subject),
            ("algorithm", algorithm),
            ("encryptedKeyMaterial", material),
        ];
        let mut key = Fields::from_iter(texts.map(|(name, it)| (name.to_owned(), it.into())));
        key.insert("version".to_owned(), version.into());
        let dek = Dek { subject: subject.to_owned(), algorithm: algorithm.to_owned(), version };
        self.create_key(KeyId { kek: kek.to_owned(), dek: Some(dek) }, key)
    }
}

fn algorithm(given: &str) -> Result<&'static str, Error> {
    match given {
        "" => Ok(ALGORITHMS[0]),
        _ => choose(&ALGORITHMS, given, INVALID_KEY, "algorithm"),
    }
}
