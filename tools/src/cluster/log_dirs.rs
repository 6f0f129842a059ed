//! `millrace cluster log-dirs`: what `kafka-log-dirs.sh` tells, for people as a table.

use clap::Args;
use millrace_engine::types::lean::LeanSort;
use millrace_net::client::admin::{Admin, LogDir, LogSize};

use super::layout::list;
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    online,
    output::Output,
    table::{Table, cell},
};

/// Print each broker's log directories, with their size and free space
#[derive(Debug, Args)]
pub(crate) struct LogDirs {
    #[command(flatten)]
    administration: Administration,
    /// Only these brokers, as comma-separated node IDs
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    broker: Vec<i32>,
    /// Only these topics, comma-separated
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
    /// Print one row per partition instead of one per directory
    #[arg(long)]
    logs: bool,
    /// Print JSON with the same fields as kafka-log-dirs
    #[arg(long)]
    json: bool,
    /// Print the same two leading lines as Kafka's tool, because scripts skip them by count.
    #[arg(long, hide = true, requires = "json")]
    preamble: bool,
}

/// The directories of one broker.
type OfBroker = (i32, Vec<LogDir>);

impl LogDirs {
    /// Runs the command.
    pub(crate) fn run(mut self) -> Outcome {
        // Scripts give an empty list for all.
        self.topic.retain(|topic| !topic.is_empty());
        let mut admin = self.administration.connect()?;
        let mut gaps = Gaps::default();
        let asked = match self.broker.is_empty() {
            true => online::brokers(&mut admin, &mut gaps)?.iter().map(|it| it.node_id).collect(),
            false => self.named(&mut admin)?,
        };
        let mut brokers: Vec<OfBroker> = Vec::new();
        for &id in &asked {
            let mut dirs = admin.log_dirs(id)?;
            for dir in &mut dirs {
                if let Some(error) = &dir.failure {
                    gaps.add(format_args!("the logs in {} of broker {id}", dir.path), error);
                }
                dir.logs.retain(|log| self.topic.is_empty() || self.topic.contains(&log.topic));
                dir.logs.lean_sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            }
            brokers.push((id, dirs));
        }
        gaps.finish(self.print(&brokers))
    }

    /// The brokers of `--broker`, if all are online.
    fn named(&self, admin: &mut Admin) -> Outcome<Vec<i32>> {
        let (online, offline) = admin.online_and_fenced_brokers()?;
        let known = Vec::from_iter(online.iter().map(|broker| broker.node_id));
        match self.broker.iter().find(|id| !known.contains(id)) {
            None => Ok(self.broker.clone()),
            Some(id) if offline.iter().any(|it| it.node_id == *id) => {
                Err(Failure::line(format!("broker {id} is offline")))
            }
            Some(id) => Err(Failure::line(format!(
                "broker {id} does not exist; the broker IDs are {}",
                list(&known)
            ))),
        }
    }

    fn print(&self, brokers: &[OfBroker]) -> Outcome {
        let mut output = Output::new();
        if self.preamble {
            output.line("Querying brokers for log directories information")?;
            let asked = list(brokers.iter().map(|(id, _)| id));
            output.line(&format!("Received log directory information from brokers {asked}"))?;
        }
        if self.json {
            output.line(&object(brokers).to_string())?;
        } else if self.logs {
            logs_table(brokers).print_lines(&mut output)?;
        } else {
            dirs_table(brokers).print_lines(&mut output)?;
        }
        output.flush()
    }
}

fn dirs_table(brokers: &[OfBroker]) -> Table {
    let columns = ["BROKER", "LOGS", "BYTES", "FREE-BYTES", "TOTAL-BYTES", "STATE", "LOG-DIR"];
    let mut table = Table::new(&columns.map(|name| (name, 0)));
    for (id, dirs) in brokers {
        for dir in dirs {
            let bytes: i64 = dir.logs.iter().map(|log| log.bytes).sum();
            let state = dir.failure.as_ref().map_or("online", |_| "offline");
            table.row(vec![
                id.to_string(),
                dir.logs.len().to_string(),
                bytes.to_string(),
                cell(dir.usable_bytes),
                cell(dir.total_bytes),
                state.to_owned(),
                dir.path.clone(),
            ]);
        }
    }
    table
}

fn logs_table(brokers: &[OfBroker]) -> Table {
    let columns = ["BROKER", "TOPIC", "PARTITION", "BYTES", "STATE", "LOG-DIR"];
    let mut table = Table::new(&columns.map(|name| (name, 0)));
    for (id, dirs) in brokers {
        for dir in dirs {
            for log in &dir.logs {
                let (partition, bytes) = (log.partition.to_string(), log.bytes.to_string());
                let topic = log.topic.clone();
                let state = if log.is_future { "coming" } else { "served" }.to_owned();
                table.row(vec![id.to_string(), topic, partition, bytes, state, dir.path.clone()]);
            }
        }
    }
    table
}

fn object(brokers: &[OfBroker]) -> Json {
    let log = |log: &LogSize| {
        let name = format!("{}-{}", log.topic, log.partition);
        Json::Object(vec![
            ("partition", name.as_str().into()),
            ("size", log.bytes.into()),
            ("offsetLag", log.offset_lag.into()),
            ("isFuture", log.is_future.into()),
        ])
    };
    let dir = |dir: &LogDir| {
        let failure = dir.failure.as_ref().map(ToString::to_string);
        Json::Object(vec![
            ("logDir", dir.path.as_str().into()),
            ("error", failure.as_deref().into()),
            ("partitions", dir.logs.iter().map(log).collect()),
        ])
    };
    let broker = |(id, dirs): &OfBroker| {
        Json::Object(vec![("broker", (*id).into()), ("logDirs", dirs.iter().map(dir).collect())])
    };
    let brokers: Json = brokers.iter().map(broker).collect();
    Json::Object(vec![("version", 1_i32.into()), ("brokers", brokers)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_the_fields_of_kafkas_tool() {
        let log = LogSize {
            topic: "t".to_owned(),
            partition: 0,
            bytes: 70,
            offset_lag: 0,
            is_future: false,
        };
        let dir = LogDir {
            path: "/data".to_owned(),
            failure: None,
            total_bytes: Some(9),
            usable_bytes: None,
            is_cordoned: false,
            logs: vec![log],
        };
        let expected = concat!(
            r#"{"version":1,"brokers":[{"broker":1,"logDirs":[{"logDir":"/data","error":null,"#,
            r#""partitions":[{"partition":"t-0","size":70,"offsetLag":0,"isFuture":false}]}]}]}"#,
        );
        assert_eq!(object(&[(1, vec![dir])]).to_string(), expected);
    }
}
