//! `millrace configs client-metrics`: what `kafka-client-metrics.sh` does.

use clap::{Args, Subcommand};
use millrace_engine::meta::new_cluster_id;
use millrace_net::client::admin::{Admin, AlterOp};

use super::owner::Owner;
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::print_lines,
};

const SETTINGS: [&str; 3] = ["metrics", "interval.ms", "match"];

/// The actions on subscriptions.
#[derive(Debug, Subcommand)]
pub(crate) enum ClientMetrics {
    /// List the subscriptions
    List(Administration),
    /// Print the settings of subscriptions
    Describe {
        #[command(flatten)]
        administration: Administration,
        /// Subscription name [default: all]
        #[arg(long)]
        name: Option<String>,
    },
    /// Create or change a subscription; an empty value resets a setting
    Alter(Change),
    /// Delete a subscription
    Delete {
        #[command(flatten)]
        administration: Administration,
        /// Subscription name
        #[arg(long)]
        name: String,
    },
}

/// A subscription and its new settings.
#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    administration: Administration,
    /// Subscription name
    #[arg(long, required_unless_present = "generate_name")]
    name: Option<String>,
    /// Use a random name
    #[arg(long, conflicts_with = "name")]
    generate_name: bool,
    /// Comma-separated prefixes of metric names, or * for all
    #[arg(long, value_name = "PREFIX", required_unless_present_any = ["interval", "selectors"])]
    metrics: Vec<String>,
    /// Time between a client's pushes, in ms
    #[arg(long, value_name = "MS")]
    interval: Option<String>,
    /// Comma-separated patterns that a client must match, such as client_id=billing-.*
    #[arg(long = "match", value_name = "NAME=REGEX")]
    selectors: Vec<String>,
}

impl ClientMetrics {
    pub(super) fn run(self) -> Outcome {
        let lines = match self {
            Self::List(administration) => administration.connect()?.list_client_metrics()?,
            Self::Describe { administration, name } => {
                describe(&mut administration.connect()?, name)?
            }
            Self::Alter(change) => vec![change.apply()?],
            Self::Delete { administration, name } => {
                let changes = SETTINGS.map(|it| AlterOp::Delete(it.to_owned()));
                Owner::Subscription(name.clone())
                    .alter(&mut administration.connect()?, &changes)?;
                vec![format!("Deleted client metrics config for {name}.")]
            }
        };
        print_lines(&lines)
    }
}

impl Change {
    fn apply(self) -> Outcome<String> {
        let name = self.name.map_or_else(new_cluster_id, Ok)?;
        let values = [&self.metrics[..], self.interval.as_slice(), &self.selectors[..]];
        let given = SETTINGS.into_iter().zip(values).filter(|(_, values)| !values.is_empty());
        let changes = given.map(|(setting, values)| match values.join(",") {
            value if value.is_empty() => AlterOp::Delete(setting.to_owned()),
            value => AlterOp::Set(setting.to_owned(), value),
        });
        let mut admin = self.administration.connect()?;
        Owner::Subscription(name.clone()).alter(&mut admin, &Vec::from_iter(changes))?;
        Ok(format!("Altered client metrics config for {name}."))
    }
}

fn describe(admin: &mut Admin, name: Option<String>) -> Outcome<Vec<String>> {
    let mut names = admin.list_client_metrics()?;
    if let Some(name) = name {
        if !names.contains(&name) {
            return Err(Failure::line(format!("there is no client metrics subscription {name}")));
        }
        names = vec![name];
    }
    let mut lines = Vec::new();
    for name in names {
        lines.push(format!("Client metrics configs for {name} are:"));
        for entry in Owner::Subscription(name).describe(admin)? {
            lines.push(format!("  {}={}", entry.name, entry.value.unwrap_or_default()));
        }
    }
    Ok(lines)
}
