//! The clients by name: how each is installed, started, and what its records can hold.
//!
//! Does not know brokers, corpora or comparisons.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use millrace_tests::transactions::Isolation;

use crate::Outcome;
use crate::corpus::Profile;
use crate::install::Places;
use crate::job::{Job, Protocol};
use crate::{kcat, rdkafka};

/// A real client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Client {
    /// kcat of Debian: librdkafka 2.0.
    Kcat,
    /// The crate `rdkafka`.
    Rdkafka,
    /// confluent-kafka for Python: librdkafka of its wheel.
    ConfluentKafka,
    /// kafka-python.
    KafkaPython,
    /// aiokafka.
    Aiokafka,
    /// kafkajs; reads in groups only, `rdkafka` does the rest.
    Kafkajs,
    /// franz-go.
    FranzGo,
    /// sarama 1.45.0, which sends -1 as the maximum timestamp of each batch.
    Sarama,
    /// kafka-clients 3.9.
    Java39,
    /// kafka-clients 4.0.
    Java40,
    /// kafka-clients 4.4.
    Java44,
}

/// What a client is started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Task {
    /// Send the corpus.
    Produce,
    /// Read it back.
    Consume,
    /// Read it as a member of a group, until told to end.
    Share,
}

impl Task {
    /// The word on a client's command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Consume => "consume",
            Self::Share => "share",
        }
    }
}

impl Client {
    /// All clients in the order in which they run; `rdkafka` first, which also reads for another.
    pub(crate) const ALL: [Self; 11] = [
        Self::Rdkafka,
        Self::Kcat,
        Self::ConfluentKafka,
        Self::KafkaPython,
        Self::Aiokafka,
        Self::Kafkajs,
        Self::FranzGo,
        Self::Sarama,
        Self::Java39,
        Self::Java40,
        Self::Java44,
    ];

    /// Name on the command line, in topic names and in the table.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kcat => "kcat",
            Self::Rdkafka => "rdkafka",
            Self::ConfluentKafka => "confluent-kafka",
            Self::KafkaPython => "kafka-python",
            Self::Aiokafka => "aiokafka",
            Self::Kafkajs => "kafkajs",
            Self::FranzGo => "franz-go",
            Self::Sarama => "sarama",
            Self::Java39 => "java39",
            Self::Java40 => "java40",
            Self::Java44 => "java44",
        }
    }

    /// What its records can hold.
    pub(crate) fn profile(self) -> Profile {
        let full = Profile::FULL;
        match self {
            Self::Kcat => Profile { kcat: true, ..full },
            Self::Kafkajs => Profile { null_headers: false, ..full },
            Self::KafkaPython => Profile { null_headers: false, null_records: false, ..full },
            Self::Aiokafka => Profile { null_records: false, ..full },
            _ => full,
        }
    }

    /// The client that does this task: kafkajs cannot read without a group.
    pub(crate) fn stand_in(self, task: Task) -> Self {
        if self == Self::Kafkajs && task == Task::Consume { Self::Rdkafka } else { self }
    }

    /// The protocols of groups that it has. That of KIP-848 was a preview in kafka-clients 3.9.
    pub(crate) fn protocols(self) -> &'static [Protocol] {
        match self {
            Self::Rdkafka | Self::ConfluentKafka | Self::FranzGo | Self::Java40 | Self::Java44 => {
                &[Protocol::Classic, Protocol::Consumer]
            }
            _ => &[Protocol::Classic],
        }
    }

    /// Its default `isolation.level`.
    pub(crate) fn default_isolation(self) -> Isolation {
        match self {
            Self::Rdkafka | Self::Kcat | Self::ConfluentKafka | Self::Kafkajs => {
                Isolation::Committed
            }
            _ => Isolation::Uncommitted,
        }
    }

    /// Whether it commits the offsets that it is told to. What kcat commits is all or nothing.
    pub(crate) fn chooses_offsets(self) -> bool {
        self != Self::Kcat
    }

    /// Installs what is missing and returns the command, to which [`run`] adds its arguments.
    ///
    /// # Errors
    /// The installers'.
    pub(crate) fn prepare(self, places: &Places) -> Outcome<Command> {
        let python = |script: &str| -> Outcome<Command> {
            let mut command = Command::new(places.python()?);
            command.arg(places.sources.join("python").join(script));
            // No compiled files between the sources.
            command.env("PYTHONDONTWRITEBYTECODE", "1");
            Ok(command)
        };
        Ok(match self {
            Self::Kcat => {
                places.kcat()?;
                this_program(self)?
            }
            Self::Rdkafka => this_program(self)?,
            Self::ConfluentKafka => python("confluent_kafka_client.py")?,
            Self::KafkaPython => python("kafka_python_client.py")?,
            Self::Aiokafka => python("aiokafka_client.py")?,
            Self::Kafkajs => {
                let home = places.kafkajs()?;
                let mut command = Command::new("node");
                command.arg(places.sources.join("kafkajs/client.js"));
                command.env("NODE_PATH", home.join("node_modules"));
                command
            }
            Self::FranzGo | Self::Sarama => Command::new(places.go(self.name())?),
            Self::Java39 => java(places, "3.9.2")?,
            Self::Java40 => java(places, "4.0.1")?,
            Self::Java44 => java(places, "4.4.0")?,
        })
    }
}

/// Runs one task of a client to its end: `COMMAND JOB produce|consume DUMP`.
///
/// # Errors
/// It cannot be started or does not exit with 0.
pub(crate) fn run(command: &mut Command, job: &Path, task: Task, dump: &Path) -> Outcome<()> {
    let status = start(command, job, task, dump)?.wait()?;
    if status.success() { Ok(()) } else { Err(format!("the client ended with {status}").into()) }
}

/// Starts a client: `COMMAND JOB produce|consume|share DUMP`.
///
/// # Errors
/// It cannot be started.
pub(crate) fn start(command: &mut Command, job: &Path, task: Task, dump: &Path) -> Outcome<Child> {
    command.arg(job).arg(task.word()).arg(dump);
    Ok(command.stdin(Stdio::null()).stdout(std::io::stderr()).spawn()?)
}

/// The file whose appearance tells the member of a group with this dump to leave and end.
pub(crate) fn end_file(dump: &Path) -> PathBuf {
    dump.with_extension("end")
}

/// Does one task of a client that is part of this program.
///
/// # Errors
/// The client's.
pub(crate) fn run_own(client: Client, job: &Path, task: Task, dump: &Path) -> Outcome<()> {
    let job = Job::parse(&fs::read_to_string(job)?)?;
    match (client, task) {
        (Client::Kcat, Task::Produce) => kcat::produce(&job, dump),
        (Client::Kcat, Task::Consume) => kcat::consume(&job, dump),
        (Client::Kcat, Task::Share) => kcat::share(&job, dump),
        (Client::Rdkafka, Task::Produce) => rdkafka::produce(&job, dump),
        (Client::Rdkafka, Task::Consume) => rdkafka::consume(&job, dump),
        (Client::Rdkafka, Task::Share) => rdkafka::share(&job, dump),
        _ => Err(format!("{} is a program of its own", client.name()).into()),
    }
}

fn this_program(client: Client) -> Outcome<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["client", client.name()]);
    Ok(command)
}

fn java(places: &Places, version: &str) -> Outcome<Command> {
    let jars = millrace_tests::install::java_client(version)?;
    let mut command = Command::new("java");
    // One source file, compiled by the launcher: no build step and no class files to keep.
    command.args(["-Xmx512m", "-cp"]).arg(jars.join("*"));
    command.arg(places.sources.join("java/Client.java"));
    Ok(command)
}
