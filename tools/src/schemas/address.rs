//! Which registry a command talks to, and with which login.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use clap::Args;
use millrace_net::client::registry::RegistryClient;

use super::Registry;
use crate::{
    failure::{Failure, Outcome},
    profiles::{LOGIN, Profile, ProfileChoice, REGISTRY_SETTINGS, TRUSTSTORE, URL},
    settings,
};

/// That of `millrace dev-cluster`.
const DEFAULT_URL: &str = "http://localhost:8081";

/// The flags of a command that talks only to a registry.
#[derive(Debug, Args)]
pub(crate) struct Address {
    /// URL of the registry, or several with commas [default: schema.registry.url of the profile,
    /// or http://localhost:8081]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// Properties file with schema.registry.url, basic.auth.user.info or
    /// schema.registry.ssl.truststore.location
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    #[command(flatten)]
    profile: ProfileChoice,
}

impl Address {
    pub(crate) fn connect(&self) -> Outcome<Registry> {
        let profile = self.profile.get(self.registry.is_none() && self.command_config.is_none())?;
        connect(self.registry.as_deref(), self.command_config.as_deref(), profile, true)
    }
}

/// The registry of a properties `file`, if that has its URL.
pub(crate) fn named_in(file: Option<&Path>) -> Outcome<Option<Registry>> {
    let Some(path) = file else { return Ok(None) };
    let has_url = settings::properties("--command-config", path)?.1.iter().any(|it| it.name == URL);
    has_url.then(|| connect(None, file, None, false)).transpose()
}

/// The sources are, weakest first: the profile, the file and `url`. Without any, the default is
/// used if the command `is_local`. Another cluster's records must not get the IDs of a local one.
pub(crate) fn connect(
    url: Option<&str>,
    file: Option<&Path>,
    profile: Option<&Profile>,
    is_local: bool,
) -> Outcome<Registry> {
    let mut given = BTreeMap::new();
    if let Some(path) = file {
        let (_, properties) = settings::properties("--command-config", path)?;
        given.extend(properties.into_iter().map(|it| (it.name, it.value.trim().to_owned())));
    }
    given.extend(url.map(|url| (URL.to_owned(), url.to_owned())));
    // A profile's login goes to no address but its own.
    if let Some(own) =
        profile.filter(|it| given.get(URL).is_none_or(|url| it.get(URL) == Some(url)))
    {
        for (name, value) in REGISTRY_SETTINGS.iter().filter_map(|it| Some((it, own.get(it)?))) {
            given.entry((*name).to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    let get = |name| given.get(name).map(String::as_str);
    let url =
        get(URL).or((is_local && profile.is_none()).then_some(DEFAULT_URL)).ok_or_else(|| {
            Failure::line(format!(
                "no schema registry is set; pass --registry URL, or add {URL} to the profile or to \
                 --command-config"
            ))
        })?;
    Ok(Registry::new(RegistryClient::new(url, get(LOGIN), get(TRUSTSTORE))?))
}
