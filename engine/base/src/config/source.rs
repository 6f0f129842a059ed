//! Where the value of a setting comes from.
//!
//! Layers, each over the one before: default, file, `KAFKA_*` environment if asked for,
//! `MILLRACE_*` environment, `--set`, a flag of its own.

use std::{collections::BTreeMap, fmt};

use super::definition::{Definition, Value};

/// What a start is given: all that can set a broker setting, as text.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// Name and text of the file of `--config`.
    pub file: Option<(String, String)>,
    /// The process's environment, for settings and for config providers.
    pub environment: Vec<(String, String)>,
    /// Values of `--set`, each `name=value`.
    pub set: Vec<String>,
    /// Flags that stand for a setting.
    pub flags: Vec<Flag>,
}

/// A flag of the command line that stands for a setting.
#[derive(Clone, Debug)]
pub struct Flag {
    /// The flag as typed, `--data-dir`.
    pub flag: String,
    /// The setting that it stands for, `log.dirs`.
    pub name: String,
    /// Its value.
    pub value: String,
}

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Nothing set it.
    Default,
    /// A line of a file.
    File(String, usize),
    /// A variable of the environment.
    Environment(String),
    /// `--set`.
    Set,
    /// A flag of its own.
    Flag(String),
    /// A change for all brokers, while they run.
    AllBrokers,
    /// A change for this broker, while it runs.
    ThisBroker,
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => out.write_str("default"),
            Self::File(name, line) => write!(out, "{name}:{line}"),
            Self::Environment(name) => out.write_str(name),
            Self::Set => out.write_str("--set"),
            Self::Flag(flag) => out.write_str(flag),
            Self::AllBrokers => out.write_str("changed for all brokers"),
            Self::ThisBroker => out.write_str("changed for this broker"),
        }
    }
}

/// A setting as it was written.
#[derive(Clone, Debug)]
pub(super) struct Written {
    /// The setting's name, or the variable's if a `MILLRACE_*` variable matches no setting.
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) origin: Origin,
}

impl Written {
    pub(super) fn new(name: &str, text: &str, origin: Origin) -> Self {
        Self { name: name.to_owned(), text: text.to_owned(), origin }
    }
}

/// A value that was set, checked.
#[derive(Clone, Debug)]
pub(super) struct Given {
    pub(crate) definition: &'static Definition,
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

/// Everything that was set: for each name the one that wins.
pub(super) type Settings = BTreeMap<&'static str, Given>;
