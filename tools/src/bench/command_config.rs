//! The client properties file of a benchmark run or a worker.

use std::path::{Path, PathBuf};

use clap::Args;
use millrace_engine::{notice, text::escape_controls};
use millrace_net::client::security::SecuritySettings;

use crate::{failure::Outcome, profiles::REGISTRY_SETTINGS, settings};

/// How to reach a secured cluster.
#[derive(Debug, Args)]
pub(crate) struct CommandConfig {
    /// Client properties file with the TLS and SASL settings, and optionally bootstrap.servers; its
    /// other settings do not change the load
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// The same for replies on another cluster; its schema.registry.url decodes them
    #[arg(long, value_name = "FILE")]
    reply_command_config: Option<PathBuf>,
}

impl CommandConfig {
    pub(crate) fn path(&self) -> Option<&Path> {
        self.command_config.as_deref()
    }

    /// Returns the file's security settings and its `bootstrap.servers`.
    pub(crate) fn read(&self) -> Outcome<(SecuritySettings, Option<String>)> {
        read("--command-config", self.path())
    }

    pub(crate) fn reply_path(&self) -> Option<&Path> {
        self.reply_command_config.as_deref()
    }

    /// The same for the cluster of the replies.
    pub(crate) fn read_for_replies(&self) -> Outcome<(SecuritySettings, Option<String>)> {
        read("--reply-command-config", self.reply_path())
    }
}

fn read(flag: &str, path: Option<&Path>) -> Outcome<(SecuritySettings, Option<String>)> {
    let (mut security, mut servers) = (SecuritySettings::default(), None);
    let Some(path) = path else { return Ok((security, servers)) };
    let (file, properties) = settings::properties(flag, path)?;
    let mut ignored = Vec::new();
    for property in &properties {
        if property.name == "bootstrap.servers" {
            servers = Some(property.value.trim().to_owned());
        } else if !security.set_if_known(&property.name, property.value.trim())
            && !REGISTRY_SETTINGS.contains(&&*property.name)
        {
            ignored.push(escape_controls(property.printable_name()));
        }
    }
    if !ignored.is_empty() {
        let names = ignored.join(", ");
        notice!("millrace: {file}: ignoring {names}; the scenario and the flags set the load");
    }
    security.check_protocol()?;
    Ok((security, servers))
}
