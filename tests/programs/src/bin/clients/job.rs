//! The task sheet of one client: a text file with one fact per line, words split by spaces, so
//! that every language reads it in a few lines.
//!
//! Owns the format of the sheet. Does not know what clients do with it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use millrace_tests::transactions::Isolation;

use crate::Outcome;
use crate::corpus::{self, Corpus, PARTITIONS, TOPICS};
use crate::dump::Lane;

/// Records that a client reads per partition after it seeks to the middle.
pub(crate) const MIDDLE_RECORDS: usize = 200;
/// Records before the end of a partition to which a client seeks to read its tail.
pub(crate) const TAIL_RECORDS: usize = 10;

/// What a client is told.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    /// `host:port` of the broker.
    pub bootstrap: String,
    /// The corpus file.
    pub corpus: PathBuf,
    /// Topic names by topic index.
    pub topics: Vec<String>,
    /// The runs, in order.
    pub runs: Vec<JobRun>,
    /// Records per topic index and partition.
    pub lanes: Vec<(u8, i32, usize)>,
    /// What a member of a group is told besides.
    pub membership: Option<Membership>,
}

/// The two ways to share topics among the members of a group, by the values of `group.protocol`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// A member assigns the partitions.
    Classic,
    /// The broker does (KIP-848).
    Consumer,
}

impl Protocol {
    /// The value of the setting `group.protocol`.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }

    fn parse(word: &str) -> Outcome<Self> {
        let mut both = [Self::Classic, Self::Consumer].into_iter();
        let named = both.find(|protocol| protocol.word() == word);
        Ok(named.ok_or_else(|| format!("job sheet: no protocol {word}"))?)
    }
}

/// What a member of a group is told.
#[derive(Debug, Clone)]
pub(crate) struct Membership {
    /// `group.id`.
    pub group: String,
    /// How partitions are shared.
    pub protocol: Protocol,
    /// `session.timeout.ms`, which members of the classic protocol say themselves.
    pub session_timeout_ms: u64,
    /// `isolation.level`.
    pub isolation: Isolation,
    /// The offset up to which a partition is committed, where not all that is read is.
    pub limits: BTreeMap<Lane, i64>,
}

/// One run, see [`corpus::Run`].
#[derive(Debug, Clone)]
pub(crate) struct JobRun {
    /// Codec by Kafka's name.
    pub codec: String,
    /// `0`, `1` or `all`.
    pub acks: String,
    /// Whether the producer is idempotent.
    pub idempotent: bool,
    /// Topic index.
    pub topic: u8,
    /// Index of its first record.
    pub first: usize,
    /// Its records.
    pub count: usize,
}

impl Job {
    /// The sheet for `corpus`, which lies at `path`, under topic names that start with `prefix`.
    pub(crate) fn new(bootstrap: &str, path: &Path, prefix: &str, corpus: &Corpus) -> Self {
        let runs = corpus.runs.iter().map(|run| JobRun {
            codec: run.codec.to_owned(),
            acks: run.acks.setting().to_owned(),
            idempotent: run.idempotent,
            topic: run.topic,
            first: run.records.start,
            count: run.records.len(),
        });
        let topic_name = |topic| match topic {
            corpus::ACKED_TOPIC => format!("{prefix}-acked"),
            other => format!("{prefix}-unacked-{other}"),
        };
        let lanes = (0..TOPICS).flat_map(|topic| (0..PARTITIONS).map(move |p| (topic, p)));
        Self {
            bootstrap: bootstrap.to_owned(),
            corpus: path.to_owned(),
            topics: (0..TOPICS).map(topic_name).collect(),
            runs: runs.collect(),
            lanes: lanes.map(|(t, p)| (t, p, corpus.lane(t, p).len())).collect(),
            membership: None,
        }
    }

    /// The sheet as text.
    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        let mut line = |words: std::fmt::Arguments<'_>| {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{words}");
        };
        line(format_args!("bootstrap {}", self.bootstrap));
        line(format_args!("corpus {}", self.corpus.display()));
        line(format_args!("middle {MIDDLE_RECORDS}"));
        line(format_args!("tail {TAIL_RECORDS}"));
        for (index, name) in self.topics.iter().enumerate() {
            line(format_args!("topic {index} {name}"));
        }
        for (topic, partition, count) in &self.lanes {
            line(format_args!("lane {topic} {partition} {count}"));
        }
        for run in &self.runs {
            let JobRun { codec, acks, idempotent, topic, first, count } = run;
            line(format_args!("run {codec} {acks} {idempotent} {topic} {first} {count}"));
        }
        if let Some(membership) = &self.membership {
            let Membership { group, protocol, session_timeout_ms, isolation, limits } = membership;
            let (protocol, isolation) = (protocol.word(), isolation.name());
            line(format_args!("group {group} {protocol} {session_timeout_ms} {isolation}"));
            for ((topic, partition), offset) in limits {
                line(format_args!("limit {topic} {partition} {offset}"));
            }
        }
        text
    }

    /// Reads a sheet.
    ///
    /// # Errors
    /// A line that [`Job::text`] does not write.
    pub(crate) fn parse(text: &str) -> Outcome<Self> {
        let mut job = Self {
            bootstrap: String::new(),
            corpus: PathBuf::new(),
            topics: Vec::new(),
            runs: Vec::new(),
            lanes: Vec::new(),
            membership: None,
        };
        for line in text.lines() {
            match line.split(' ').collect::<Vec<_>>().as_slice() {
                ["bootstrap", address] => job.bootstrap = (*address).to_owned(),
                ["corpus", path] => job.corpus = PathBuf::from(path),
                ["middle" | "tail", _] => {}
                ["topic", _, name] => job.topics.push((*name).to_owned()),
                ["lane", topic, partition, count] => {
                    job.lanes.push((topic.parse()?, partition.parse()?, count.parse()?));
                }
                ["run", codec, acks, idempotent, topic, first, count] => job.runs.push(JobRun {
                    codec: (*codec).to_owned(),
                    acks: (*acks).to_owned(),
                    idempotent: idempotent.parse()?,
                    topic: topic.parse()?,
                    first: first.parse()?,
                    count: count.parse()?,
                }),
                ["group", group, protocol, session_timeout_ms, isolation] => {
                    let named = Isolation::BOTH.into_iter().find(|it| it.name() == *isolation);
                    job.membership = Some(Membership {
                        group: (*group).to_owned(),
                        protocol: Protocol::parse(protocol)?,
                        session_timeout_ms: session_timeout_ms.parse()?,
                        isolation: named.ok_or("job sheet: unknown isolation level")?,
                        limits: BTreeMap::new(),
                    });
                }
                ["limit", topic, partition, offset] => {
                    let membership = job.membership.as_mut().ok_or("job sheet: no group")?;
                    membership.limits.insert((topic.parse()?, partition.parse()?), offset.parse()?);
                }
                _ => return Err(format!("job sheet: unknown line {line:?}").into()),
            }
        }
        Ok(job)
    }

    /// What a member of a group is told.
    ///
    /// # Errors
    /// The sheet is none of a member.
    pub(crate) fn membership(&self) -> Outcome<&Membership> {
        Ok(self.membership.as_ref().ok_or("job sheet: no group")?)
    }

    /// Name of the topic with this index.
    ///
    /// # Errors
    /// No such topic.
    pub(crate) fn topic(&self, topic: u8) -> Outcome<&str> {
        let name = self.topics.get(usize::from(topic));
        Ok(name.ok_or_else(|| format!("job sheet: no topic {topic}"))?)
    }

    /// Index of the topic with this name.
    ///
    /// # Errors
    /// No such topic.
    pub(crate) fn topic_index(&self, name: &str) -> Outcome<u8> {
        let index = self.topics.iter().position(|topic| topic == name);
        Ok(u8::try_from(index.ok_or_else(|| format!("job sheet: no topic {name}"))?)?)
    }

    /// Records in one lane; 0 when the sheet does not name it.
    pub(crate) fn lane(&self, topic: u8, partition: i32) -> usize {
        let lane = self.lanes.iter().find(|lane| (lane.0, lane.1) == (topic, partition));
        lane.map_or(0, |lane| lane.2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::corpus::{Profile, Shape};

    #[test]
    fn a_sheet_is_read_as_it_was_written() {
        let shape = Shape { records: 20, seed: 1, now_ms: 1_800_000_000_000 };
        let corpus = Corpus::new(shape, Profile::FULL);
        let mut job = Job::new("127.0.0.1:9092", Path::new("/tmp/corpus"), "some", &corpus);
        let limits = BTreeMap::from([((0, 3), 17), ((4, 0), 0)]);
        job.membership = Some(Membership {
            group: "some-readers".to_owned(),
            protocol: Protocol::Consumer,
            session_timeout_ms: 6_000,
            isolation: Isolation::Committed,
            limits: limits.clone(),
        });
        let read = Job::parse(&job.text()).expect("a sheet");
        assert_eq!(read.text(), job.text());
        assert_eq!(read.membership().expect("a member").limits, limits);
    }
}
