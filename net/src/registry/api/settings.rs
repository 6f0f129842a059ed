//! `/config`. A scope inherits each field that it lacks from its context, and then from
//! `:.__GLOBAL:`.

use millrace_engine::acl::Operation::{AlterConfigs, Describe};
use serde_json::Value;

use super::{
    Answer, Call, Decision,
    compatibility::{LEVELS, POLICIES},
};
use crate::{
    limits::{REGISTRY_VERSIONS, SCHEMA_BYTES},
    registry::{
        contract::{Contract, Metadata, Part, RuleSet},
        error::{Error, INVALID_LEVEL, NO_SUBJECT_CONFIG, NO_SUBJECT_MODE, NOT_PERMITTED},
        record::{Fields, Key, Setting},
        request::{field, refuse_other_fields},
        subject::{GLOBAL, context_of, name_of, qualified, scopes_of},
    },
};

pub(super) const LEVEL: &str = "compatibilityLevel";

/// The fields that a request can set. It calls the level `compatibility`.
const FIELDS: [&str; 12] = [
    LEVEL,
    "normalize",
    "alias",
    "aliasForDeks",
    "compatibilityGroup",
    "compatibilityPolicy",
    "validateFields",
    "validateNewSchemas",
    "defaultMetadata",
    "overrideMetadata",
    "defaultRuleSet",
    "overrideRuleSet",
];

/// The fields that only another registry applies. A request can only turn them off.
const FOREIGN_FIELDS: [&str; 2] = ["validateRules", "provenanceAlgorithm"];

// What a subject's configuration says.
impl Call<'_> {
    pub(super) fn config(&self, subject: &str, name: &str) -> Option<&Value> {
        self.store.effective(Setting::Config, subject, name)
    }

    pub(super) fn switch(&self, subject: &str, name: &str) -> Option<bool> {
        self.config(subject, name)?.as_bool()
    }

    /// Whether the configuration adds metadata or rules to each new version.
    pub(super) fn adds_to_contracts(&self, subject: &str) -> bool {
        let names = ["defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"];
        names.into_iter().any(|name| self.config(subject, name).is_some())
    }

    /// The metadata and the rules of a new version for which a client has sent `given`.
    pub(super) fn merged(&self, subject: &str, given: &Contract) -> Result<Contract, Error> {
        let latest = self.latest_contract(subject);
        let metadata = given.metadata.as_ref().or(latest.metadata.as_ref());
        let rule_set = given.rule_set.as_ref().or(latest.rule_set.as_ref());
        Ok(Contract {
            metadata: self.between(subject, ["defaultMetadata", "overrideMetadata"], metadata)?,
            rule_set: self.between(subject, ["defaultRuleSet", "overrideRuleSet"], rule_set)?,
        })
    }

    pub(super) fn latest_contract(&self, subject: &str) -> &Contract {
        static NONE: Contract = Contract::NONE;
        self.versions(subject, false).next_back().map_or(&NONE, |it| it.1.schema.contract())
    }

    fn between<T: Part>(
        &self,
        subject: &str,
        names: [&str; 2],
        own: Option<&T>,
    ) -> Result<Option<T>, Error> {
        let [default, overriding] = names.map(|name| T::read(self.config(subject, name)));
        Ok(T::merged([default?, own.cloned(), overriding?]))
    }
}

// What `/config` and `/mode` have in common.
impl Call<'_> {
    /// The default context and the global one always have a setting, which may be the default.
    pub(super) fn has_setting(&self, setting: Setting, scope: &str) -> bool {
        scope.is_empty() || scope == GLOBAL || self.store.setting(setting, scope).is_some()
    }

    pub(super) fn check_reading(&self, setting: Setting, scope: &str) -> Result<(), Error> {
        if !name_of(scope).is_empty() {
            self.caller.require(Describe, scope)?;
        }
        if self.has_setting(setting, scope) || self.request.flag("defaultToGlobal") {
            return Ok(());
        }
        let (code, what) = match setting {
            Setting::Config => (NO_SUBJECT_CONFIG, "compatibility"),
            Setting::Mode => (NO_SUBJECT_MODE, "mode"),
        };
        let message = format!("Subject '{scope}' does not have subject-level {what} configured");
        Err(Error::new(code, message))
    }

    pub(super) fn require_change(&self, scope: &str) -> Result<(), Error> {
        match name_of(scope) {
            "" => self.caller.require_cluster(),
            _ => self.caller.require(AlterConfigs, scope),
        }
    }

    /// Stores `fields` as the setting of `scope`, or removes the setting if there are none.
    pub(super) fn change_setting(
        &self,
        (setting, scope): (Setting, &str),
        fields: Fields,
        response: &Value,
    ) -> Decision {
        let before = self.store.setting(setting, scope);
        let key = Key::Setting(setting, scope.to_owned());
        if before.map_or(fields.is_empty(), |it| *it == fields) {
            return Ok(Answer::after(Vec::new(), response));
        }
        let is_new_field = |(name, it): (&String, &Value)| {
            ![LEVEL, "normalize", "mode"].contains(&&**name)
                && before.and_then(|before| before.get(name)) != Some(it)
        };
        let is_new_feature = !context_of(scope).is_empty() || fields.iter().any(is_new_field);
        if fields.is_empty() {
            return Ok(Answer::after(self.store.tombstones(&key), response));
        }
        let record = key.with(&fields.into());
        let is_large = record.value.as_ref().is_some_and(|it| it.len() > SCHEMA_BYTES);
        let count = self.store.setting_count();
        let refusal = if is_large {
            format!("A configuration can take {SCHEMA_BYTES} bytes.")
        } else if !scope.is_empty() && before.is_none() && count >= REGISTRY_VERSIONS {
            format!("At most {REGISTRY_VERSIONS} subjects can have their own settings.")
        } else {
            if is_new_feature {
                self.check_memory()?;
            }
            return Ok(Answer::after(vec![record], response).gated_if(is_new_feature));
        };
        Err(Error::new(NOT_PERMITTED, refusal).into())
    }
}

impl Call<'_> {
    pub(super) fn get_config(&self, scope: &str) -> Decision {
        self.check_reading(Setting::Config, scope)?;
        Ok(self.shown_config(scope, self.request.flag("defaultToGlobal")).into())
    }

    /// It always has the level that holds, because clients expect one.
    fn shown_config(&self, scope: &str, with_inherited: bool) -> Value {
        let mut shown = Fields::new();
        for source in scopes_of(scope).take(if with_inherited { usize::MAX } else { 1 }) {
            let fields = self.store.setting(Setting::Config, source).into_iter().flatten();
            let is_inherited = |name: &str| source == scope || !name.starts_with("alias");
            for (name, value) in fields.filter(|it| is_setting(it.0, it.1) && is_inherited(it.0)) {
                shown.entry(name).or_insert_with(|| value.clone());
            }
        }
        shown.insert(LEVEL.to_owned(), self.level(scope).into());
        shown.into()
    }

    /// A field that the body lacks stays, and one that is null is removed.
    pub(super) fn put_config(&self, scope: &str) -> Decision {
        self.require_change(scope)?;
        self.check_writable(scope)?;
        let body = &self.request.body;
        refuse_other_fields(body, |name| {
            FIELDS.contains(&name)
                || name == "compatibility"
                || name == "provenanceAlgorithm" && body[name] == "DISABLED"
        })?;
        if body.is_empty() {
            choose(&LEVELS, "", INVALID_LEVEL, "compatibility level")?;
        }
        let mut fields = self.store.setting(Setting::Config, scope).cloned().unwrap_or_default();
        fields.retain(|name, it| is_setting(name, it));
        fields.retain(|name, _| !(FOREIGN_FIELDS.contains(&&**name) && body.contains_key(name)));
        let has_level =
            field::<&str>(body, "compatibility")?.is_some() || !body.contains_key(LEVEL);
        for name in FIELDS {
            let given = if name == LEVEL && has_level { "compatibility" } else { name };
            if body.contains_key(given) {
                fields.remove(name);
                fields.extend(self.config_field(scope, given)?.map(|it| (name.to_owned(), it)));
            }
        }
        let mut response = fields.clone();
        let level = response.remove(LEVEL);
        response.extend(level.map(|it| ("compatibility".to_owned(), it)));
        self.change_setting((Setting::Config, scope), fields, &response.into())
    }

    /// The value to store for a field of the body.
    fn config_field(&self, scope: &str, name: &str) -> Result<Option<Value>, Error> {
        let body = &self.request.body;
        let text = || field::<&str>(body, name).map(|it| it.filter(|it| !it.is_empty()));
        let choice = |all: &[&'static str], what| {
            let chosen = field(body, name)?.map(|it| choose(all, it, INVALID_LEVEL, what));
            Ok(chosen.transpose()?.map(Value::from))
        };
        match name {
            "compatibility" | LEVEL => choice(&LEVELS, "compatibility level"),
            "compatibilityPolicy" => choice(&POLICIES, "compatibility policy"),
            "compatibilityGroup" => Ok(text()?.map(Value::from)),
            "alias" | "aliasForDeks" => text()?.map(|it| self.checked_alias(scope, it)).transpose(),
            "defaultMetadata" | "overrideMetadata" => checked_part::<Metadata>(body.get(name)),
            "defaultRuleSet" | "overrideRuleSet" => checked_part::<RuleSet>(body.get(name)),
            _ => Ok(field::<bool>(body, name)?.map(Value::from)),
        }
    }

    /// An alias sends other users' changes to its target, so it needs the permission for both.
    fn checked_alias(&self, scope: &str, alias: &str) -> Result<Value, Error> {
        let target = qualified(context_of(scope), alias);
        self.caller.require(AlterConfigs, super::checked(&target)?)?;
        if name_of(scope).is_empty() {
            return Err(Error::new(NOT_PERMITTED, "Only a subject can be an alias."));
        }
        Ok(alias.into())
    }

    pub(super) fn delete_config(&self, scope: &str) -> Decision {
        self.require_change(scope)?;
        self.check_writable(scope)?;
        if !self.has_setting(Setting::Config, scope) {
            return Err(Error::no_subject(scope).into());
        }
        let records = self.store.tombstones_of_setting(Setting::Config, scope);
        Ok(Answer::after(records, &self.shown_config(scope, false)))
    }
}

/// Confluent also stores where a record is and what it is about.
fn is_setting(name: &str, value: &Value) -> bool {
    !value.is_null() && !["subject", "ts", "offset"].contains(&name)
}

fn checked_part<T: Part>(value: Option<&Value>) -> Result<Option<Value>, Error> {
    T::read(value)?.map(|it| it.validate().map(|()| serde_json::json!(it))).transpose()
}

pub(super) fn choose(
    all: &[&'static str],
    given: &str,
    code: u32,
    what: &str,
) -> Result<&'static str, Error> {
    let found = all.iter().copied().find(|it| given.eq_ignore_ascii_case(it));
    found.ok_or_else(|| Error::new(code, format!("Invalid {what}. Use {}.", all.join(", "))))
}
