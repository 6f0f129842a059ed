//! The integration tests of kafka-python.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::{
    install::{self, Outcome, run},
    pki::Authority,
};

use crate::{
    case::{Case, Verdict},
    score,
    security::{self, SASL_OFFSET, TLS_OFFSET, User},
    terms::{AUTHORIZER, Terms},
};

/// What the authors' own fixture gives a broker.
pub(crate) const TERMS: Terms = Terms {
    settings: &[
        ("node.id", "0"),
        ("num.partitions", "4"),
        ("auto.create.topics.enable", "true"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "1000"),
        AUTHORIZER,
        ("allow.everyone.if.no.acl.found", "true"),
    ],
    user: Some(User { name: "alice", password: "alice-secret" }),
    ..Terms::PLAIN
};

const VERSION: &str = "3.0.12";
/// What runs the tests, and the codecs that they skip without.
const PACKAGES: [&str; 6] = [
    "pytest==9.2.0",
    "pytest-mock==3.17.0",
    "pytest-timeout==2.4.0",
    "lz4==4.4.5",
    "python-snappy==0.7.3",
    "zstandard==0.25.0",
];

/// Where the tests lie in the source package.
const TESTS: &str = "test/integration";
/// The files whose tests get their broker from the plugin `kafka_python_listeners.py`.
const SECURED: [&str; 2] = ["test_sasl_integration.py", "test_ssl_integration.py"];

/// Fetches the source package, which has the tests, and what runs them.
///
/// # Errors
/// The package managers'.
pub(crate) fn install() -> Outcome<PathBuf> {
    let home = install::cache("suites/kafka-python")?;
    install::once(&home, &format!("{VERSION} {}", PACKAGES.join(" ")), |home| {
        let environment = home.join("venv");
        install::venv(&environment)?;
        let pip = environment.join("bin/pip");
        run(Command::new(&pip).args(["install", "-q"]).args(PACKAGES))?;
        let package = format!("kafka-python=={VERSION}");
        let source_only = ["download", "-q", "--no-deps", "--no-binary", "kafka-python"];
        run(Command::new(&pip).args(source_only).args([package.as_str(), "-d"]).arg(home))?;
        let archive = format!("kafka_python-{VERSION}.tar.gz");
        run(Command::new("tar").args(["-xzf", &archive]).current_dir(home))?;
        complete(&source(home))
    })?;
    Ok(home)
}

fn source(home: &Path) -> PathBuf {
    home.join(format!("kafka_python-{VERSION}"))
}

/// Two files of the tests are only in the authors' repository.
fn complete(source: &Path) -> Outcome<()> {
    fs::write(source.join("test/__init__.py"), "")?;
    let service = score::folder().join("kafka-python-service.py");
    fs::copy(service, source.join("test/service.py"))?;
    Ok(())
}

/// All of them, for a broker that behaves like this version of Apache Kafka.
///
/// # Errors
/// They cannot be listed.
pub(crate) fn cases(
    home: &Path,
    bootstrap: &str,
    kafka_version: &str,
    authority: &Authority,
) -> Outcome<Vec<Case>> {
    let listeners = [
        ("LISTENER_SASL_PLAINTEXT", security::address(bootstrap, SASL_OFFSET)?),
        ("LISTENER_SSL", security::address(bootstrap, TLS_OFFSET)?),
        ("LISTENER_TRUSTSTORE", authority.truststore()),
    ];
    let pytest = || {
        let mut command = Command::new(home.join("venv/bin/python"));
        command.args(["-m", "pytest", "-p", "no:cacheprovider"]).current_dir(source(home));
        command.env("KAFKA_URI", format!("kafka://{bootstrap}"));
        // Must be there, for the tests to find a broker of their own in it.
        command.env("KAFKA_VERSION", kafka_version).env("KAFKA_ROOT", home);
        command
    };
    let list = install::output(pytest().args(["--collect-only", "-q", TESTS]))?;
    let case = |name: &str| {
        let mut command = pytest();
        if SECURED.iter().any(|file| name.starts_with(file)) {
            // With `KAFKA_URI`, the SASL tests skip themselves.
            command.env_remove("KAFKA_URI").envs(listeners.clone());
            command.env("PYTHONPATH", score::folder()).env("PYTHONDONTWRITEBYTECODE", "1");
            command.args(["-p", "kafka_python_listeners"]);
        }
        command.args(["-rA", &format!("{TESTS}/{name}")]);
        Case { name: name.to_owned(), command, limit: Duration::from_secs(120), read: verdict }
    };
    Ok(listed(&list).map(case).collect())
}

/// The names that `--collect-only -q` prints, without their folder.
fn listed(list: &str) -> impl Iterator<Item = &str> {
    let lines = list.lines().filter(|line| line.contains("::"));
    lines.filter_map(|line| line.strip_prefix(TESTS)?.strip_prefix('/'))
}

/// What pytest's last line says of the one test that is run.
fn verdict(said: &str) -> Verdict {
    let counts = said.lines().rfind(|line| line.starts_with("==")).unwrap_or_default();
    if counts.contains(" 1 passed") {
        Verdict::Passed
    } else if counts.contains(" 1 skipped") {
        Verdict::Skipped
    } else {
        Verdict::Failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_found_in_the_list() {
        let list = "test/integration/test_a.py::test_b\n\
                    test/integration/test_a.py::test_c[SCRAM-SHA-256]\n\n\
                    kafka/load.py:14: 9 warnings\n2 tests collected in 0.21s\n";
        let names: Vec<&str> = listed(list).collect();
        assert_eq!(names, ["test_a.py::test_b", "test_a.py::test_c[SCRAM-SHA-256]"]);
    }

    #[test]
    fn the_last_line_decides() {
        let end = |counts: &str| {
            let summary = "=== short test summary info ===\nPASSED test_a.py::test_b\n";
            verdict(&format!("{summary}======== {counts} in 0.01s ========\n"))
        };
        assert_eq!(end("1 passed, 109 warnings"), Verdict::Passed);
        assert_eq!(end("1 skipped"), Verdict::Skipped);
        assert_eq!(end("no tests ran"), Verdict::Failed);
        assert_eq!(verdict("killed"), Verdict::Failed);
    }
}
