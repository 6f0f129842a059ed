//! `millrace topics elect-leaders`: what `kafka-leader-election.sh` does.

use std::{path::PathBuf, slice};

use clap::{Args, ValueEnum};
use millrace_net::client::{
    admin::{Admin, Elected, Election},
    error::ClientError,
    group::Partitions,
};

use crate::{
    bootstrap::Administration,
    failure::Outcome,
    gaps::Gaps,
    json::Json,
    output::Output,
    places::{partitions, read_file},
};

/// Trigger a leader election for partitions
#[derive(Debug, Args)]
pub(crate) struct ElectLeaders {
    #[command(flatten)]
    administration: Administration,
    /// Type of election
    #[arg(long, value_enum, ignore_case = true, default_value = "preferred")]
    election_type: Type,
    #[command(flatten)]
    choice: Choice,
    /// Only this partition of the topic
    #[arg(long, requires = "topic")]
    partition: Option<i32>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Type {
    /// Elect the preferred (first) replica if it is not the leader
    Preferred,
    /// Elect any replica if the partition has no leader; records may be lost
    Unclean,
}

/// Of which partitions.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Choice {
    /// Topic name
    #[arg(long)]
    topic: Option<String>,
    /// All partitions that need an election
    #[arg(long)]
    all_topic_partitions: bool,
    /// JSON file of topics and partitions, in the format of kafka-leader-election
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<PathBuf>,
}

impl ElectLeaders {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let partitions = self.partitions(&mut admin)?;
        let (election, name) = match self.election_type {
            Type::Preferred => (Election::Preferred, "PREFERRED"),
            Type::Unclean => (Election::Unclean, "UNCLEAN"),
        };
        let elected = admin.elect_leaders(election, partitions.as_ref())?;
        let printed = if self.json { print_json(&elected) } else { print_lines(&elected, name) };
        if matches!(election, Election::Unclean) && elected.values().any(Result::is_ok) {
            millrace_engine::notice!(
                "millrace: warning: an unclean election loses the records that the new leader \
                 lacks, which are all of them if no log was left; reset the group offsets that lie \
                 beyond the new log ends"
            );
        }
        let mut gaps = Gaps::default();
        for (key, result) in &elected {
            if let Err(error) = result
                && !error.is_election_not_needed()
            {
                gaps.add_partition(key, error);
            }
        }
        gaps.fail(printed)
    }

    /// `None` for all that need it.
    fn partitions(&self, admin: &mut Admin) -> Outcome<Option<Partitions>> {
        if let Some(path) = &self.choice.path_to_json_file {
            let places = read_file("--path-to-json-file", path)?;
            return Ok(Some(places.into_keys().collect()));
        }
        let Some(topic) = &self.choice.topic else { return Ok(None) };
        Ok(Some(match self.partition {
            Some(partition) => Partitions::from([(topic.as_str().into(), partition)]),
            None => partitions(admin, slice::from_ref(topic))?,
        }))
    }
}

/// As Kafka's tool prints them.
fn print_lines(elected: &Elected, election: &str) -> Outcome {
    let (mut new, mut old) = (Vec::new(), Vec::new());
    for ((topic, partition), result) in elected {
        match result {
            Ok(()) => new.push(format!("{topic}-{partition}")),
            Err(error) if error.is_election_not_needed() => {
                old.push(format!("{topic}-{partition}"));
            }
            Err(_) => {}
        }
    }
    let mut output = Output::new();
    if !new.is_empty() {
        let new = new.join(", ");
        output.line(&format!(
            "Successfully completed leader election ({election}) for partitions {new}"
        ))?;
    }
    if !old.is_empty() {
        let old = old.join(", ");
        output.line(&format!("Valid replica already elected for partitions {old}"))?;
    }
    output.flush()
}

fn print_json(elected: &Elected) -> Outcome {
    let mut rows = Vec::new();
    for ((topic, partition), result) in elected {
        let reason = result.as_ref().err().map(ClientError::to_string);
        rows.push(Json::Object(vec![
            ("topic", (&**topic).into()),
            ("partition", (*partition).into()),
            ("elected", result.is_ok().into()),
            ("reason", reason.as_deref().into()),
        ]));
    }
    Json::List(rows).print()
}
