//! Collects the unchecked text of every setting from the file, the environment and the command
//! line. Within a layer the last value wins, and each layer wins over those before it.

use super::{
    ConfigError, Origin, Sources,
    environment::{self, KafkaVariables},
    properties,
    source::Written,
};
use crate::{
    text::{hide_if_secret, split_setting},
    types::lean::LeanSort,
};

/// The value that wins for each name, in the order in which they were written.
pub(super) fn collect(
    sources: &Sources,
    kafka_variables: KafkaVariables,
) -> Result<Vec<Written>, ConfigError> {
    let mut all = Vec::new();
    if let Some((file, text)) = &sources.file {
        let lines = properties::parse(text)
            .map_err(|(line, reason)| ConfigError::new("", format!("{file}:{line}: {reason}")))?;
        all.extend(lines.iter().map(|it| {
            Written::new(it.printable_name(), &it.value, Origin::File(file.clone(), it.line))
        }));
    }
    // Sorted, so that messages do not depend on the system's order.
    let mut variables = sources.environment.clone();
    variables.lean_sort();
    if kafka_variables == KafkaVariables::Read {
        environment::add_kafka_settings(&variables, &mut all);
    }
    all.extend(environment::millrace_settings(&variables));
    for pair in &sources.set {
        let (name, text) = split_setting(pair).ok_or_else(|| {
            let shown = hide_if_secret(pair);
            ConfigError::new(shown, format!("--set {shown}: expected name=value"))
        })?;
        all.push(Written::new(name.trim(), text, Origin::Set));
    }
    for flag in &sources.flags {
        all.push(Written::new(&flag.name, &flag.value, Origin::Flag(flag.flag.clone())));
    }
    let mut seen = std::collections::BTreeSet::new();
    all.reverse();
    all.retain(|it| it.name == properties::UNPRINTABLE_NAME || seen.insert(it.name.clone()));
    all.reverse();
    Ok(all)
}
