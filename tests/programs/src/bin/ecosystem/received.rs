//! Reads back the records that a system has stored.

use std::{fs, io::ErrorKind, path::PathBuf, thread, time::Duration};

use millrace_net::client::{
    admin::Admin,
    config::{ClientConfig, ConsumerConfig},
    consumer::Consumer,
};
use millrace_tests::install::Outcome;

/// The time between two reads.
const PAUSE: Duration = Duration::from_millis(200);

/// Where the records are.
pub(crate) enum Received {
    /// In a file, which the system's program keeps replacing with the contents of its store.
    File(PathBuf),
    /// In a topic.
    Topic(Box<Topic>),
}

impl Received {
    /// Forgets what was read from a topic, so that all of it is read again. A file always is.
    pub(crate) fn start_again(&mut self) -> Outcome<()> {
        if let Self::Topic(topic) = self {
            **topic = Topic::connect(&topic.bootstrap, topic.name)?;
        }
        Ok(())
    }

    /// Waits for a moment, and returns all records so far.
    pub(crate) fn read(&mut self) -> Outcome<Vec<String>> {
        thread::sleep(PAUSE);
        match self {
            Self::File(path) => match fs::read_to_string(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
                text => Ok(text?.lines().map(str::to_owned).collect()),
            },
            Self::Topic(topic) => topic.read(),
        }
    }
}

/// The committed records of a topic that the system creates.
pub(crate) struct Topic {
    bootstrap: String,
    name: &'static str,
    /// It looks for the topic, and is gone once the consumer has its partitions.
    admin: Option<Admin>,
    consumer: Consumer,
    values: Vec<String>,
}

impl Topic {
    /// Connects to the cluster. The topic need not exist yet.
    pub(crate) fn connect(bootstrap: &str, name: &'static str) -> Outcome<Self> {
        let mut config = ConsumerConfig::new(bootstrap);
        config.set("auto.offset.reset", "earliest")?;
        config.set("isolation.level", "read_committed")?;
        let admin = Some(Admin::connect(ClientConfig::new(bootstrap))?);
        let (bootstrap, consumer) = (bootstrap.to_owned(), Consumer::connect(config)?);
        Ok(Self { bootstrap, name, admin, consumer, values: Vec::new() })
    }

    fn read(&mut self) -> Outcome<Vec<String>> {
        if let Some(admin) = &mut self.admin {
            let topic = admin.metadata(None)?.topics.remove(self.name);
            let Some(topic) = topic.filter(|it| !it.partitions.is_empty()) else {
                return Ok(Vec::new());
            };
            let partitions = (0..).zip(&topic.partitions).map(|(index, _)| (self.name, index));
            self.consumer.assign(&partitions.collect::<Vec<_>>());
            self.admin = None;
        }
        loop {
            let records = self.consumer.poll(Duration::from_millis(10))?;
            if records.is_empty() {
                return Ok(self.values.clone());
            }
            let values = records.iter().map(|it| it.value.as_deref().unwrap_or_default());
            self.values.extend(values.map(|it| String::from_utf8_lossy(it).into_owned()));
        }
    }
}
