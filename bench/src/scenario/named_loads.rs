//! Named loads: sets of fields that a scenario measures one after another, as points of a sweep.

use millrace_base::text::{escape_controls, split_setting};
use millrace_client::error::{ClientError, Result};

use super::{
    choices::Mode,
    fields::{Scenario, field},
};
use crate::settings::first_broken;

/// The key that selects named loads, and the name of that setting in a point.
pub(super) const LOAD: &str = "load";

/// Keys of the scenario, with their values as they were typed.
type Settings<'s> = Vec<(String, &'s str)>;

/// The loads of a scenario by name, in order.
pub(super) struct NamedLoads<'s>(Vec<(&'s str, Settings<'s>)>);

impl<'s> NamedLoads<'s> {
    fn names(&self) -> Vec<&'s str> {
        self.0.iter().map(|it| it.0).collect()
    }

    pub(crate) fn settings_of(&self, name: &str) -> Result<&Settings<'s>> {
        self.0.iter().find(|it| it.0 == name).map(|it| &it.1).ok_or_else(|| {
            let advice = match &self.names()[..] {
                [] => "this scenario has no named loads; use the scenario capacity".to_owned(),
                names => format!("expected one of {}", names.join(", ")),
            };
            ClientError::invalid(escape_controls(&format!("--load {name}: {advice}")))
        })
    }

    /// Whether all of them set the field `key`.
    pub(crate) fn set(&self, key: &str) -> bool {
        !self.0.is_empty() && self.0.iter().all(|load| load.1.iter().any(|it| it.0 == key))
    }

    pub(crate) fn check(&self, point: &Scenario) -> Result<()> {
        first_broken(&[(
            self.0.is_empty() || point.is_shaped(),
            "a named load needs batch-records",
        )])
    }
}

fn parse(text: &str) -> Result<(&str, Settings<'_>)> {
    let is_letter = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    let parts = text.split_once(':').filter(|it| !it.0.is_empty() && it.0.chars().all(is_letter));
    let (name, words) = parts.ok_or_else(|| {
        ClientError::invalid("--named-load must start with a name and a colon, such as `tiny:`")
    })?;
    let setting = |word| {
        let found = split_setting(word).and_then(|(flag, value)| Some((field(flag)?, value)));
        found.filter(|it| it.0 != LOAD).ok_or_else(|| {
            let flag = escape_controls(word.split('=').next().unwrap_or_default());
            ClientError::invalid(format!(
                "--named-load {name}: {flag}: expected a known flag with one value, such as \
                 producers=50"
            ))
        })
    };
    Ok((name, words.split_whitespace().map(setting).collect::<Result<_>>()?))
}

impl Scenario {
    /// Of two with the same name, the later one counts.
    pub(super) fn named_loads(&self) -> Result<NamedLoads<'_>> {
        let mut all: Vec<(&str, Settings<'_>)> = Vec::new();
        for text in &self.named_load {
            let load = parse(text)?;
            all.retain(|it| it.0 != load.0);
            all.push(load);
        }
        first_broken(&[(
            all.is_empty() || self.mode == Mode::Saturate,
            "named loads measure the maximum rate; use --mode saturate, without --rate",
        )])?;
        Ok(NamedLoads(all))
    }

    /// The names of the loads to measure.
    pub(super) fn selected_loads(&self) -> Result<Vec<&str>> {
        if self.load.is_empty() {
            return Ok(self.named_loads()?.names());
        }
        let mut seen = std::collections::BTreeSet::new();
        Ok(self.load.split(',').map(str::trim).filter(|it| seen.insert(*it)).collect())
    }

    /// Removes the fields that are `given` as flags from each load, so that the flags win.
    pub(super) fn pin_in_named_loads(&mut self, given: impl Fn(&str) -> bool) {
        let stays = |word: &&str| {
            !split_setting(word).and_then(|it| field(it.0)).is_some_and(|it| given(&it))
        };
        for text in &mut self.named_load {
            if let Some((name, words)) = text.split_once(':') {
                let words = Vec::from_iter(words.split_whitespace().filter(stays));
                *text = format!("{name}: {}", words.join(" "));
            }
        }
    }
}
