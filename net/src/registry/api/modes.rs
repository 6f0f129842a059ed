//! `/mode`: whether a subject or a context takes changes, and whether they bring their own IDs.

use serde_json::{Value, json};

use super::{Answer, Call, Decision, settings::choose};
use crate::registry::{
    error::{Error, INVALID_MODE, NOT_PERMITTED},
    record::{Fields, Setting},
    request::{field, refuse_other_fields},
    subject::{GLOBAL, context_of, is_within, name_of, scopes_of},
};

const IMPORT: &str = "IMPORT";

/// The global mode in which Confluent's exporters import.
const FORWARD: &str = "FORWARD";

/// As the mode of a context, it also holds for subjects that have a mode of their own.
const OVERRIDE: &str = "READONLY_OVERRIDE";

/// The first is the default.
const MODES: [&str; 5] = ["READWRITE", "READONLY", OVERRIDE, IMPORT, FORWARD];

impl Call<'_> {
    /// The mode that holds for `scope`.
    fn mode(&self, scope: &str) -> &str {
        let own = |scope| self.store.setting(Setting::Mode, scope)?.get("mode")?.as_str();
        let modes = scopes_of(scope).filter_map(own);
        modes.reduce(|nearer, it| if it == OVERRIDE { it } else { nearer }).unwrap_or(MODES[0])
    }

    pub(super) fn is_importing(&self, scope: &str) -> bool {
        [IMPORT, FORWARD].contains(&self.mode(scope))
    }

    pub(super) fn check_writable(&self, scope: &str) -> Result<(), Error> {
        let mode = self.mode(scope);
        if !mode.starts_with("READONLY") {
            return Ok(());
        }
        let what = match scope {
            "" => "The registry".to_owned(),
            _ => format!("Subject '{scope}'"),
        };
        Err(Error::new(NOT_PERMITTED, format!("{what} is in {mode} mode. Set it to READWRITE.")))
    }

    pub(super) fn get_mode(&self, scope: &str) -> Decision {
        self.check_reading(Setting::Mode, scope)?;
        Ok(json!({ "mode": self.mode(scope) }).into())
    }

    /// A body without a mode removes the setting.
    pub(super) fn put_mode(&self, scope: &str) -> Decision {
        self.require_change(scope)?;
        refuse_other_fields(&self.request.body, |name| name == "mode")?;
        let given = field(&self.request.body, "mode")?;
        let mode = given.map(|it| choose(&MODES, it, INVALID_MODE, "mode")).transpose()?;
        if mode == Some(FORWARD) && scope != GLOBAL {
            let message = "Forward mode only supported on global level";
            return Err(Error::new(INVALID_MODE, message).into());
        }
        if mode == Some(IMPORT) {
            self.caller.require_cluster()?;
            let is_used = || {
                let mut subjects = self.store.subjects_within(scope);
                subjects.any(|it| it.1.values().any(|it| !it.is_deleted))
            };
            if !self.request.flag("force") && !self.is_importing(scope) && is_used() {
                let message = "Cannot import, because there are schemas already. Set force=true.";
                return Err(Error::new(NOT_PERMITTED, message).into());
            }
        }
        let fields = Fields::from_iter(mode.map(|it| ("mode".to_owned(), it.into())));
        let response = Value::from(fields.clone());
        self.change_setting((Setting::Mode, scope), fields, &response)
    }

    /// With `recursive`, the subjects of a context lose their own modes too.
    pub(super) fn delete_mode(&self, scope: &str) -> Decision {
        self.require_change(scope)?;
        let is_recursive = self.request.flag("recursive");
        let has_mode = self.has_setting(Setting::Mode, scope);
        if !has_mode && !is_recursive {
            return Err(Error::no_subject(scope).into());
        }
        let scopes = match is_recursive && name_of(scope).is_empty() {
            true => {
                let all = self.store.settings_from(Setting::Mode, context_of(scope));
                Vec::from_iter(all.filter(|it| is_within(it, scope)))
            }
            false => vec![scope],
        };
        let records =
            scopes.iter().flat_map(|it| self.store.tombstones_of_setting(Setting::Mode, it));
        let response = if has_mode { json!({ "mode": self.mode(scope) }) } else { json!({}) };
        Ok(Answer::after(records.collect(), &response))
    }
}
