//! `millrace storage`: what `kafka-storage.sh` does. Formatting is optional. It chooses the
//! cluster's ID, its first users and the nodes that found it.

mod quorum;
mod scram;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use millrace_engine::{config::Founding, meta, text::escape_controls};

use self::quorum::QuorumFlags;
use crate::{
    failure::{Failure, Outcome},
    output::Output,
    serve::{Settings, warn_if_other_cluster},
};

/// The actions on data directories.
#[derive(Debug, Subcommand)]
pub(crate) enum Storage {
    /// Print a new random cluster ID
    RandomUuid,
    /// Format the log directories with a cluster ID
    Format(Box<Format>),
    /// Show the cluster of the log directories, and fail if one is not formatted
    Info(Box<Settings>),
}

/// Format the log directories with a cluster ID
#[derive(Debug, Args)]
pub(crate) struct Format {
    #[command(flatten)]
    settings: Settings,
    /// Cluster ID, which is any text [default: $CLUSTER_ID with --kafka-env, or a random ID]
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: Option<String>,
    #[command(flatten)]
    quorum: QuorumFlags,
    /// Kafka's metadata version; it has no effect
    #[arg(long, value_name = "VERSION")]
    release_version: Option<String>,
    /// The level of one of Kafka's features; it has no effect (repeatable)
    #[arg(long, value_name = "NAME=LEVEL", value_parser = feature)]
    feature: Vec<String>,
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
    pub(crate) fn run(self) -> Outcome {
        let line = match self {
            Self::RandomUuid => meta::new_cluster_id()?,
            Self::Format(action) => action.run()?,
            Self::Info(settings) => return info(&settings),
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
        let founding = self.quorum.founding(&broker, self.cluster_id.is_some())?;
        let chosen = self.cluster_id.or_else(|| self.settings.cluster_id());
        // A container formats at every start, also after it has lost its disk.
        let founding = founding.or(chosen.as_ref().map(|_| Founding::Unanimous));
        let id = chosen.clone().map_or_else(meta::new_cluster_id, Ok)?;
        let old = meta::format(broker, &id, &users, founding)?;
        if let Some(old) = old.as_ref().filter(|_| self.ignore_formatted && chosen.is_some()) {
            warn_if_other_cluster(old, &id);
        }
        match old {
            None => Ok(format!("Formatting {dirs} for cluster {id}.")),
            Some(old) if self.ignore_formatted => {
                let note = if users.is_empty() { "" } else { " No user was added." };
                Ok(format!("{dirs} is already formatted for cluster {old}.{note}"))
            }
            Some(old) => Err(Failure::line(format!(
                "{dirs} is already formatted for cluster {old}; pass --ignore-formatted to keep \
                 it and continue, or empty it, which deletes its data"
            ))),
        }
    }
}

fn info(settings: &Settings) -> Outcome {
    let broker = settings.load()?;
    let (found, mut output) = (meta::formatted_as(&broker)?, Output::new());
    let mut unformatted = Vec::new();
    for (dir, identity) in broker.log_dirs.iter().zip(found) {
        let dir = dir.display();
        match identity {
            Some((cluster, node)) => output.line(&escape_controls(&format!(
                "Found log directory {dir} with metadata: {{cluster.id={cluster}, node.id={node}}}"
            )))?,
            None => unformatted.push(format!("{dir} is not formatted")),
        }
    }
    let printed = output.flush();
    if unformatted.is_empty() { printed } else { Err(Failure::line(unformatted.join("; "))) }
}

fn feature(text: &str) -> Result<String, String> {
    let level = text.split_once('=').and_then(|(_, level)| level.trim().parse::<i16>().ok());
    level.map(|_| text.to_owned()).ok_or_else(|| "expected NAME=LEVEL".to_owned())
}
