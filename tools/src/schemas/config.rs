//! `millrace schemas config`: the settings of a subject, a context or the registry.

use clap::Args;
use millrace_engine::notice;
use serde_json::{Map, Value, json};

use super::{
    Registry,
    address::Address,
    print_json, print_line,
    registry::{LEVEL, setting_path, text_of},
};
use crate::failure::Outcome;

/// The settings to show or change.
#[derive(Debug, Args)]
pub(crate) struct Config {
    #[command(flatten)]
    address: Address,
    /// Subject, a context such as :.staging:, or :.__GLOBAL: for all contexts [default: the default
    /// context]
    subject: Option<String>,
    /// BACKWARD, FORWARD or FULL, each also with _TRANSITIVE, or NONE
    #[arg(long, value_name = "LEVEL")]
    compatibility: Option<String>,
    /// READWRITE, READONLY or IMPORT
    #[arg(long)]
    mode: Option<String>,
    /// Another setting, such as normalize=true or alias=orders-value; the value is JSON or else
    /// text, and null removes it; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    set: Vec<(String, Value)>,
    /// Remove the compatibility level and the mode, so that the defaults hold
    #[arg(long, conflicts_with_all = ["compatibility", "mode", "set"])]
    reset: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn parse_setting(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    // No setting is a number, but a subject may look like one.
    let value = match serde_json::from_str::<Value>(value) {
        Err(error) if value.starts_with('{') => return Err(format!("this is not JSON: {error}")),
        Ok(json) if !json.is_number() => json,
        _ => value.into(),
    };
    Ok((name.to_owned(), value))
}

impl Config {
    pub(super) fn run(&self) -> Outcome {
        let mut registry = self.address.connect()?;
        let scope = self.subject.as_deref().unwrap_or_default();
        let [config_path, mode_path] = ["config", "mode"].map(|it| setting_path(it, scope));
        if self.reset {
            reset(&mut registry, &config_path, &mode_path)?;
        }
        let upper = |it: &String| Value::from(it.to_ascii_uppercase());
        let mut settings = Map::from_iter(self.set.iter().cloned());
        settings.extend(self.compatibility.as_ref().map(|it| ("compatibility".into(), upper(it))));
        let mode = Map::from_iter(self.mode.as_ref().map(|it| ("mode".into(), upper(it))));
        let mut changes = [(&mode_path, mode), (&config_path, settings)];
        // A registry that is read-only takes no other change.
        if self.mode.as_ref().is_some_and(|it| it.to_ascii_uppercase().starts_with("READONLY")) {
            changes.reverse();
        }
        for (path, change) in changes.into_iter().filter(|it| !it.1.is_empty()) {
            registry.call("PUT", path, &change.into())?;
        }
        if self.subject.is_none() && !self.set.is_empty() {
            notice!("millrace: this has changed only the default context; :.__GLOBAL: names all");
        }
        let config = registry.get(&format!("{config_path}?defaultToGlobal=true"))?;
        let mode = registry.find(&format!("{mode_path}?defaultToGlobal=true"))?.unwrap_or_default();
        self.print(&config, mode["mode"].as_str().unwrap_or("READWRITE"))
    }

    fn print(&self, config: &Value, mode: &str) -> Outcome {
        let level = text_of(config, LEVEL);
        if self.json {
            let mut all = json!({ "compatibility": level, "mode": mode });
            others(config).for_each(|(name, it)| all[name] = it.clone());
            return print_json(&all);
        }
        print_line(&format!("compatibility={level} mode={mode}"))?;
        others(config).try_for_each(|(name, it)| {
            print_line(&format!(
                "{name}={}",
                it.as_str().map_or_else(|| it.to_string(), Into::into)
            ))
        })
    }
}

/// The settings beside the level.
fn others(config: &Value) -> impl Iterator<Item = (&String, &Value)> {
    config.as_object().into_iter().flatten().filter(|it| it.0 != LEVEL && !it.1.is_null())
}

/// The other settings stay, because they may have the rules that encrypt fields.
fn reset(registry: &mut Registry, config_path: &str, mode_path: &str) -> Outcome {
    if registry.find(mode_path)?.is_some() {
        registry.call("DELETE", mode_path, &Value::Null)?;
    }
    match registry.find(config_path)? {
        Some(config) if others(&config).next().is_some() => {
            registry.call("PUT", config_path, &json!({ "compatibility": null })).map(drop)
        }
        Some(_) => registry.call("DELETE", config_path, &Value::Null).map(drop),
        None => Ok(()),
    }
}
