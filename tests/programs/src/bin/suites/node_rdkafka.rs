//! The end-to-end tests of node-rdkafka, librdkafka for Node.js.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::install::{self, Outcome, run};

use crate::{
    case::{Case, Verdict},
    librdkafka,
    terms::Terms,
};

/// What the authors' compose file and the script that goes with it give a broker.
pub(crate) const TERMS: Terms = Terms {
    settings: &[("num.partitions", "1"), ("group.initial.rebalance.delay.ms", "0")],
    topics: &["test", "test2", "test3", "test4", "test5", "test6"],
    ..Terms::PLAIN
};

const PACKAGES: [&str; 2] = ["node-rdkafka@3.6.1", "mocha@10.8.2"];

/// One process has a second of its own; the longest tests wait for twenty.
const LIMIT: Duration = Duration::from_secs(90);
/// Of one test or its preparation, in ms: below that of the process, so that mocha can say what was
/// late.
const TEST_LIMIT_MS: &str = "60000";

/// A group of tests of which each continues the one before it. They run as one test.
const IN_SEQUENCE: &str = "Transactional Producer";

/// Fetches the package, which has its tests, and builds it.
///
/// # Errors
/// The package managers' and the compiler's.
pub(crate) fn install() -> Outcome<PathBuf> {
    let home = install::cache("suites/node-rdkafka")?;
    install::once(&home, &PACKAGES.join(" "), |home| {
        install::npm()?;
        librdkafka::tool_chain()?;
        // Without one, npm would look for the project in the folders above.
        fs::write(home.join("package.json"), "{ \"private\": true }\n")?;
        // The headers must be those of the Node.js that runs.
        let script = r#"npm "$@" --nodedir="$(node -p 'path.resolve(process.execPath, "../..")')""#;
        let options = ["--no-audit", "--no-fund", "--loglevel=error"];
        let mut install = Command::new("sh");
        install.args(["-c", script, "sh", "install"]).args(options).args(PACKAGES);
        // Its makefile does not say what waits for what: two jobs at a time break it.
        run(install.env("JOBS", "1").current_dir(home))
    })?;
    Ok(home)
}

/// All of them.
///
/// # Errors
/// They cannot be listed.
pub(crate) fn cases(home: &Path, bootstrap: &str) -> Outcome<Vec<Case>> {
    let mocha = || {
        let mut command = Command::new("node");
        command.arg(home.join("node_modules/mocha/bin/mocha.js"));
        command.args(["--reporter", "tap", "e2e/*.spec.js"]).env("KAFKA_HOST", bootstrap);
        command.current_dir(home.join("node_modules/node-rdkafka"));
        command
    };
    let list = install::output(mocha().arg("--dry-run"))?;
    let case = |name: &str, titles: &str| {
        let mut command = mocha();
        command.args(["--exit", "--timeout", TEST_LIMIT_MS, "--grep", titles]);
        Case { name: name.to_owned(), command, limit: LIMIT, read: verdict }
    };
    let alone = listed(&list).filter(|name| !name.starts_with(IN_SEQUENCE));
    let alone = alone.map(|name| case(name, &exactly(name)));
    Ok(alone.chain([case(IN_SEQUENCE, &format!("^{IN_SEQUENCE} "))]).collect())
}

/// The titles that mocha's reporter for the Test Anything Protocol prints.
fn listed(list: &str) -> impl Iterator<Item = &str> {
    let titles = list.lines().filter_map(|line| Some(line.strip_prefix("ok ")?.split_once(' ')?.1));
    titles.map(|title| title.strip_suffix(SKIP).unwrap_or(title))
}

/// What stands behind the title of a test that its authors have switched off.
const SKIP: &str = " # SKIP -";

/// A regular expression that only this title matches.
fn exactly(title: &str) -> String {
    let mut expression = "^".to_owned();
    for letter in title.chars() {
        if r".*+?^${}()|[]\/".contains(letter) {
            expression.push('\\');
        }
        expression.push(letter);
    }
    expression.push('$');
    expression
}

/// What the same reporter says of the first test. If any test fails, so does the process.
fn verdict(said: &str) -> Verdict {
    match said.lines().find(|line| line.starts_with("ok 1 ")) {
        Some(line) if line.ends_with(SKIP) => Verdict::Skipped,
        Some(_) => Verdict::Passed,
        None => Verdict::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "ok 1 Admin (new) makes a topic, and waits \nok 2 Admin later # SKIP -\n\
                        # tests 1\n# pass 1\n# fail 0\n1..2\n";

    #[test]
    fn titles_are_taken_as_they_are() {
        let titles: Vec<&str> = listed(LIST).collect();
        assert_eq!(titles, ["Admin (new) makes a topic, and waits ", "Admin later"]);
        assert_eq!(exactly(titles[0]), r"^Admin \(new\) makes a topic, and waits $");
    }

    #[test]
    fn a_run_without_a_test_has_failed() {
        assert_eq!(verdict(LIST), Verdict::Passed);
        assert_eq!(verdict("ok 1 Admin later # SKIP -\n# tests 0\n1..1\n"), Verdict::Skipped);
        assert_eq!(verdict("# tests 0\n# pass 0\n# fail 0\n1..0\n"), Verdict::Failed);
    }
}
