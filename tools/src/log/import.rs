//! `millrace log import`.

use std::path::PathBuf;

use clap::Args;
use millrace_engine::import;

use crate::{
    failure::{Failure, Outcome},
    serve::Settings,
    settings,
};

/// Import topics from Apache Kafka's log directories; both brokers must be stopped
///
/// Offsets and timestamps are preserved, and so are the topic settings in Kafka's metadata log. A
/// topic without a retention setting there keeps all records. Group offsets are not imported.
#[derive(Debug, Args)]
pub(crate) struct Import {
    /// The log.dirs of all Kafka brokers, and metadata.log.dir if it is separate
    #[arg(required = true, value_name = "KAFKA_DIR")]
    sources: Vec<PathBuf>,
    /// Comma-separated topics to import [default: all whose names do not start with __]
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
    /// A topic setting that overrides Kafka's, such as retention.ms=-1; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    topic_config: Vec<String>,
    #[command(flatten)]
    settings: Settings,
}

impl Import {
    /// One topic that cannot be imported keeps no other from it.
    pub(super) fn run(mut self) -> Outcome {
        let configs = self.topic_config.iter().map(|it| settings::parse("--topic-config", it));
        let configs = configs.collect::<Outcome<_>>()?;
        let mut import = import::Import::begin(&self.sources, self.settings.load()?)?;
        if self.topic.is_empty() {
            self.topic.extend(import.topics().filter(|name| !name.starts_with("__")).cloned());
        }
        let mut left_out = 0;
        for name in &self.topic {
            match import.topic(name, &configs) {
                Ok((partitions, records)) => millrace_engine::notice!(
                    info: "Imported {name}. Partitions: {partitions}, records: {records}."
                ),
                Err(error) if self.topic.len() == 1 => return Err(error.into()),
                Err(error) => {
                    millrace_engine::notice!(error: "millrace: {error}");
                    left_out += 1;
                }
            }
        }
        match left_out {
            0 => Ok(()),
            _ => Err(Failure::line(format!(
                "{left_out} of {} topics were not imported",
                self.topic.len()
            ))),
        }
    }
}
