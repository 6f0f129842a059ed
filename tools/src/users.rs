//! `millrace users`: the users who log in with SCRAM.

use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use millrace_engine::{text::FileKind, types::lean::LeanSort};
use millrace_net::client::{
    admin::{ScramMechanism, UserCredential},
    security::ClientSecurity,
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    settings,
    table::Table,
};

/// Kafka's default for the iterations of a credential.
pub(crate) const DEFAULT_ITERATIONS: u32 = 4096;

/// The actions on users.
#[derive(Debug, Subcommand)]
pub(crate) enum Users {
    /// List users and their mechanisms
    #[command(visible_alias = "describe")]
    List(List),
    /// Create a user or change a password, which is read from standard input by default
    #[command(visible_aliases = ["add", "create"])]
    Set(Set),
    /// Delete a user's credentials and close its connections; its ACLs stay
    #[command(visible_alias = "remove")]
    Delete(Delete),
}

/// Which users to list.
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    administration: Administration,
    /// List only this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Which credentials to change.
#[derive(Debug, Args)]
pub(crate) struct Credentials {
    #[command(flatten)]
    administration: Administration,
    /// The user's name, without `User:`
    #[arg(long, value_name = "NAME")]
    user: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
    #[arg(long, value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
}

/// Which credentials to delete.
#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    credentials: Credentials,
    /// Also delete the credential that this command logs in with
    #[arg(long)]
    force: bool,
}

/// A new password.
#[derive(Debug, Args)]
pub(crate) struct Set {
    #[command(flatten)]
    credentials: Credentials,
    /// File whose only line is the password
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The password, which other users of this host can see in the process list
    #[arg(long, conflicts_with = "password_file", allow_hyphen_values = true)]
    password: Option<String>,
    /// Iterations of the password hash, from 4096 to 16384
    #[arg(long, value_name = "N", default_value_t = DEFAULT_ITERATIONS)]
    iterations: u32,
}

/// Reads the name of a mechanism.
pub(crate) fn mechanism(name: &str) -> Result<ScramMechanism, &'static str> {
    let found = ScramMechanism::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name));
    found.ok_or("expected SCRAM-SHA-256 or SCRAM-SHA-512")
}

impl Users {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::List(action) => action.run(),
            Self::Set(action) => action.run(),
            Self::Delete(action) => action.run(),
        }
    }
}

impl List {
    fn run(&self) -> Outcome {
        let found = self.administration.connect()?.describe_credentials(self.user.as_deref())?;
        if self.json {
            let object = |it: &UserCredential| {
                Json::Object(vec![
                    ("user", it.user.as_str().into()),
                    ("mechanism", it.mechanism.name().into()),
                    ("iterations", it.iterations.into()),
                ])
            };
            return found.iter().map(object).collect::<Json>().print();
        }
        let mut table = Table::new(&[("USER", 0), ("MECHANISM", 0), ("ITERATIONS", 0)]);
        for it in found {
            table.row(vec![it.user, it.mechanism.name().to_owned(), it.iterations.to_string()]);
        }
        table.print_alone()
    }
}

impl Credentials {
    fn selects(&self, mechanism: ScramMechanism) -> bool {
        self.mechanism.is_none_or(|it| it == mechanism)
    }
}

/// The SCRAM mechanism with which a client logs in, if it does so as `user`.
fn login_of(security: &ClientSecurity, user: &str) -> Option<ScramMechanism> {
    let mut exchange = security.sasl().ok()??;
    let used = mechanism(exchange.mechanism()).ok()?;
    // The first message names the user, as in RFC 5802. It is not sent.
    let first = exchange.step(&[]).ok()??;
    let name = format!("n={}", user.replace('=', "=3D").replace(',', "=2C"));
    first.split(|byte| *byte == b',').any(|field| field == name.as_bytes()).then_some(used)
}

impl Delete {
    fn run(&self) -> Outcome {
        let Credentials { administration, user, mechanism } = &self.credentials;
        let mut admin = administration.connect()?;
        let mut found = admin.describe_credentials(Some(user))?;
        found.retain(|it| self.credentials.selects(it.mechanism));
        if found.is_empty() {
            let kind = mechanism.map_or("SCRAM", ScramMechanism::name);
            return Err(Failure::line(format!("user {user} has no {kind} credential")));
        }
        let own = login_of(&administration.config()?.1, user);
        if !self.force && found.iter().any(|it| Some(it.mechanism) == own) {
            return Err(Failure::line(format!(
                "this command logs in as user {user}, so deleting that credential can lock you \
                 out; nothing was deleted; log in as another administrator, or pass --force"
            )));
        }
        // The broker closes this connection when its own credential goes.
        found.lean_sort_by_key(|it| Some(it.mechanism) == own);
        let mut output = Output::new();
        for it in found {
            admin.delete_credential(user, it.mechanism)?;
            let kind = it.mechanism.name();
            output.escaped_line(&format!("Deleted the {kind} credential of user {user}."))?;
        }
        output.flush()
    }
}

impl Set {
    fn run(&self) -> Outcome {
        let password = self.password.clone().map_or_else(|| self.read_password(), Ok)?;
        let Credentials { administration, user, .. } = &self.credentials;
        let (mut admin, mut output) = (administration.connect()?, Output::new());
        for it in ScramMechanism::ALL.into_iter().filter(|it| self.credentials.selects(*it)) {
            admin.set_credential(user, it, &password, self.iterations)?;
            output.escaped_line(&format!("Set the {} credential of user {user}.", it.name()))?;
        }
        output.flush()
    }

    fn read_password(&self) -> Outcome<String> {
        let text = match self.password_file.as_deref().filter(|it| *it != Path::new("-")) {
            Some(path) => settings::read_text("--password-file", path, FileKind::Properties)?,
            None if io::stdin().is_terminal() => {
                return Err(Failure::line("pipe the password in, or pass --password-file"));
            }
            None => io::read_to_string(io::stdin())
                .map_err(|error| Failure::line(format!("cannot read standard input: {error}")))?,
        };
        let password = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
        if password.contains(['\r', '\n']) {
            return Err(Failure::line("the password must be a single line"));
        }
        Ok(password.to_owned())
    }
}
