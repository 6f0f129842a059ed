//! `millrace storage`: what `kafka-storage.sh` does. A start needs none of it; it is for those who
//! choose the id of a cluster themselves.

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
    /// Print a new id for a cluster
    RandomUuid,
    /// Begin a node's data directories, for a cluster of a chosen id
    Format(Box<Format>),
}

/// Begin a node's data directories, for a cluster of a chosen id
#[derive(Debug, Args)]
pub struct Format {
    #[command(flatten)]
    settings: Settings,
    /// Id of the cluster, as `storage random-uuid` prints them; a new one if not given
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    cluster_id: Option<String>,
    /// Leave directories alone that have been begun before, and succeed
    #[arg(long)]
    ignore_formatted: bool,
}

impl Storage {
    /// Does it.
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
        let broker = self.settings.load()?;
        let dirs: Vec<String> =
            broker.log_dirs.iter().map(|dir| dir.display().to_string()).collect();
        let dirs = dirs.join(", ");
        let id = match self.cluster_id {
            Some(id) => id,
            None => meta::new_cluster_id()?,
        };
        match meta::begin(broker, &id)? {
            None => Ok(format!("Formatting {dirs} for cluster {id}.")),
            Some(old) if self.ignore_formatted => {
                Ok(format!("{dirs} is already formatted for cluster {old}."))
            }
            Some(old) => Err(Failure::line(format!(
                "{dirs} is already formatted for cluster {old}; --ignore-formatted leaves it so"
            ))),
        }
    }
}

fn cluster_id(text: &str) -> Result<String, String> {
    match parse_uuid(text) {
        Some(_) => Ok(text.to_owned()),
        None => Err("give 22 characters as `millrace storage random-uuid` prints them".to_owned()),
    }
}
