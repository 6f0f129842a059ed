//! `millrace offsets get`: the lines of `kafka-get-offsets.sh`, `topic:partition:offset`.

use std::str::FromStr;

use clap::{Args, Subcommand};
use millrace_net::client::{
    admin::{OffsetSpec, PartitionOffsets},
    cluster::{Cluster, TopicInfo},
    group::Partitions,
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    output::Output,
    pattern::Pattern,
};

/// Look up partition offsets
#[derive(Debug, Subcommand)]
pub(crate) enum Offsets {
    /// Print each partition's latest offset, earliest offset or offset at a timestamp
    Get(Get),
}

/// Print each partition's latest offset, earliest offset or offset at a timestamp
#[derive(Debug, Args)]
pub(crate) struct Get {
    #[command(flatten)]
    administration: Administration,
    /// Comma-separated topic names or regular expressions [default: all topics]
    #[arg(long, value_delimiter = ',', conflicts_with = "topic_partitions")]
    topic: Vec<Pattern>,
    /// Only these partitions, comma-separated
    #[arg(long, value_delimiter = ',', conflicts_with = "topic_partitions")]
    partitions: Vec<i32>,
    /// Comma-separated topics and partitions: orders, orders:1, orders:0-3 (excludes 3), orders:5-
    /// or :0
    #[arg(long, value_delimiter = ',', value_name = "TOPIC:PARTITIONS")]
    topic_partitions: Vec<Range>,
    /// latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4), latest-tiered (-5),
    /// earliest-pending-upload (-6), or a timestamp in ms to find the first
    /// record at or after it
    #[arg(long, default_value = "latest", allow_hyphen_values = true, value_parser = spec)]
    time: OffsetSpec,
    /// Exclude internal topics
    #[arg(long)]
    exclude_internal_topics: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Some partitions of some topics.
#[derive(Clone, Debug)]
struct Range {
    /// `None` for all.
    topic: Option<Pattern>,
    from: i32,
    /// Without this one.
    to: i32,
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (topic, partitions) = text.split_once(':').unwrap_or((text, "-"));
        let number = |text: &str, otherwise: i32| match text {
            "" => Ok(otherwise),
            text => text
                .parse()
                .map_err(|_| "expected a partition or a range, such as orders:0-3".to_owned()),
        };
        let (from, to) = match partitions.split_once('-') {
            Some((from, to)) => (number(from, 0)?, number(to, i32::MAX)?),
            None => {
                let one = number(partitions, -1)?;
                if one < 0 { (0, i32::MAX) } else { (one, one.saturating_add(1)) }
            }
        };
        let topic = (!topic.is_empty()).then(|| topic.parse::<Pattern>()).transpose()?;
        Ok(Self { topic, from, to })
    }
}

impl Range {
    fn takes(&self, topic: &str, partition: i32) -> bool {
        self.topic.as_ref().is_none_or(|pattern| pattern.takes(topic))
            && (self.from..self.to).contains(&partition)
    }
}

fn spec(text: &str) -> Result<OffsetSpec, String> {
    match text {
        "latest" | "-1" => Ok(OffsetSpec::Latest),
        "earliest" | "-2" => Ok(OffsetSpec::Earliest),
        "max-timestamp" | "-3" => Ok(OffsetSpec::MaxTimestamp),
        // The request carries these as negative timestamps.
        "earliest-local" | "-4" => Ok(OffsetSpec::Timestamp(-4)),
        "latest-tiered" | "-5" => Ok(OffsetSpec::Timestamp(-5)),
        "earliest-pending-upload" | "-6" => Ok(OffsetSpec::Timestamp(-6)),
        time => time
            .parse()
            .ok()
            .filter(|time_ms: &i64| *time_ms >= 0)
            .map(OffsetSpec::Timestamp)
            .ok_or_else(|| {
                "expected latest, earliest, max-timestamp, earliest-local, latest-tiered, \
                 earliest-pending-upload or a timestamp in ms"
                    .to_owned()
            }),
    }
}

impl Offsets {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let Self::Get(action) = self;
        action.run()
    }
}

impl Get {
    fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let cluster = admin.metadata(None)?;
        let wanted = self.wanted(&cluster);
        let mut gaps = Gaps::default();
        let topics = cluster.topics.values().filter(|it| self.takes_topic(it));
        topics.for_each(|topic| gaps.check_topic(topic));
        if wanted.is_empty() {
            gaps.fail(Ok(()))?;
            return Err(Failure::line("no partition matches the given topics and partitions"));
        }
        for pattern in
            self.topic.iter().chain(self.topic_partitions.iter().flat_map(|it| &it.topic))
        {
            if let Pattern::Name(name) = pattern
                && !cluster.topics.contains_key(name)
            {
                gaps.add(format_args!("topic {name}"), "it does not exist");
            }
        }
        let mut offsets = PartitionOffsets::new();
        for (key, found) in admin.wait_for_offsets_of(&wanted, self.time)? {
            match found {
                // A negative offset says that no record is of such a time.
                Ok(found) => offsets.extend((found.offset >= 0).then_some((key, found.offset))),
                Err(error) => gaps.add_partition(&key, error),
            }
        }
        gaps.finish(self.print(&offsets))
    }

    fn print(&self, offsets: &PartitionOffsets) -> Outcome {
        if self.json {
            let objects = offsets.iter().map(|((topic, partition), offset)| {
                Json::Object(vec![
                    ("topic", (&**topic).into()),
                    ("partition", (*partition).into()),
                    ("offset", (*offset).into()),
                ])
            });
            return objects.collect::<Json>().print();
        }
        let mut output = Output::new();
        for ((topic, partition), offset) in offsets {
            output.escaped_line(&format!("{topic}:{partition}:{offset}"))?;
        }
        output.flush()
    }

    /// Whether the flags can select any partition of `topic`.
    fn takes_topic(&self, topic: &TopicInfo) -> bool {
        let takes = |pattern: &Pattern| pattern.takes(&topic.name);
        let ranges = &self.topic_partitions;
        !(self.exclude_internal_topics && topic.internal)
            && (self.topic.is_empty() || self.topic.iter().any(takes))
            && (ranges.is_empty() || ranges.iter().any(|it| it.topic.as_ref().is_none_or(takes)))
    }

    fn wanted(&self, cluster: &Cluster) -> Partitions {
        let topics = cluster.topics.values().filter(|topic| self.takes_topic(topic));
        let all = topics.flat_map(|info| {
            info.partitions.iter().map(move |it| (info.name.as_str(), it.partition))
        });
        let is_wanted = |topic: &str, partition: i32| {
            if !self.topic_partitions.is_empty() {
                return self.topic_partitions.iter().any(|it| it.takes(topic, partition));
            }
            self.partitions.is_empty() || self.partitions.contains(&partition)
        };
        all.filter(|(topic, partition)| is_wanted(topic, *partition))
            .map(|(topic, partition)| (topic.into(), partition))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_those_of_kafkas_tool() {
        let cases = [
            ("orders", [true, true, true], false),
            ("orders:1", [false, true, false], false),
            ("orders:0-2", [true, true, false], false),
            ("orders:1-", [false, true, true], false),
            (":-1", [true, false, false], true),
            ("ord.*:2", [false, false, true], false),
            (".*", [true, true, true], true),
        ];
        for (text, taken, takes_others) in cases {
            let range: Range = text.parse().expect("a range");
            assert_eq!([0, 1, 2].map(|at| range.takes("orders", at)), taken, "{text}");
            assert_eq!(range.takes("payments", 0), takes_others, "{text}");
        }
        assert!("orders:x".parse::<Range>().is_err());
    }

    #[test]
    fn times_are_names_or_numbers() {
        assert_eq!(spec("-2"), Ok(OffsetSpec::Earliest));
        assert_eq!(spec("1700000000000"), Ok(OffsetSpec::Timestamp(1_700_000_000_000)));
        assert!(spec("-9").is_err() && spec("soon").is_err());
    }
}
