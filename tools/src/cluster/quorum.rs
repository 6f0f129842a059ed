//! `millrace cluster quorum`: what `kafka-metadata-quorum.sh describe` tells.

use clap::Args;
use millrace_engine::types::uuid_text;
use millrace_net::client::admin::{Admin, Quorum as Found, QuorumNode};

use crate::{
    bootstrap::{Administration, report_retry},
    failure::Outcome,
    groups::now_ms,
    json::Json,
    output::Output,
    table::Table,
};

/// The id of a directory that has none.
const NO_DIRECTORY: [u8; 16] = [0; 16];

/// Print the status of the metadata quorum
#[derive(Debug, Args)]
pub(crate) struct Quorum {
    #[command(flatten)]
    administration: Administration,
    /// Ask these controller listeners, separated by commas, instead of a broker
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["bootstrap_server", "zookeeper"])]
    bootstrap_controller: Option<String>,
    /// Print each node's replication progress instead of the summary
    #[arg(long)]
    replication: bool,
    /// Print how long ago each node fetched and caught up, instead of timestamps
    #[arg(long, requires = "replication", conflicts_with = "json")]
    human_readable: bool,
    /// Print all fields as JSON
    #[arg(long)]
    json: bool,
}

impl Quorum {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let (cluster_id, quorum) = self.describe()?;
        if self.json {
            return object(&quorum).print();
        }
        let mut output = Output::new();
        if self.replication {
            replication(&quorum, self.human_readable.then(now_ms)).print_lines(&mut output)?;
        } else {
            status(&cluster_id, &quorum).iter().try_for_each(|line| output.escaped_line(line))?;
        }
        output.flush()
    }

    /// The cluster ID and the quorum.
    fn describe(&self) -> Outcome<(String, Found)> {
        let Some(controllers) = &self.bootstrap_controller else {
            let mut admin = self.administration.connect()?;
            let quorum = admin.describe_quorum()?;
            return Ok((admin.describe_cluster()?.cluster_id, quorum));
        };
        let (config, security) = self.administration.config_at(controllers)?;
        Ok(Admin::describe_quorum_at_controllers(config, &security, report_retry)?)
    }
}

fn leader(quorum: &Found) -> Option<&QuorumNode> {
    quorum.voters.iter().find(|voter| voter.node_id == quorum.leader_id)
}

/// As Kafka's tool prints it. -1 stands for what is not known.
fn status(cluster_id: &str, quorum: &Found) -> [String; 8] {
    let last = quorum.voters.iter().min_by_key(|voter| voter.log_end_offset);
    let (mut lag, mut lag_ms) = (-1, -1);
    if let (Some(leader), Some(last)) = (leader(quorum), last) {
        lag = leader.log_end_offset - last.log_end_offset;
        lag_ms = match (leader.last_caught_up_ms, last.last_caught_up_ms) {
            _ if leader.node_id == last.node_id => 0,
            // A follower's time can be later than the leader's own.
            (Some(newest_ms), Some(last_ms)) => (newest_ms - last_ms).max(0),
            _ => -1,
        };
    }
    let lines = [
        ("ClusterId:", cluster_id.to_owned()),
        ("LeaderId:", quorum.leader_id.to_string()),
        ("LeaderEpoch:", quorum.leader_epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("MaxFollowerLag:", lag.to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", nodes(&quorum.voters)),
        ("CurrentObservers:", nodes(&quorum.observers)),
    ];
    lines.map(|(name, value)| format!("{name:<23} {value}"))
}

fn nodes(nodes: &[QuorumNode]) -> String {
    let shown = nodes.iter().map(|node| {
        let directory = match node.directory_id {
            NO_DIRECTORY => "null".to_owned(),
            id => format!("\"{}\"", uuid_text(&id)),
        };
        let mut text = format!("{{\"id\": {}, \"directoryId\": {directory}", node.node_id);
        if !node.endpoints.is_empty() {
            text += &format!(", \"endpoints\": [\"{}\"]", node.endpoints.join("\", \""));
        }
        text + "}"
    });
    format!("[{}]", shown.collect::<Vec<_>>().join(", "))
}

/// The nodes, each with its part: the leader first.
fn parts(quorum: &Found) -> Vec<(&QuorumNode, &'static str)> {
    let leads = |node: &&QuorumNode| node.node_id == quorum.leader_id;
    let mut parts: Vec<_> = leader(quorum).map(|node| (node, "Leader")).into_iter().collect();
    let followers = quorum.voters.iter().filter(|node| !leads(node));
    parts.extend(followers.map(|node| (node, "Follower")));
    parts.extend(quorum.observers.iter().map(|node| (node, "Observer")));
    parts
}

/// A timestamp, or its age at `now_ms`.
fn time(time_ms: Option<i64>, now_ms: Option<i64>) -> String {
    match (time_ms, now_ms) {
        (Some(time_ms), Some(now_ms)) => {
            format!("{} ms ago", now_ms.saturating_sub(time_ms).max(0))
        }
        _ => time_ms.unwrap_or(-1).to_string(),
    }
}

fn replication(quorum: &Found, now_ms: Option<i64>) -> Table {
    let mut table = Table::new(&[
        ("NodeId", 0),
        ("DirectoryId", 0),
        ("LogEndOffset", 0),
        ("Lag", 0),
        ("LastFetchTimestamp", 0),
        ("LastCaughtUpTimestamp", 0),
        ("Status", 0),
    ]);
    let end = leader(quorum).map_or(quorum.high_watermark, |leader| leader.log_end_offset);
    for (node, part) in parts(quorum) {
        table.row(vec![
            node.node_id.to_string(),
            uuid_text(&node.directory_id),
            node.log_end_offset.to_string(),
            (end - node.log_end_offset).to_string(),
            time(node.last_fetch_ms, now_ms),
            time(node.last_caught_up_ms, now_ms),
            part.to_owned(),
        ]);
    }
    table
}

fn object(quorum: &Found) -> Json {
    let node = |(node, part): (&QuorumNode, &str)| {
        let endpoints = node.endpoints.iter().map(|it| Json::from(it.as_str()));
        Json::Object(vec![
            ("id", node.node_id.into()),
            ("part", part.to_lowercase().as_str().into()),
            ("log_end_offset", node.log_end_offset.into()),
            ("last_fetch_ms", node.last_fetch_ms.into()),
            ("last_caught_up_ms", node.last_caught_up_ms.into()),
            ("endpoints", endpoints.collect()),
        ])
    };
    Json::Object(vec![
        ("leader", quorum.leader_id.into()),
        ("leader_epoch", quorum.leader_epoch.into()),
        ("high_watermark", quorum.high_watermark.into()),
        ("nodes", parts(quorum).into_iter().map(node).collect()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(node_id: i32, log_end_offset: i64) -> QuorumNode {
        QuorumNode {
            node_id,
            directory_id: NO_DIRECTORY,
            log_end_offset,
            last_fetch_ms: None,
            last_caught_up_ms: Some(log_end_offset * 10),
            endpoints: vec![format!("A://h:{node_id}")],
        }
    }

    #[test]
    fn a_follower_that_caught_up_after_the_leaders_time_has_no_lag() {
        let follower = QuorumNode { last_caught_up_ms: Some(119), ..voter(1, 9) };
        let voters = vec![follower, voter(2, 9)];
        let quorum =
            Found { leader_id: 2, leader_epoch: 5, high_watermark: 9, voters, observers: vec![] };
        assert_eq!(status("c", &quorum)[5], "MaxFollowerLagTimeMs:   0");
    }

    #[test]
    fn lines_are_those_of_kafkas_tool() {
        let quorum = Found {
            leader_id: 2,
            leader_epoch: 5,
            high_watermark: 9,
            voters: vec![voter(1, 7), voter(2, 9)],
            observers: Vec::new(),
        };
        let lines = status("c", &quorum);
        assert_eq!(lines[0], "ClusterId:              c");
        assert_eq!(lines[4..6], ["MaxFollowerLag:         2", "MaxFollowerLagTimeMs:   20"]);
        let voters = "[{\"id\": 1, \"directoryId\": null, \"endpoints\": [\"A://h:1\"]}, \
                      {\"id\": 2, \"directoryId\": null, \"endpoints\": [\"A://h:2\"]}]";
        assert_eq!(lines[6], format!("CurrentVoters:          {voters}"));
        let parts: Vec<_> =
            parts(&quorum).iter().map(|(node, part)| (node.node_id, *part)).collect();
        assert_eq!(parts, [(2, "Leader"), (1, "Follower")]);
    }
}
