//! The tests of rskafka, a client in Rust alone, also against librdkafka.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use millrace_tests::install::{Outcome, debian};

use crate::{
    case::Case,
    crate_tests::Package,
    librdkafka,
    security::{self, SASL_OFFSET, User},
    terms::{LeftOut, Terms},
};

/// What the authors' compose file gives a broker.
pub(crate) const TERMS: Terms = Terms {
    settings: &[("auto.create.topics.enable", "false")],
    user: Some(User { name: "admin", password: "admin-secret" }),
    left_out: &[LeftOut {
        tests: &["produce_consume::*_java_*"],
        reason: "Java's client, which they fetch by themselves; `clients` runs it",
    }],
    ..Terms::PLAIN
};

const PACKAGE: Package =
    Package { name: "rskafka", version: "0.6.0", newer: &[("rsasl", "2.3.1")] };

/// Fetches and builds them.
///
/// # Errors
/// The package managers' and the compiler's.
pub(crate) fn install() -> Outcome<PathBuf> {
    librdkafka::tool_chain()?;
    // A package that the tests are built with looks for a Java machine.
    debian("javac", &["default-jdk-headless"])?;
    PACKAGE.install()
}

/// All of them.
///
/// # Errors
/// They cannot be listed.
pub(crate) fn cases(home: &Path, bootstrap: &str) -> Outcome<Vec<Case>> {
    let sasl = security::address(bootstrap, SASL_OFFSET)?;
    let environment = [
        ("TEST_INTEGRATION", "1"),
        ("TEST_BROKER_IMPL", "kafka"),
        ("KAFKA_CONNECT", bootstrap),
        ("KAFKA_SASL_CONNECT", &sasl),
    ];
    PACKAGE.cases(home, Duration::from_secs(60), &environment)
}
