//! The tests of segmentio's kafka-go.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use millrace_tests::install::Outcome;

use crate::{
    case::Case,
    go_module::Module,
    security::User,
    terms::{AUTHORIZER, Terms},
};

/// What its own compose file gives a broker.
pub(crate) const TERMS: Terms = Terms {
    port: Some(9092),
    settings: &[
        ("advertised.listeners", "PLAINTEXT://localhost:9092"),
        ("message.max.bytes", "200000000"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("auto.create.topics.enable", "true"),
        AUTHORIZER,
        ("allow.everyone.if.no.acl.found", "true"),
    ],
    user: Some(User { name: "adminplain", password: "admin-secret" }),
    ..Terms::PLAIN
};

const MODULE: Module = Module {
    name: "kafka-go",
    module: "github.com/segmentio/kafka-go@v0.4.51",
    package: "",
    tags: "",
};

/// Tests with dozens of scenarios, by their files. Apache Kafka fails one of each at least, so that
/// as wholes they would pass for nobody and prove nothing.
const IN_SCENARIOS: [(&str, &str); 3] = [
    ("TestConn", "conn_test.go"),
    ("TestReaderConsumerGroup", "reader_test.go"),
    ("TestWriter", "writer_test.go"),
];

const LIMIT: Duration = Duration::from_secs(120);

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
pub(crate) fn cases(home: &Path) -> Outcome<Vec<Case>> {
    let environment = [("KAFKA_VERSION", "4.2.0"), ("KAFKA_SKIP_NETTEST", "1")];
    let mut cases = MODULE.cases(home, LIMIT, &environment)?;
    for (test, file) in IN_SCENARIOS {
        let names = scenarios(&fs::read_to_string(MODULE.folder(home).join(file))?, test);
        if names.is_empty() {
            return Err(format!("{file} has no scenarios of {test}").into());
        }
        cases.retain(|case| case.name != test);
        cases.extend(names.iter().map(|name| MODULE.case(home, name, LIMIT, &environment)));
    }
    Ok(cases)
}

/// The scenarios in the table of a test function, as Go names them.
fn scenarios(source: &str, test: &str) -> BTreeSet<String> {
    let head = format!("func {test}(");
    let lines = source.lines().skip_while(|line| !line.starts_with(&head));
    let body = lines.take_while(|line| *line != "}");
    let titles = body.filter_map(|line| line.trim().strip_prefix("scenario:")?.split('"').nth(1));
    titles.map(|title| format!("{test}/{}", title.replace(' ', "_"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scenarios_of_one_function_are_found() {
        let source = "func TestA(t) {\n\tscenario:  \"a (b)\",\n\t// scenario: \"c\",\n}\n\
                      func TestAb(t) {\n\tscenario: \"d\",\n}\n";
        assert_eq!(scenarios(source, "TestA"), ["TestA/a_(b)".to_owned()].into());
    }
}
