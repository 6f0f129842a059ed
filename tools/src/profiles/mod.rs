//! `millrace profiles`: the addresses and credentials of clusters, by name, in a private file.
//!
//! Invariants: no secret is printed, and a profile's credentials go to no bootstrap address but its
//! own.

mod choice;
mod contents;
mod create;
mod file;
mod profile;

pub(crate) use choice::{ProfileChoice, VARIABLE};
use clap::Subcommand;
use file::ProfileFile;
use millrace_net::client::security::PROTOCOL;
pub(crate) use profile::{LOGIN, Profile, REGISTRY_SETTINGS, SERVERS, TRUSTSTORE, URL};

use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::Table,
};

/// The actions on profiles.
#[derive(Debug, Subcommand)]
pub(crate) enum Profiles {
    Create(create::Create),
    /// List the profiles, and mark the one that commands use
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the settings of a profile, with secrets hidden
    #[command(visible_alias = "describe")]
    Show {
        /// Name of the profile [default: the one that commands use]
        name: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Make a profile the current one, which commands use if they are given no address
    Use {
        /// Name of the profile
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Have no current profile
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a profile
    Delete {
        /// Name of the profile
        name: String,
    },
}

impl Profiles {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let file = ProfileFile::locate()?;
        let text = match self {
            Self::List { json } => return list(&file, json),
            Self::Show { name, json } => return show(name.as_deref(), json),
            Self::Create(create) => create.run(&file)?,
            Self::Use { name, none } => make_current(&file, name.as_deref().filter(|_| !none))?,
            Self::Delete { name } => match file.update(|contents| contents.remove(&name))? {
                true => format!("Deleted profile {name}. No profile is current."),
                false => format!("Deleted profile {name}."),
            },
        };
        let mut output = Output::new();
        output.escaped_line(&text)?;
        output.flush()
    }
}

fn make_current(file: &ProfileFile, name: Option<&str>) -> Outcome<String> {
    file.update(|contents| contents.set_current(name))?;
    if let Some(other) = choice::of_environment().filter(|other| Some(other.as_str()) != name) {
        millrace_engine::notice!("millrace: {VARIABLE}={other} overrides this until you unset it");
    }
    Ok(name.map_or("No profile is current.".into(), |name| format!("Profile {name} is current.")))
}

fn list(file: &ProfileFile, as_json: bool) -> Outcome {
    let (contents, of_environment) = (file.read()?, choice::of_environment());
    let current = of_environment.as_deref().or(contents.current());
    let mut table = Table::new(&["NAME", "CURRENT", "PROTOCOL", "SERVERS"].map(|it| (it, 0)));
    let mut objects = Vec::new();
    for profile in contents.all() {
        let (name, servers, security) = (profile.name(), profile.servers(), profile.security());
        let (is_current, protocol) =
            (current == Some(name), security.get(PROTOCOL).unwrap_or("PLAINTEXT"));
        let mark = if is_current { "*" } else { "" };
        table.row([name, mark, protocol, servers].map(str::to_owned).into());
        objects.push(Json::Object(vec![
            ("name", name.into()),
            ("current", is_current.into()),
            ("security_protocol", protocol.into()),
            ("bootstrap_servers", servers.into()),
        ]));
    }
    if as_json {
        return Json::List(objects).print();
    }
    if table.is_empty() {
        millrace_engine::notice!("millrace: there are no profiles; see `millrace profiles create`");
    }
    table.print_alone()
}

fn show(name: Option<&str>, as_json: bool) -> Outcome {
    let profile = choice::find(name)?
        .ok_or_else(|| Failure::line("no profile is current; pass the name of a profile"))?;
    if as_json {
        let settings = profile.shown().map(|(name, value)| {
            Json::Object(vec![("name", name.into()), ("value", value.as_str().into())])
        });
        let fields = vec![("name", profile.name().into()), ("settings", settings.collect())];
        return Json::Object(fields).print();
    }
    let mut output = Output::new();
    output.line(&format!("# Profile {}", profile.name()))?;
    for (name, value) in profile.shown() {
        output.escaped_line(&format!("{name}={value}"))?;
    }
    output.flush()
}
