//! `millrace configs`: what `kafka-configs.sh` does: settings of topics, brokers and groups, levels
//! of loggers, quotas of clients, and SCRAM credentials.

mod alter;
mod credentials;
mod describe;
mod entity;
mod quotas;

use clap::Subcommand;

use crate::failure::Outcome;

/// The actions on settings.
#[derive(Debug, Subcommand)]
pub enum Configs {
    /// Print dynamic settings, or all settings with --all
    #[command(visible_alias = "--describe")]
    Describe(describe::Describe),
    /// Change settings or reset them to their defaults
    #[command(visible_alias = "--alter")]
    Alter(alter::Alter),
}

impl Configs {
    /// Runs the command.
    pub fn run(self) -> Outcome {
        match self {
            Self::Describe(action) => action.run(),
            Self::Alter(action) => action.run(),
        }
    }
}
