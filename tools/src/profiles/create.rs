//! `millrace profiles create`.

use std::{
    collections::BTreeMap,
    path::{self, PathBuf},
};

use clap::Args;
use millrace_net::client::config::ClientConfig;

use super::{
    file::ProfileFile,
    profile::{Profile, REGISTRY_SETTINGS, SERVERS},
};
use crate::{
    failure::{Failure, Outcome},
    settings,
};

/// Save the address and credentials of a cluster under a name
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the profile
    name: String,
    /// Comma-separated bootstrap brokers [default: bootstrap.servers in --command-config]
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Copy the connection, TLS and SASL settings of this client properties file
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// A setting, with Kafka's name; may be repeated. Other users of the host can see it, so put
    /// passwords in --command-config
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Replace the profile if it exists, with all its settings
    #[arg(long)]
    replace: bool,
}

impl Create {
    /// Returns what to print.
    pub(super) fn run(self, file: &ProfileFile) -> Outcome<String> {
        let name = &self.name;
        let profile = Profile::new(name, self.settings()?).map_err(Failure::line)?;
        profile.security().build()?;
        file.update(|contents| {
            if contents.get(name).is_ok() && !self.replace {
                let text = format!("profile {name} already exists; pass --replace to replace it");
                return Err(Failure::line(text));
            }
            contents.insert(profile);
            Ok(())
        })?;
        Ok(format!(
            "Saved profile {name} in {}. Pass --profile {name}, or run `millrace profiles use \
             {name}`.",
            file.path().display()
        ))
    }

    fn settings(&self) -> Outcome<BTreeMap<String, String>> {
        let mut all = BTreeMap::new();
        let security = settings::apply_file(self.command_config.as_deref(), |name, value| {
            let is_known = REGISTRY_SETTINGS.contains(&name)
                || ClientConfig::new("").set_if_known(name, value)?;
            all.extend(is_known.then(|| (name.to_owned(), value.to_owned())));
            Ok(is_known)
        })?;
        all.extend(security.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        for setting in &self.set {
            all.extend([settings::parse("--set", setting)?]);
        }
        all.extend(self.bootstrap_server.clone().map(|servers| (SERVERS.to_owned(), servers)));
        if !all.contains_key(SERVERS) {
            return Err(Failure::line("a profile needs an address; pass -b HOST:PORT"));
        }
        for (name, value) in &mut all {
            *value = with_absolute_path(name, value.trim())?;
        }
        Ok(all)
    }
}

/// A profile is used from any directory, so it names files by their absolute paths.
fn with_absolute_path(name: &str, value: &str) -> Outcome<String> {
    let (scheme, file) = match value.strip_prefix("file:") {
        Some(file) if name.ends_with(".url") => ("file:", file),
        _ if name.ends_with(".location") => ("", value),
        _ => return Ok(value.to_owned()),
    };
    if file.is_empty() || file.starts_with('/') {
        return Ok(value.to_owned());
    }
    let absolute = path::absolute(file).ok();
    let text = absolute.as_deref().and_then(|it| it.to_str()).map(|it| format!("{scheme}{it}"));
    text.ok_or_else(|| Failure::line(format!("{name}: pass an absolute path in UTF-8")))
}
