//! `millrace cluster add-voter`, `remove-voter` and `unregister`, which print what Kafka's tools
//! do.

use clap::Args;
use millrace_engine::types::uuid_text;
use millrace_net::wire::ErrorCode;

use crate::{
    bootstrap::{Administration, BrokersOnly},
    failure::{Failure, Outcome},
    output::Output,
    settings,
};

#[derive(Debug, Args)]
pub(crate) struct AddVoter {
    /// The node ID [default: node.id in --command-config, which may be a server.properties]
    #[arg(long, value_name = "ID", required_unless_present = "command_config")]
    node: Option<i32>,
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    brokers_only: BrokersOnly,
    /// Change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveVoter {
    /// The node ID
    #[arg(long, value_name = "ID")]
    node: i32,
    /// Only if the voter has this directory ID, as `millrace cluster quorum` prints it
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    directory_id: Option<String>,
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    brokers_only: BrokersOnly,
    /// Change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Unregister {
    /// The node ID of the broker
    #[arg(long, value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    administration: Administration,
}

fn print(text: &str) -> Outcome {
    let mut output = Output::new();
    output.line(text)?;
    output.flush()
}

impl AddVoter {
    pub(crate) fn run(self) -> Outcome {
        self.brokers_only.check()?;
        let given = settings::listed("--command-config", self.administration.command_config())?;
        let given =
            given.iter().rev().find_map(|it| it.strip_prefix("node.id=")?.trim().parse().ok());
        let id =
            self.node.or(given).ok_or_else(|| Failure::line("pass the node ID with --node"))?;
        let mut admin = self.administration.connect()?;
        if self.dry_run {
            return print(&format!("DRY RUN of adding controller {id}"));
        }
        match admin.add_voter(id) {
            // Kafka's procedure adds each new controller by its file, but here it joins by itself.
            Err(error) if self.node.is_none() && error.code() == ErrorCode::DuplicateVoter => {
                print(&format!("Controller {id} is already a voter"))
            }
            added => {
                added.map_err(Failure::from).and_then(|()| print(&format!("Added controller {id}")))
            }
        }
    }
}

impl RemoveVoter {
    pub(crate) fn run(self) -> Outcome {
        self.brokers_only.check()?;
        let (mut admin, id) = (self.administration.connect()?, self.node);
        let quorum = admin.describe_quorum()?;
        let voter = quorum.voters.iter().find(|voter| voter.node_id == id);
        let voter = voter.ok_or_else(|| Failure::line(format!("node {id} is not a voter")))?;
        let directory = uuid_text(&voter.directory_id);
        if let Some(given) = self.directory_id.filter(|given| *given != directory) {
            return Err(Failure::line(format!(
                "voter {id} has the directory ID {directory} in the quorum, not {given}; use \
                 that one"
            )));
        }
        if self.dry_run {
            super::decommission::check_quorum(&quorum, id)?;
        } else {
            admin.remove_voter(id, voter.directory_id)?;
        }
        let action = if self.dry_run { "DRY RUN of removing" } else { "Removed" };
        print(&format!("{action} KRaft controller {id} with directory id {directory}"))
    }
}

impl Unregister {
    pub(crate) fn run(self) -> Outcome {
        self.administration.connect()?.unregister_broker(self.broker)?;
        print(&format!("Broker {} is no longer registered.", self.broker))
    }
}
