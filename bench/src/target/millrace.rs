//! The command of a Millrace node, from the settings of its target.

use std::{io, path::Path, process::Command};

use millrace_base::{
    config::check_setting_name,
    text::{self, FileKind, is_secret, split_setting},
};
use millrace_client::error::{ClientError, Result};

use super::{BrokerLauncher, Settings};
use crate::secrets::write_private;

/// A single node on loopback.
pub(super) fn command(
    launcher: &BrokerLauncher,
    port: u16,
    folder: &Path,
    given: Settings<'_>,
) -> io::Result<Command> {
    let mut command = Command::new(&launcher.millrace);
    command.args(["serve", &format!("--listen=127.0.0.1:{port}"), "--data-dir"]);
    command.arg(folder.join("data")).args(flags(folder, String::new(), given)?);
    Ok(command)
}

/// The broker only warns about an unknown setting, in a log that nobody would see.
pub(super) fn check_names(settings: Settings<'_>) -> Result<()> {
    let mut names = settings.iter().filter_map(|(name, value)| match *name {
        "set" | "override" => split_setting(value).map(|(name, _)| name),
        name => name.contains('.').then_some(name),
    });
    let checked = names.try_for_each(check_setting_name);
    checked.map_err(|error| ClientError::invalid(format!("--targets: {error}")))
}

/// A name with a dot is a setting, any other a flag of `serve`. Secrets are not passed as flags:
/// they follow `properties` and the text of a given `config` into a private file in `folder`.
pub(super) fn flags(
    folder: &Path,
    mut properties: String,
    settings: Settings<'_>,
) -> io::Result<Vec<String>> {
    let (mut flags, mut secrets) = (Vec::new(), String::new());
    for &(name, value) in settings {
        let inner = split_setting(value).filter(|_| matches!(name, "set" | "override"));
        match inner.unwrap_or((name, value)) {
            (name, value) if is_secret(name) => {
                let value = value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r");
                secrets += &format!("\n{name}={value}\n");
            }
            ("config", path) => {
                let read = text::read(path.as_ref(), FileKind::Properties);
                properties += &read.map_err(|error| io::Error::other(error.to_string()))?;
            }
            _ if name.contains('.') => flags.push(format!("--set={name}={value}")),
            _ => flags.push(format!("--{name}={value}")),
        }
    }
    properties += &secrets;
    if !properties.is_empty() {
        let file = folder.join("server.properties");
        write_private(&file, &properties)?;
        flags.push(format!("--config={}", file.display()));
    }
    Ok(flags)
}
