//! What lies where on the brokers' disks (KIP-113), and how much room there is (KIP-827).

use std::path::Path;

use millrace_base::types::{LimitUse, LogFault, SetAsideUsage, StalledQueue, TierStatus};

use super::{Admin, Resource, checked, missing, records::leader_of};
use crate::{
    error::{ClientError, Result},
    wire::{
        audit_backlog, clocks, limit_use, log_faults, queues, set_aside, slow_disks,
        tag::Tag,
        tier_status,
        typed::{
            alter_replica_log_dirs::{
                AlterReplicaLogDirsRequest,
                request::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
            },
            describe_log_dirs::{
                DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
                DescribeLogDirsResult, DescribeLogDirsTopic,
            },
        },
    },
};

const CORDONED: &str = "cordoned.log.dirs";

/// One directory of a broker's `log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDir {
    /// Its path on the broker's host.
    pub path: String,
    /// The directory's error, for example after a disk failure.
    pub failure: Option<ClientError>,
    /// The size of the file system in bytes, if the broker reports it.
    pub total_bytes: Option<i64>,
    /// The free space in bytes, if the broker reports it.
    pub usable_bytes: Option<i64>,
    /// Whether it is in `cordoned.log.dirs`. Only [`Admin::find_cordoned`] sets this.
    pub is_cordoned: bool,
    /// The logs in it.
    pub logs: Vec<LogSize>,
}

/// The log of one partition in one directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSize {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// Its size in bytes.
    pub bytes: i64,
    /// How many offsets this log is behind the partition.
    pub offset_lag: i64,
    /// Whether this is a future log: the destination of a move that has not finished.
    pub is_future: bool,
}

impl Admin {
    /// Describes the log directories of the broker `node_id`.
    ///
    /// # Errors
    /// If the broker does not respond or returns an error.
    pub fn log_dirs(&mut self, node_id: i32) -> Result<Vec<LogDir>> {
        let mut request = DescribeLogDirsRequest::default();
        // Of all topics.
        request.topics = None;
        self.call(|links, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            checked(response.error_code, None)?;
            Ok(response.results.into_iter().map(log_dir).collect())
        })
    }

    /// Marks those of the broker's `dirs` that get no new partitions (KIP-1066).
    ///
    /// # Errors
    /// As [`Admin::describe_configs`].
    pub fn find_cordoned(&mut self, node_id: i32, dirs: &mut [LogDir]) -> Result<()> {
        let settings = self.describe_configs(&Resource::Broker(node_id), Some(&[CORDONED]))?;
        let value = settings.into_iter().find(|it| it.name == CORDONED).and_then(|it| it.value);
        let entries = value.iter().flat_map(|it| it.split(',')).map(str::trim);
        for entry in entries.filter(|it| !it.is_empty()) {
            // An entry may be relative to the broker's working directory.
            let end = entry.trim_start_matches("./");
            for dir in &mut *dirs {
                dir.is_cordoned |= entry == "*" || Path::new(&dir.path).ends_with(end);
            }
        }
        Ok(())
    }

    /// What the broker `node_id` has set aside, with the path of each log directory. It is empty
    /// for Kafka, and for Millrace before 0.4.0.
    ///
    /// # Errors
    /// As [`Admin::log_dirs`], and `Invalid` for a broker that is too old for tagged fields.
    pub fn set_aside_usage(&mut self, node_id: i32) -> Result<Vec<(String, SetAsideUsage)>> {
        let usage = |it: DescribeLogDirsResult| {
            let [entries, bytes, max_bytes] = set_aside::decode(&it.unknown_tagged_fields)?;
            Some((it.log_dir.into_string(), SetAsideUsage { entries, bytes, max_bytes }))
        };
        let response = self.ask_with(set_aside::TAG, node_id)?;
        Ok(response.results.into_iter().filter_map(usage).collect())
    }

    /// The log directories of the broker `node_id` whose commits take many times as long as those
    /// of other nodes. Kafka, and Millrace up to 0.5.0, report none.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn slow_log_dirs(&mut self, node_id: i32) -> Result<Vec<String>> {
        let results = self.ask_with(slow_disks::TAG, node_id)?.results.into_iter();
        let slow = results.filter(|it| slow_disks::TAG.is_in(&it.unknown_tagged_fields));
        Ok(slow.map(|it| it.log_dir.into_string()).collect())
    }

    /// What the broker `node_id` knows about its bucket. It is `None` for Kafka, and for Millrace
    /// before 0.4.0.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn tier_status(&mut self, node_id: i32) -> Result<Option<TierStatus>> {
        let response = self.ask_with(tier_status::TAG, node_id)?;
        Ok(tier_status::decode(&response.unknown_tagged_fields))
    }

    /// The IDs of the nodes whose system clocks differ from the time that the broker `node_id`
    /// uses, each with the milliseconds by which it is ahead. Kafka and Millrace 0.4.0 report none.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn clock_differences(&mut self, node_id: i32) -> Result<Vec<(i32, i64)>> {
        let response = self.ask_with(clocks::TAG, node_id)?;
        Ok(clocks::decode(&response.unknown_tagged_fields))
    }

    /// How much the broker `node_id` uses of each limit that growth can reach. Kafka, and Millrace
    /// up to 0.5.0, report none.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn limit_use(&mut self, node_id: i32) -> Result<Vec<LimitUse>> {
        let response = self.ask_with(limit_use::TAG, node_id)?;
        Ok(limit_use::decode(&response.unknown_tagged_fields))
    }

    /// How long the oldest audit event of the broker `node_id` has waited for its topic. It is zero
    /// if none waits, for Kafka, and for Millrace up to 0.7.0.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn audit_delay(&mut self, node_id: i32) -> Result<std::time::Duration> {
        let response = self.ask_with(audit_backlog::TAG, node_id)?;
        Ok(audit_backlog::decode(&response.unknown_tagged_fields).unwrap_or_default())
    }

    /// Up to 20 partitions of the broker `node_id` in which a share group waits for an operator.
    /// Kafka, and Millrace before 0.4.0, report none.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn stalled_queues(&mut self, node_id: i32) -> Result<Vec<StalledQueue>> {
        let response = self.ask_with(queues::TAG, node_id)?;
        Ok(queues::decode_stalls(&response.unknown_tagged_fields))
    }

    /// The topic, partition and fault of each faulty log on the broker `node_id`. Kafka, and
    /// Millrace up to 0.4.0, report none.
    ///
    /// # Errors
    /// As [`Admin::set_aside_usage`].
    pub fn faulty_logs(&mut self, node_id: i32) -> Result<Vec<(String, i32, LogFault)>> {
        let response = self.ask_with(log_faults::TAG, node_id)?;
        let mut found = Vec::new();
        for topic in response.results.iter().flat_map(|it| &it.topics) {
            found.extend(topic.partitions.iter().filter_map(|it| {
                let fault = log_faults::decode(&it.unknown_tagged_fields)?;
                Some((topic.name.as_str().to_owned(), it.partition_index, fault))
            }));
        }
        Ok(found)
    }

    /// Asks the broker `node_id` for one of Millrace's tagged fields, and for no topic.
    pub(super) fn ask_with(&mut self, tag: Tag, node_id: i32) -> Result<DescribeLogDirsResponse> {
        let mut request = DescribeLogDirsRequest::default();
        request.topics = Some(Vec::new());
        request.unknown_tagged_fields = tag.empty();
        self.call(|links, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            checked(response.error_code, None).map(|()| response)
        })
    }

    /// Starts moving a partition to the log directory `path` of its leader, as listed by
    /// [`Admin::log_dirs`]. Use [`LogSize::is_future`] to see when the move has finished.
    ///
    /// # Errors
    /// If the directory or partition does not exist, or the directory cannot take the log.
    pub fn move_log(&mut self, topic: &str, partition: i32, path: &str) -> Result<()> {
        let leader = self.call(|links, deadline| leader_of(links, topic, partition, deadline))?;
        self.move_replica(leader.leader, topic, partition, path)
    }

    /// Like [`Admin::move_log`], for the replica on the broker `node_id`.
    ///
    /// # Errors
    /// As [`Admin::move_log`], and if the broker has no such replica yet.
    pub fn move_replica(
        &mut self,
        node_id: i32,
        topic: &str,
        partition: i32,
        path: &str,
    ) -> Result<()> {
        let mut of_topic = AlterReplicaLogDirTopic::default();
        of_topic.name = topic.into();
        of_topic.partitions = vec![partition];
        let mut dir = AlterReplicaLogDir::default();
        dir.path = path.into();
        dir.topics = vec![of_topic];
        let mut request = AlterReplicaLogDirsRequest::default();
        request.dirs = vec![dir];
        self.call(|links, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let result = response.results.first().and_then(|topic| topic.partitions.first());
            let result = result.ok_or_else(|| missing("the partition"))?;
            // A disk that is full or has failed is so for longer than anybody waits here.
            Ok(checked(result.error_code, None))
        })?
    }
}

fn log_dir(answer: DescribeLogDirsResult) -> LogDir {
    let told = |bytes: i64| (bytes >= 0).then_some(bytes);
    LogDir {
        path: answer.log_dir.into_string(),
        failure: checked(answer.error_code, None).err(),
        total_bytes: told(answer.total_bytes),
        usable_bytes: told(answer.usable_bytes),
        is_cordoned: false,
        logs: answer.topics.iter().flat_map(logs).collect(),
    }
}

fn logs(topic: &DescribeLogDirsTopic) -> Vec<LogSize> {
    let log = |it: &DescribeLogDirsPartition| LogSize {
        topic: topic.name.as_str().to_owned(),
        partition: it.partition_index,
        bytes: it.partition_size,
        offset_lag: it.offset_lag,
        is_future: it.is_future_key,
    };
    topic.partitions.iter().map(log).collect()
}
