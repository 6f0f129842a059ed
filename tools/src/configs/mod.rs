//! `millrace configs`: what `kafka-configs.sh` does: settings of topics, brokers and groups, levels
//! of loggers, quotas of clients, SCRAM credentials, and subscriptions to client metrics.

mod alter;
mod client_metrics;
mod credentials;
mod describe;
mod entity;
mod owner;
mod quotas;

use clap::Subcommand;

use crate::failure::Outcome;

/// The actions on settings.
#[derive(Debug, Subcommand)]
pub(crate) enum Configs {
    /// Print dynamic settings, or all settings with --all
    #[command(visible_alias = "--describe")]
    Describe(describe::Describe),
    /// Change settings or reset them to their defaults
    #[command(visible_alias = "--alter")]
    Alter(alter::Alter),
    /// Choose the metrics that clients push to the brokers
    #[command(subcommand)]
    ClientMetrics(client_metrics::ClientMetrics),
}

impl Configs {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Describe(action) => action.run(),
            Self::Alter(action) => action.run(),
            Self::ClientMetrics(action) => action.run(),
        }
    }
}
