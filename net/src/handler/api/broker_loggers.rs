//! The BROKER_LOGGER resource of DescribeConfigs and IncrementalAlterConfigs (KIP-412). The only
//! logger is `root`, and its level is the log level of the broker.

use millrace_engine::{
    config::{Change, Entry, EntrySource, Operation, ValueType},
    notice::{self, Level},
};

use super::describe_configs::{Refused, invalid};
use crate::wire::ErrorCode;

/// Kafka's name of the logger that all others come from.
const ROOT: &str = "root";

/// Every logger with its level.
pub(in crate::handler) fn describe() -> Vec<Entry> {
    vec![Entry {
        name: ROOT.into(),
        value: Some(notice::level().name().to_owned()),
        source: EntrySource::BrokerLogger,
        read_only: false,
        sensitive: false,
        synonyms: Vec::new(),
        value_type: ValueType::Unknown,
        doc: "",
    }]
}

/// Sets levels, unless only asked whether it could; all or none.
pub(in crate::handler) fn alter(changes: &[Change], validate_only: bool) -> Result<(), Refused> {
    let levels = changes.iter().map(level_of).collect::<Result<Vec<_>, _>>()?;
    if !validate_only {
        levels.into_iter().for_each(notice::set_level);
    }
    Ok(())
}

fn level_of(change: &Change) -> Result<Level, Refused> {
    let Change { name, operation } = change;
    let refuse = |text: String| Err((ErrorCode::InvalidConfig, text));
    let of_lists = |operation: &str| {
        let text = format!("{operation} operation is not allowed for the BROKER_LOGGER resource");
        Err(invalid(&text))
    };
    match operation {
        Operation::Append(_) => of_lists("APPEND"),
        Operation::Subtract(_) => of_lists("SUBTRACT"),
        _ if name != ROOT => refuse(format!("Logger {name} does not exist!")),
        Operation::Delete => {
            Err(invalid("Removing the log level of the root logger is not allowed"))
        }
        Operation::Set(text) => {
            let known = Level::ALL.into_iter().find(|level| level.name() == text);
            let names = || Level::ALL.map(Level::name).join(", ");
            known.map_or_else(
                || {
                    refuse(format!(
                        "Cannot set the log level of {name} to {text} as it is not a supported \
                         log level. Valid log levels are {}",
                        names()
                    ))
                },
                Ok,
            )
        }
    }
}
