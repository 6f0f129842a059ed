//! franz-go's tests of its client, `kgo`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use millrace_tests::install::Outcome;

use crate::{brokers::Nodes, case::Case, go_module::Module, terms::Terms};

/// What its own continuous integration gives a broker.
pub(crate) const TERMS: Terms = Terms {
    settings: &[
        ("group.initial.rebalance.delay.ms", "0"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("share.coordinator.state.topic.num.partitions", "5"),
        ("group.share.delivery.count.limit", "10"),
    ],
    ..Terms::PLAIN
};

const MODULE: Module = Module {
    name: "franz-go",
    module: "github.com/twmb/franz-go@v1.22.3",
    package: "pkg/kgo",
    tags: "",
};

/// Records that the large tests send; the default of 500,000 is for machines with more cores.
const RECORDS: &str = "50000";

/// Fetches and builds it.
///
/// # Errors
/// The package managers' and the compiler's.
pub(crate) fn install() -> Outcome<PathBuf> {
    MODULE.install(|_| Ok(()))
}

/// All of its tests.
///
/// # Errors
/// They cannot be listed.
pub(crate) fn cases(home: &Path, bootstrap: &str, nodes: Nodes) -> Outcome<Vec<Case>> {
    let environment =
        [("KGO_SEEDS", bootstrap), ("KGO_TEST_RF", nodes.count()), ("KGO_TEST_RECORDS", RECORDS)];
    MODULE.cases(home, Duration::from_secs(240), &environment)
}
