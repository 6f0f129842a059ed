//! `/config` and `/mode`, globally and for one subject.

use millrace_engine::acl::Operation::{AlterConfigs, Describe};
use serde_json::{Value, json};

use super::{Answer, Call, Decision, compatibility::LEVELS};
use crate::{
    limits::REGISTRY_VERSIONS,
    registry::{
        error::{
            Error, INVALID_LEVEL, INVALID_MODE, NO_SUBJECT_CONFIG, NO_SUBJECT_MODE, NOT_PERMITTED,
        },
        record::{Fields, Key, Setting, context_of},
    },
};

pub(super) const IMPORT: &str = "IMPORT";

/// As the global mode, it also holds for subjects that have a mode of their own.
const OVERRIDE: &str = "READONLY_OVERRIDE";

/// The first is the default.
const MODES: [&str; 4] = ["READWRITE", "READONLY", OVERRIDE, IMPORT];

impl Call<'_> {
    /// The mode that holds for `subject`. The empty subject has the global one.
    pub(super) fn mode(&self, subject: &str) -> &str {
        let mode =
            |subject| self.store.effective(Setting::Mode, subject, "mode").unwrap_or(MODES[0]);
        if mode("") == OVERRIDE { OVERRIDE } else { mode(subject) }
    }

    pub(super) fn check_writable(&self, subject: Option<&str>) -> Result<(), Error> {
        let mode = self.mode(subject.unwrap_or_default());
        if !mode.starts_with("READONLY") {
            return Ok(());
        }
        let what = subject.map_or("The registry".to_owned(), |it| format!("Subject '{it}'"));
        Err(Error::new(NOT_PERMITTED, format!("{what} is in {mode} mode. Set it to READWRITE.")))
    }

    pub(super) fn get_setting(&self, setting: Setting, subject: Option<&str>) -> Decision {
        subject.map_or(Ok(()), |it| self.caller.require(Describe, it))?;
        if let Some(subject) = subject.filter(|_| !self.request.flag("defaultToGlobal"))
            && self.store.setting(setting, Some(subject)).is_none()
        {
            let (code, what) = match setting {
                Setting::Config => (NO_SUBJECT_CONFIG, "compatibility"),
                Setting::Mode => (NO_SUBJECT_MODE, "mode"),
            };
            let message =
                format!("Subject '{subject}' does not have subject-level {what} configured");
            return Err(Error::new(code, message).into());
        }
        Ok(self.shown_setting(setting, subject).into())
    }

    fn shown_setting(&self, setting: Setting, subject: Option<&str>) -> Value {
        let name = subject.unwrap_or_default();
        if setting == Setting::Mode {
            return json!({ "mode": self.mode(name) });
        }
        let stored = self.store.setting(setting, subject).or(self.store.setting(setting, None));
        let mut shown = stored.cloned().unwrap_or_default();
        shown.retain(|name, it| !it.is_null() && !["subject", "ts", "offset"].contains(&&**name));
        shown.insert("compatibilityLevel".to_owned(), self.level(name).into());
        shown.into()
    }

    fn check_change(&self, setting: Setting, subject: Option<&str>) -> Result<(), Error> {
        match subject {
            Some(subject) => self.caller.require(AlterConfigs, subject)?,
            None => self.caller.require_cluster()?,
        }
        if setting == Setting::Config { self.check_writable(subject) } else { Ok(()) }
    }

    pub(super) fn put_setting(&self, setting: Setting, subject: Option<&str>) -> Decision {
        self.check_change(setting, subject)?;
        let before = self.store.setting(setting, subject);
        let refusal = match (subject, self.request.body.unsupported()) {
            (_, Some(field)) => Some(format!("This registry does not support {field}.")),
            (Some(it), _) if !context_of(it).is_empty() => {
                Some("This registry has no contexts. Use a plain subject.".to_owned())
            }
            (Some(_), _) if before.is_none() && self.store.setting_count() >= REGISTRY_VERSIONS => {
                Some(format!("At most {REGISTRY_VERSIONS} subjects can have their own settings."))
            }
            _ => None,
        };
        refusal.map_or(Ok(()), |message| Err(Error::new(NOT_PERMITTED, message)))?;
        let mut after = before.cloned().unwrap_or_default();
        let response = match setting {
            Setting::Config => self.change_config(subject, &mut after)?,
            Setting::Mode => self.change_mode(subject, &mut after)?,
        };
        let key = Key::Setting(setting, subject.map(str::to_owned));
        let record = (before != Some(&after)).then(|| key.with(&after.into()));
        Ok(Answer::after(Vec::from_iter(record), &response))
    }

    /// Returns the response.
    fn change_config(&self, subject: Option<&str>, stored: &mut Fields) -> Result<Value, Error> {
        let (body, mut response) = (&self.request.body, json!({}));
        // Other registries expect a level in every record.
        let mut level = self.level(subject.unwrap_or_default());
        let given = body.compatibility.as_deref().or(body.compatibility_level.as_deref());
        if given.is_some() || body.normalize.is_none() {
            level = choose(&LEVELS, given, INVALID_LEVEL, "compatibility level")?;
            response["compatibility"] = level.into();
        }
        stored.insert("compatibilityLevel".to_owned(), level.into());
        if let Some(normalize) = body.normalize {
            stored.insert("normalize".to_owned(), normalize.into());
            response["normalize"] = normalize.into();
        }
        Ok(response)
    }

    /// Returns the response.
    fn change_mode(&self, subject: Option<&str>, stored: &mut Fields) -> Result<Value, Error> {
        let mode = choose(&MODES, self.request.body.mode.as_deref(), INVALID_MODE, "mode")?;
        if mode == IMPORT {
            self.caller.require_cluster()?;
            let has_versions = |name: &str| self.versions(name, false).next().is_some();
            let is_used = subject
                .map_or_else(|| self.store.subjects().any(|it| has_versions(it.0)), has_versions);
            let is_new = self.mode(subject.unwrap_or_default()) != IMPORT;
            if is_used && is_new && !self.request.flag("force") {
                let message = "Cannot import, because there are schemas already. Set force=true.";
                return Err(Error::new(NOT_PERMITTED, message));
            }
        }
        stored.insert("mode".to_owned(), mode.into());
        Ok(json!({ "mode": mode }))
    }

    pub(super) fn delete_setting(&self, setting: Setting, subject: Option<&str>) -> Decision {
        self.check_change(setting, subject)?;
        let records = match (self.store.setting(setting, subject), subject) {
            (Some(_), _) => self.store.tombstones(&Key::Setting(setting, subject.map(Into::into))),
            (None, Some(subject)) => return Err(Error::no_subject(subject).into()),
            (None, None) => Vec::new(),
        };
        Ok(Answer::after(records, &self.shown_setting(setting, subject)))
    }
}

fn choose(
    all: &[&'static str],
    given: Option<&str>,
    code: u32,
    what: &str,
) -> Result<&'static str, Error> {
    let found = all.iter().find(|it| given.is_some_and(|given| given.eq_ignore_ascii_case(it)));
    found
        .copied()
        .ok_or_else(|| Error::new(code, format!("Invalid {what}. Use {}.", all.join(", "))))
}
