//! Apache Kafka's command line tools, by the checks in `tests/compatibility/kafka-tools.sh`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::{install::Outcome, kafka::Installation};

use crate::{
    brokers::Nodes,
    case::{Case, Verdict},
    score,
    terms::Terms,
};

/// What the checks assume.
pub(crate) const TERMS: Terms = Terms {
    settings: &[("num.partitions", "1"), ("group.initial.rebalance.delay.ms", "0")],
    ..Terms::PLAIN
};

/// Some start ten Java machines, one after the other.
const LIMIT: Duration = Duration::from_secs(180);

/// Fetches the jars.
///
/// # Errors
/// Maven's.
pub(crate) fn install() -> Outcome<PathBuf> {
    Ok(Installation::fetch()?.lib().to_owned())
}

/// A shell for each check.
///
/// # Errors
/// The checks cannot be read.
pub(crate) fn cases(lib: &Path, bootstrap: &str, nodes: Nodes) -> Outcome<Vec<Case>> {
    let folder = score::folder();
    let functions = folder.join("kafka-tools-functions.sh").display().to_string();
    let script = fs::read_to_string(folder.join("kafka-tools.sh"))?;
    let checks = script.split("\n## ").skip(1).filter_map(|check| check.split_once('\n'));
    let case = |(name, commands): (&str, &str)| {
        let mut command = Command::new("bash");
        command.args(["-c", &format!("source {functions}\nset -e\n{commands}")]);
        command.env("KAFKA_LIB", lib).env("BROKER", bootstrap).env("NODES", nodes.count());
        Case { name: name.to_owned(), command, limit: LIMIT, read: |_| Verdict::Passed }
    };
    Ok(checks.map(case).collect())
}
