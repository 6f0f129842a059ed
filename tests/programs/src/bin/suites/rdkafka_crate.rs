//! The tests of the crate `rdkafka`, a wrapper of librdkafka.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use millrace_tests::install::Outcome;

use crate::{case::Case, crate_tests::Package, librdkafka, terms::Terms};

/// What the authors' compose file gives a broker, and what the tests have written down of it.
pub(crate) const TERMS: Terms = Terms {
    port: Some(9092),
    settings: &[("node.id", "0"), ("num.partitions", "3")],
    ..Terms::PLAIN
};

const PACKAGE: Package = Package { name: "rdkafka", version: "0.39.0", newer: &[] };

/// Fetches and builds them.
///
/// # Errors
/// The package managers' and the compiler's.
pub(crate) fn install() -> Outcome<PathBuf> {
    librdkafka::tool_chain()?;
    PACKAGE.install()
}

/// All of them.
///
/// # Errors
/// They cannot be listed.
pub(crate) fn cases(home: &Path, bootstrap: &str) -> Outcome<Vec<Case>> {
    PACKAGE.cases(home, Duration::from_secs(120), &[("KAFKA_HOST", bootstrap)])
}
