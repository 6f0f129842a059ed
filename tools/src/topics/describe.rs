//! `millrace topics describe`: the lines of `kafka-topics.sh --describe`, tabs and all, since
//! scripts read them.

use clap::Args;
use millrace_engine::text::escape_controls;
use millrace_engine::types::{TopicId, parse_uuid, uuid_text};
use millrace_net::client::{
    admin::{Admin, ConfigEntry, ConfigSource, Leaderless, LeaderlessPartitions, Quorum, Resource},
    cluster::{Cluster, PartitionInfo, TopicInfo},
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    output::Output,
    pattern::{Pattern, resolve},
};

/// How long the command waits for an election before it reports that there is no controller.
const ELECTION_WAIT_MS: u64 = 3_000;

/// Print the partitions, leaders, replicas and non-default settings of topics
#[derive(Debug, Args)]
pub(crate) struct Describe {
    #[command(flatten)]
    administration: Administration,
    /// Comma-separated topic names or regular expressions [default: all topics]
    #[arg(long, value_delimiter = ',')]
    topic: Vec<Pattern>,
    /// Only the topic with this ID
    #[arg(long, value_name = "ID", value_parser = topic_id, conflicts_with = "topic")]
    topic_id: Option<TopicId>,
    /// Print nothing and succeed if the topic does not exist
    #[arg(long)]
    if_exists: bool,
    /// Exclude internal topics
    #[arg(long)]
    exclude_internal: bool,
    #[command(flatten)]
    selection: Selection,
    /// Only topics with non-default settings, without their partitions
    #[arg(long)]
    topics_with_overrides: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Which partitions to print, without their topics; each flag adds its own. All if none is given.
#[derive(Clone, Copy, Debug, Default, Args)]
struct Selection {
    /// Only partitions with an out-of-sync replica
    #[arg(long)]
    under_replicated_partitions: bool,
    /// Only partitions with fewer in-sync replicas than min.insync.replicas, or without a leader
    #[arg(long)]
    under_min_isr_partitions: bool,
    /// Only partitions with exactly min.insync.replicas in-sync replicas
    #[arg(long)]
    at_min_isr_partitions: bool,
    /// Only partitions without a leader
    #[arg(long)]
    unavailable_partitions: bool,
}

impl Selection {
    fn is_given(self) -> bool {
        self.under_replicated_partitions
            || self.under_min_isr_partitions
            || self.at_min_isr_partitions
            || self.unavailable_partitions
    }

    /// The partitions that it takes of a topic with these settings.
    fn of<'a>(self, topic: &'a TopicInfo, configs: &[ConfigEntry]) -> Vec<&'a PartitionInfo> {
        let in_sync_min = in_sync_min(configs);
        let all = topic.partitions.iter();
        all.filter(|it| !self.is_given() || self.takes(it, in_sync_min)).collect()
    }

    /// Whether it takes a partition of a topic with this `min.insync.replicas`.
    fn takes(self, partition: &PartitionInfo, in_sync_min: usize) -> bool {
        let (in_sync, leaderless) = (partition.isr.len(), partition.leader < 0);
        (self.under_replicated_partitions && in_sync < partition.replicas.len())
            || (self.under_min_isr_partitions && (leaderless || in_sync < in_sync_min))
            || (self.at_min_isr_partitions && in_sync == in_sync_min)
            || (self.unavailable_partitions && leaderless)
    }
}

impl Describe {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let cluster = self.chosen(&mut admin)?;
        let leaderless = admin.leaderless(&cluster)?;
        let mut output = Output::new();
        let mut objects = Vec::new();
        for topic in cluster.topics.values() {
            if let Some(error) = topic.failure() {
                if self.if_exists && error.is_unknown_topic() {
                    continue;
                }
                return Err(Failure::from(error));
            }
            if self.exclude_internal && topic.internal {
                continue;
            }
            let configs = admin.describe_configs(&Resource::Topic(topic.name.clone()), None)?;
            if self.json {
                objects.extend(self.object(topic, &configs, &leaderless));
            } else {
                self.describe(topic, &configs, &leaderless, &mut output)?;
            }
        }
        let printed = if self.json { Json::List(objects).print() } else { output.flush() };
        let mut gaps = Gaps::default();
        if let Some(quorum) = self.quorum() {
            gaps.check_quorum(&quorum);
        }
        gaps.finish(printed)
    }

    /// `None` if the cluster does not describe its quorum to this user in time.
    fn quorum(&self) -> Option<Quorum> {
        let (mut config, security) = self.administration.config().ok()?;
        config.default_api_timeout_ms = config.default_api_timeout_ms.min(ELECTION_WAIT_MS);
        Admin::connect_secured(config, &security).ok()?.describe_quorum_without_leader().ok()
    }

    /// The cluster with the topics that the flags choose.
    fn chosen(&self, admin: &mut Admin) -> Outcome<Cluster> {
        if !self.topic.is_empty() {
            let names = resolve(admin, &self.topic, self.if_exists)?;
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            return Ok(admin.metadata(Some(&names))?);
        }
        let mut cluster = admin.metadata(None)?;
        if let Some(id) = self.topic_id {
            cluster.topics.retain(|_, topic| topic.topic_id == id);
            if cluster.topics.is_empty() && !self.if_exists {
                return Err(Failure::line(format!("no topic has the ID {}", uuid_text(&id.0))));
            }
        }
        Ok(cluster)
    }

    fn describe(
        &self,
        topic: &TopicInfo,
        configs: &[ConfigEntry],
        leaderless: &LeaderlessPartitions,
        output: &mut Output,
    ) -> Outcome {
        if !self.selection.is_given() {
            let changed = changed(configs);
            if self.topics_with_overrides && changed.is_empty() {
                return Ok(());
            }
            output.line(&topic_line(topic, &changed))?;
        }
        if self.topics_with_overrides {
            return Ok(());
        }
        let partitions = self.selection.of(topic, configs);
        partitions.iter().try_for_each(|it| {
            let election = election_of(leaderless, topic, it).map(election_columns);
            output.line(&(partition_line(&topic.name, it) + &election.unwrap_or_default()))
        })
    }

    /// `None` where the flags choose nothing of the topic.
    fn object(
        &self,
        topic: &TopicInfo,
        configs: &[ConfigEntry],
        leaderless: &LeaderlessPartitions,
    ) -> Option<Json> {
        let partitions = self.selection.of(topic, configs);
        let changed: Vec<Json> = configs.iter().filter(is_changed).map(config_object).collect();
        if partitions.is_empty() || (self.topics_with_overrides && changed.is_empty()) {
            return None;
        }
        let mut fields = of_topic(topic);
        fields.push(("configs", Json::List(changed)));
        if !self.topics_with_overrides {
            let object = |it| partition_object(it, election_of(leaderless, topic, it));
            fields.push(("partitions", partitions.into_iter().map(object).collect()));
        }
        Some(Json::Object(fields))
    }
}

/// What JSON says of every topic.
pub(super) fn of_topic(topic: &TopicInfo) -> Vec<(&'static str, Json)> {
    vec![
        ("topic", topic.name.as_str().into()),
        ("topic_id", uuid_text(&topic.topic_id.0).as_str().into()),
        ("internal", topic.internal.into()),
        ("partition_count", topic.partitions.len().into()),
        ("replication_factor", topic.partitions.first().map_or(0, |it| it.replicas.len()).into()),
    ]
}

fn config_object(entry: &ConfigEntry) -> Json {
    Json::Object(vec![
        ("name", entry.name.as_str().into()),
        ("value", entry.value.as_deref().into()),
    ])
}

/// What is known about the election of a partition without a leader. A single node holds none.
fn election_of<'a>(
    leaderless: &'a LeaderlessPartitions,
    topic: &TopicInfo,
    partition: &PartitionInfo,
) -> Option<&'a Leaderless> {
    let it = leaderless.get(&(topic.name.as_str().into(), partition.partition))?;
    let is_known =
        it.wait.is_some() || !it.eligible.is_empty() || !it.last_known_eligible.is_empty();
    (partition.leader < 0 && is_known).then_some(it)
}

/// The columns of Kafka 4, and the controller's verdict.
fn election_columns(election: &Leaderless) -> String {
    let verdict =
        election.wait.as_ref().map(|it| format!("\tVerdict: {}", escape_controls(&it.text)));
    let [eligible, last] = [&election.eligible, &election.last_known_eligible].map(|it| nodes(it));
    format!("\tElr: {eligible}\tLastKnownElr: {last}{}", verdict.unwrap_or_default())
}

fn partition_object(partition: &PartitionInfo, election: Option<&Leaderless>) -> Json {
    let mut fields = vec![
        ("partition", partition.partition.into()),
        ("leader", (partition.leader >= 0).then_some(partition.leader).into()),
        ("replicas", partition.replicas[..].into()),
        ("isr", partition.isr[..].into()),
    ];
    if let Some(election) = election {
        fields.push(("elr", election.eligible[..].into()));
        fields.push(("last_known_elr", election.last_known_eligible[..].into()));
    }
    if let Some(wait) = election.and_then(|it| it.wait.as_ref()) {
        fields.push(("waits_for", wait.brokers[..].into()));
        fields.push(("verdict", wait.text.as_str().into()));
    }
    Json::Object(fields)
}

fn is_changed(entry: &&ConfigEntry) -> bool {
    entry.source != ConfigSource::DefaultConfig
}

fn topic_id(text: &str) -> Result<TopicId, String> {
    parse_uuid(text).map(TopicId).ok_or_else(|| "expected a 22-character topic ID".to_owned())
}

/// `name=value` of every setting that is not at its default, in the broker's order.
fn changed(configs: &[ConfigEntry]) -> Vec<String> {
    let changed = configs.iter().filter(is_changed);
    changed
        .map(|entry| format!("{}={}", entry.name, entry.value.as_deref().unwrap_or_default()))
        .map(|setting| escape_controls(&setting).into_owned())
        .collect()
}

/// `min.insync.replicas` of a topic; Kafka's default where the broker does not tell.
fn in_sync_min(configs: &[ConfigEntry]) -> usize {
    let entry = configs.iter().find(|entry| entry.name == "min.insync.replicas");
    entry.and_then(|entry| entry.value.as_deref()?.parse().ok()).unwrap_or(1)
}

fn topic_line(topic: &TopicInfo, configs: &[String]) -> String {
    let replication_factor = topic.partitions.first().map_or(0, |first| first.replicas.len());
    format!(
        "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {replication_factor}\t\
         Configs: {}",
        escape_controls(&topic.name),
        uuid_text(&topic.topic_id.0),
        topic.partitions.len(),
        configs.join(","),
    )
}

fn partition_line(topic: &str, partition: &PartitionInfo) -> String {
    let topic = escape_controls(topic);
    let leader =
        if partition.leader < 0 { "none".to_owned() } else { partition.leader.to_string() };
    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}",
        partition.partition,
        nodes(&partition.replicas),
        nodes(&partition.isr),
    )
}

fn nodes(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use millrace_net::wire::ErrorCode;

    use super::*;

    fn partition(leader: i32, isr: &[i32]) -> PartitionInfo {
        PartitionInfo {
            partition: 0,
            leader,
            leader_epoch: 0,
            replicas: vec![1, 2],
            isr: isr.to_vec(),
            offline: Vec::new(),
        }
    }

    /// With a `min.insync.replicas` of 1: which flag takes which partition.
    #[test]
    fn each_flag_takes_its_own_partitions() {
        let none = Selection::default();
        let flags = [
            Selection { under_replicated_partitions: true, ..none },
            Selection { under_min_isr_partitions: true, ..none },
            Selection { at_min_isr_partitions: true, ..none },
            Selection { unavailable_partitions: true, ..none },
        ];
        let cases = [
            (partition(1, &[1, 2]), [false, false, false, false]),
            (partition(1, &[1]), [true, false, true, false]),
            (partition(-1, &[1]), [true, true, true, true]),
            (partition(-1, &[1, 2]), [false, true, false, true]),
            (partition(1, &[]), [true, true, false, false]),
        ];
        for (partition, taken) in cases {
            assert_eq!(flags.map(|flag| flag.takes(&partition, 1)), taken, "{partition:?}");
        }
    }

    #[test]
    fn lines_are_those_of_kafka_topics() {
        let partition = partition(1, &[2]);
        assert_eq!(
            partition_line("t", &partition),
            "\tTopic: t\tPartition: 0\tLeader: 1\tReplicas: 1,2\tIsr: 2"
        );
        let topic = TopicInfo {
            name: "t".to_owned(),
            topic_id: TopicId([0; 16]),
            internal: false,
            error_code: ErrorCode::None,
            partitions: vec![partition],
        };
        assert_eq!(
            topic_line(&topic, &["a=1".to_owned(), "b=".to_owned()]),
            "Topic: t\tTopicId: AAAAAAAAAAAAAAAAAAAAAA\tPartitionCount: 1\tReplicationFactor: 2\t\
             Configs: a=1,b="
        );
    }
}
