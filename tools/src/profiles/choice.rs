//! Which profile a command uses.

use std::{
    cell::OnceCell,
    env,
    io::{self, IsTerminal},
};

use clap::Args;

use super::{file::ProfileFile, profile::Profile};
use crate::failure::{Failure, Outcome};

/// The environment variable that overrides the current profile.
pub(crate) const VARIABLE: &str = "MILLRACE_PROFILE";

/// The flags that choose a profile.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProfileChoice {
    /// Connect with this profile [default: $MILLRACE_PROFILE or the current profile, unless the
    /// command has an address or --command-config]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Ignore $MILLRACE_PROFILE and the current profile
    #[arg(long, conflicts_with = "profile")]
    no_profile: bool,
    /// A command that connects twice must reach the same cluster, even if the file changes.
    #[arg(skip)]
    chosen: OnceCell<Option<Profile>>,
}

impl ProfileChoice {
    /// The profile of this name, or none.
    pub(crate) fn only(profile: Option<String>) -> Self {
        Self { no_profile: profile.is_none(), profile, chosen: OnceCell::new() }
    }

    /// The profile of `--profile`, or else the default one if the command `takes_default`. If
    /// neither applies, the file is not read.
    pub(crate) fn get(&self, takes_default: bool) -> Outcome<Option<&Profile>> {
        if self.profile.is_none() && (self.no_profile || !takes_default) {
            return Ok(None);
        }
        if self.chosen.get().is_none() {
            let found = find(self.profile.as_deref())?;
            // A person may have forgotten which profile is current.
            if let Some(profile) = found.as_ref().filter(|_| self.profile.is_none())
                && io::stderr().is_terminal()
            {
                millrace_engine::notice!("millrace: using profile {}", profile.name());
            }
            let _first = self.chosen.set(found);
        }
        Ok(self.chosen.get().and_then(Option::as_ref))
    }

    /// Warns if there is a default profile, for a command that goes to `servers` without it.
    pub(crate) fn warn_if_passed_over(&self, servers: &str) {
        if let Some(profile) = find(None).ok().flatten().filter(|_| !self.no_profile) {
            let name = profile.name();
            millrace_engine::notice!(
                "millrace: using {servers}, because --command-config or a login turns profile \
                 {name} off; pass --profile {name} to use both"
            );
        }
    }
}

/// The name in the environment variable.
pub(crate) fn of_environment() -> Option<String> {
    let name = env::var_os(VARIABLE).filter(|name| !name.is_empty())?;
    Some(name.to_string_lossy().into_owned())
}

/// The profile of this name, or else that of the environment variable, or else the current one.
pub(crate) fn find(name: Option<&str>) -> Outcome<Option<Profile>> {
    if let Some(name) = name {
        return ProfileFile::locate()?.read()?.get(name).cloned().map(Some);
    }
    let of_environment = of_environment();
    let file = match ProfileFile::locate() {
        Err(_) if of_environment.is_none() => return Ok(None),
        file => file?,
    };
    let contents = file.read()?;
    let (name, source) = match (&of_environment, contents.current()) {
        (Some(name), _) => (name.as_str(), VARIABLE.to_owned()),
        (None, Some(name)) => (name, format!("`current` in {}", file.path().display())),
        (None, None) => return Ok(None),
    };
    contents.get(name).cloned().map(Some).map_err(|failure| match failure {
        Failure::Line(text) => Failure::line(format!("{source}: {text}")),
        other => other,
    })
}
