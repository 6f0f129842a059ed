//! librdkafka's own suite, one process for each test.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::{
    install::{self, Outcome, debian, debian_packages, run},
    kafka::Installation,
};

use crate::{
    case::{Case, Verdict},
    crate_tests,
    terms::{AUTHORIZER, LeftOut, SEVERAL_BROKERS, Terms},
};

/// What the authors' own clusters are given (`tests/cluster_testing.py`, `tests/README.md`).
pub(crate) const TERMS: Terms = Terms {
    settings: &[
        ("num.partitions", "4"),
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "3000"),
    ],
    left_out: &[
        LeftOut {
            tests: &[
                "0081_admin",
                "0109_auto_create_topics",
                "0115_producer_auth",
                "0119_consumer_auth",
            ],
            reason: "an authorizer, which `librdkafka-acls` has",
        },
        LeftOut {
            tests: &["0098_consumer_txn", "0101_fetch_from_follower", "0103_transactions"],
            reason: SEVERAL_BROKERS,
        },
    ],
    ..Terms::PLAIN
};

/// The authors' scenario of a broker that makes no topic by itself; its tests run in no other.
const NO_AUTO_CREATE: &str = "noautocreate";

/// What a broker is given in that scenario.
pub(crate) const NO_AUTO_CREATE_TERMS: Terms = Terms {
    settings: &[("num.partitions", "4"), ("auto.create.topics.enable", "false")],
    left_out: &[LeftOut {
        tests: &["0107_topic_recreate", "0111_delay_create_topics"],
        reason: SEVERAL_BROKERS,
    }],
    ..Terms::PLAIN
};

/// The tests that have it, or a variant that has.
const NO_AUTO_CREATE_TESTS: [&str; 3] = ["0045", "0107", "0111"];

/// What a broker is given for the tests of ACLs.
pub(crate) const ACL_TERMS: Terms = Terms {
    settings: &[("num.partitions", "4"), AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")],
    ..Terms::PLAIN
};

/// Those tests, and the parts of `0081_admin` that belong to them.
const ACL_TESTS: [&str; 3] = ["0109", "0115", "0119"];
const ACL_PARTS: [&str; 7] = [
    "CreateAcls",
    "DeleteAcls",
    "DescribeAcls",
    "DescribeCluster",
    "DescribeConsumerGroups_with_authorized_ops",
    "DescribeTopics",
    "UserScramCredentials",
];

/// The parts of `0081_admin` that want neither an authorizer nor SASL, each run by itself.
const ADMIN_PARTS: [&str; 15] = [
    "AlterConfigs",
    "AlterConsumerGroupOffsets",
    "CreatePartitions",
    "CreateTopics",
    "DeleteConsumerGroupOffsets",
    "DeleteGroups",
    "DeleteRecords",
    "DeleteTopics",
    "DescribeConfigs",
    "DescribeConfigs_groups",
    "DescribeConsumerGroups",
    "IncrementalAlterConfigs",
    "ListConsumerGroupOffsets",
    "ListConsumerGroups",
    "ListOffsets",
];

/// Version of the broker by which tests skip themselves.
const BROKER_VERSION: &str = "4.2.0";

/// Debian's package without which the tests of statistics and of batch sizes skip themselves.
const JSON: &str = "rapidjson-dev";

/// A few send and read for minutes, and `0113` waits through ten of them with any broker.
const LIMIT: Duration = Duration::from_secs(1_200);

/// Copies librdkafka's source out of the crate and builds the library and its tests.
///
/// # Errors
/// The package managers' and compilers'.
pub(crate) fn install() -> Outcome<PathBuf> {
    let source = source()?;
    let home = install::cache("suites/librdkafka")?;
    install::once(&home, &format!("{} {JSON}", source.display()), |home| {
        tool_chain()?;
        debian_packages(&[JSON])?;
        run(Command::new("cp").arg("-r").arg(source.join(".")).arg(home))?;
        let configure = ["--disable-gssapi", "--disable-curl"];
        run(Command::new("./configure").args(configure).current_dir(home))?;
        run(Command::new("make").args(["-j2", "libs"]).current_dir(home))?;
        run(Command::new("make").args(["-j2", "-C", "tests", "build"]).current_dir(home))
    })?;
    Ok(home)
}

/// What any copy of librdkafka is built with.
///
/// # Errors
/// The package manager's.
pub(crate) fn tool_chain() -> Outcome<()> {
    debian("g++", &["g++"])?;
    debian("make", &["make"])?;
    if Path::new("/usr/include/openssl/ssl.h").exists() {
        return Ok(());
    }
    debian_packages(&["libssl-dev", "zlib1g-dev"])
}

/// Where cargo has unpacked the crate that carries it.
fn source() -> Outcome<PathBuf> {
    let mut ask = install::cargo();
    ask.args(["metadata", "--format-version=1", "--locked"])
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    let package = crate_tests::unpacked(&install::output(&mut ask)?, "rdkafka-sys-")?;
    Ok(package.join("librdkafka"))
}

/// The tests that want a broker, and nothing that one node cannot have.
///
/// # Errors
/// The source has no list of tests.
pub(crate) fn cases(home: &Path, bootstrap: &str, protocol: &str) -> Outcome<Vec<Case>> {
    cases_with(home, bootstrap, protocol, &ADMIN_PARTS)
}

/// The tests that need an authorizer.
///
/// # Errors
/// As [`cases`].
pub(crate) fn acl_cases(home: &Path, bootstrap: &str) -> Outcome<Vec<Case>> {
    let mut cases = cases_with(home, bootstrap, "classic", &ACL_PARTS)?;
    cases.retain(|case| case.name.contains('/') || ACL_TESTS.contains(&number(&case.name)));
    Ok(cases)
}

fn cases_with(home: &Path, bootstrap: &str, protocol: &str, parts: &[&str]) -> Outcome<Vec<Case>> {
    let tests = home.join("tests");
    let prefix = std::process::id();
    // One for each run: there may be one for each make of broker.
    let conf = tests.join(format!("test-{protocol}-{prefix}.conf"));
    let text = format!(
        "bootstrap.servers={bootstrap}\ntest.topic.prefix=rdkafkatest{prefix}\n\
         test.timeout.multiplier=2\n"
    );
    fs::write(&conf, text)?;
    let distribution = distribution(home)?;
    let names = names(&fs::read_to_string(tests.join("test.c"))?);
    if names.is_empty() {
        return Err("test.c lists no tests".into());
    }
    let case = |name: String| {
        let mut command = Command::new("./test-runner");
        command.args(["-p1", "-L", "-V", BROKER_VERSION]).current_dir(&tests);
        command.env("TESTS", number(&name));
        command.env("RDKAFKA_TEST_CONF", &conf).env("TEST_CONSUMER_GROUP_PROTOCOL", protocol);
        command.env("LD_LIBRARY_PATH", format!("{0}/src:{0}/src-cpp", home.display()));
        command.env("BROKERS", bootstrap).env("KAFKA_PATH", &distribution);
        Case { name, command, limit: LIMIT, read: verdict }
    };
    let parts = parts.iter().map(|part| {
        let mut case = Case { read: verdict_of_part, ..case(format!("0081_admin/{part}")) };
        case.command.env("SUBTESTS", format!("do_test_{part}:"));
        case
    });
    Ok(names.into_iter().map(case).chain(parts).collect())
}

/// The tests of the scenario in which a broker makes no topic by itself.
///
/// # Errors
/// As [`cases`].
pub(crate) fn no_auto_create_cases(home: &Path, bootstrap: &str) -> Outcome<Vec<Case>> {
    let mut cases = cases(home, bootstrap, "classic")?;
    cases.retain(|case| NO_AUTO_CREATE_TESTS.contains(&number(&case.name)));
    for case in &mut cases {
        case.command.env("TEST_SCENARIO", NO_AUTO_CREATE);
    }
    Ok(cases)
}

/// A folder with the parts of Apache Kafka's distribution that tests use: scripts, and the jars
/// against which they compile their Java producer.
fn distribution(home: &Path) -> Outcome<PathBuf> {
    let folder = home.join("distribution");
    let installation = Installation::fetch()?;
    let jars = installation.lib();
    let java = "exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m";
    let topics = r#"-cp "./*" org.apache.kafka.tools.TopicCommand"#;
    let acls = r#"-cp "./*" org.apache.kafka.tools.AclCommand"#;
    // One test starts the producer many times, which is much quicker without a logging back end.
    let producer = r#"-cp "$CLASSPATH:$(echo kafka-clients-*.jar slf4j-api-*.jar | tr ' ' :)""#;
    fs::create_dir_all(folder.join("bin"))?;
    for (name, arguments) in
        [("kafka-topics.sh", topics), ("kafka-acls.sh", acls), ("kafka-run-class.sh", producer)]
    {
        let script = folder.join("bin").join(name);
        let text = format!("#!/bin/sh\ncd '{}' && {java} {arguments} \"$@\"\n", jars.display());
        fs::write(&script, text)?;
        fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    }
    run(Command::new("ln").arg("-sfn").arg(jars).arg(folder.join("libs")))?;
    Ok(folder)
}

/// What the runner says that ended well. It does so too where no variant of the test applies, and
/// even then its last line is "ALL TESTS PASSED", between fewer signs.
fn verdict(said: &str) -> Verdict {
    let has_passed = said.contains(" PASSED =================");
    if has_passed { Verdict::Passed } else { Verdict::Skipped }
}

/// A test passes also where it has no part of the name that was asked for.
fn verdict_of_part(said: &str) -> Verdict {
    if said.contains("[ do_test_") { verdict(said) } else { Verdict::Skipped }
}

/// What a test is chosen by; variants share it, and run together.
fn number(name: &str) -> &str {
    name.split('_').next().unwrap_or(name)
}

/// The names in the table of `test.c`, without those that are local, known to fail or run by hand;
/// one for each number.
fn names(source: &str) -> Vec<String> {
    const OTHERS: [&str; 3] = ["TEST_F_LOCAL", "TEST_F_KNOWN_ISSUE", "TEST_F_MANUAL"];
    let table = source.split("struct test tests[] = {").nth(1).unwrap_or_default();
    let table = table.split("\n};").next().unwrap_or_default();
    let entries = table.split("_TEST(").skip(1);
    let wanted = entries.filter(|entry| {
        // Whole words: `TEST_F_KNOWN_ISSUE_WIN32` is no issue here.
        let mut words = entry.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        !words.any(|word| OTHERS.contains(&word))
    });
    let mut names: Vec<String> = wanted
        .filter_map(|entry| entry.split(',').next())
        .map(|name| name.trim().to_owned())
        .collect();
    names.dedup_by(|next, kept| number(next) == number(kept));
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tests_that_want_a_broker_are_found_once_each() {
        let source = "_TEST(0009_no, 0);\nstruct test tests[] = {\n    {.name = \"<MAIN>\"},\n    \
                      _TEST(0000_unittests, TEST_F_LOCAL),\n    _TEST(0001_multiobj, 0),\n    \
                      _TEST(0102_a,\n          0,\n          TEST_BRKVER(2, 3, 0, 0)),\n    \
                      _TEST(0102_b, 0),\n    _TEST(8000_idle, TEST_F_MANUAL),\n    {NULL}\n};\n";
        assert_eq!(names(source), ["0001_multiobj", "0102_a"]);
    }

    #[test]
    fn what_fails_on_another_system_is_run() {
        let source = "struct test tests[] = { _TEST(0047_a, TEST_F_KNOWN_ISSUE), \
                      _TEST(0055_b, TEST_F_KNOWN_ISSUE_WIN32),";
        assert_eq!(names(source), ["0055_b"]);
    }

    #[test]
    fn only_a_test_that_ran_has_passed() {
        let end = "============== ALL TESTS PASSED ==============\n";
        let passed = "================= Test 0001_multiobj PASSED =================";
        let skipped = "================= Test 0001_multiobj SKIPPED =================";
        assert_eq!(verdict(&format!("{passed}\n{end}")), Verdict::Passed);
        assert_eq!(verdict(&format!("{skipped}\n{end}")), Verdict::Skipped);
        assert_eq!(verdict(end), Verdict::Skipped);
    }
}
