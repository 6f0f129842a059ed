//! `millrace storage`: what `kafka-storage.sh` does. A start needs none of it; it is for those who
//! choose the id of a cluster themselves, or need a first user.

mod scram;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use millrace_engine::{meta, types::parse_uuid};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
    serve::Settings,
};

/// The actions on data directories.
#[derive(Debug, Subcommand)]
pub enum Storage {
    /// Print a new random cluster ID
    RandomUuid,
    /// Format the log directories with a cluster ID
    Format(Box<Format>),
}

/// Format the log directories with a cluster ID
#[derive(Debug, Args)]
pub struct Format {
    #[command(flatten)]
    settings: Settings,
    /// Cluster ID, as printed by `storage random-uuid` [default: a new random ID]
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    cluster_id: Option<String>,
    /// Succeed without changes if the directories are already formatted
    #[arg(long)]
    ignore_formatted: bool,
    #[arg(long, value_name = "USER", help = format!("Add a user: {} (repeatable)", scram::FORM))]
    add_scram: Vec<String>,
    /// Read such users from a file, one on each line, to keep passwords off the command line
    #[arg(long, value_name = "FILE")]
    add_scram_file: Option<PathBuf>,
}

impl Storage {
    /// Runs the command.
    pub fn run(self) -> Outcome {
        let line = match self {
            Self::RandomUuid => meta::new_cluster_id()?,
            Self::Format(action) => action.run()?,
        };
        let mut output = Output::new();
        output.line(&line)?;
        output.flush()
    }
}

impl Format {
    /// Returns what was done.
    fn run(self) -> Outcome<String> {
        let users =
            scram::users(&self.add_scram, self.add_scram_file.as_deref()).map_err(Failure::line)?;
        let broker = self.settings.load()?;
        let dirs: Vec<String> =
            broker.log_dirs.iter().map(|dir| dir.display().to_string()).collect();
        let dirs = dirs.join(", ");
        let id = match self.cluster_id {
            Some(id) => id,
            None => meta::new_cluster_id()?,
        };
        match meta::begin_with_users(broker, &id, &users)? {
            None => Ok(format!("Formatting {dirs} for cluster {id}.")),
            Some(old) if self.ignore_formatted => {
                let note = if users.is_empty() { "" } else { " No user was added." };
                Ok(format!("{dirs} is already formatted for cluster {old}.{note}"))
            }
            Some(old) => Err(Failure::line(format!(
                "{dirs} is already formatted for cluster {old}; pass --ignore-formatted to keep \
                 it and continue"
            ))),
        }
    }
}

fn cluster_id(text: &str) -> Result<String, String> {
    match parse_uuid(text) {
        Some(_) => Ok(text.to_owned()),
        None => {
            Err("expected a 22-character ID, as printed by `millrace storage random-uuid`"
                .to_owned())
        }
    }
}
