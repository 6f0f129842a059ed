//! What is known of a suite: a line for each test with both brokers' verdicts and, where ours may
//! fail what Apache Kafka passes, the reason.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::PathBuf,
};

use millrace_tests::install::Outcome;

use crate::{
    Make,
    brokers::Nodes,
    case::{Case, Verdict},
};

const HEADING: &str = "test\tapache-kafka\tmillrace\treason\n";

/// One test's line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Line {
    /// Apache Kafka's verdict, if it was asked.
    pub kafka: Option<Verdict>,
    /// Ours, if it was asked.
    pub millrace: Option<Verdict>,
    /// Why ours may fail; written by hand.
    pub reason: String,
}

impl Line {
    /// What is wrong with our verdict: a new failure, or a reason that is none any more.
    fn remark(&self) -> Option<&'static str> {
        match (self.millrace, self.kafka, self.reason.is_empty()) {
            (Some(Verdict::Failed), Some(Verdict::Failed), true) => None,
            (Some(Verdict::Failed), None, true) => Some("Apache Kafka was not asked yet"),
            (Some(Verdict::Failed), _, true) => Some("Apache Kafka does not fail it"),
            (Some(Verdict::Skipped), Some(Verdict::Passed), true) => Some("Apache Kafka passes it"),
            (Some(Verdict::Passed), _, false) => Some("has a reason to fail: take it out"),
            _ => None,
        }
    }
}

/// A suite's file of results.
pub(crate) struct Score {
    /// Whose it is: the suite's name.
    pub suite: &'static str,
    /// How many nodes the tests ran against.
    pub nodes: Nodes,
    /// By the name of the test.
    pub lines: BTreeMap<String, Line>,
}

/// Where the files are.
pub(crate) fn folder() -> PathBuf {
    millrace_tests::folder().join("compatibility")
}

impl Score {
    /// One without a line.
    pub(crate) fn new(suite: &'static str, nodes: Nodes) -> Self {
        Self { suite, nodes, lines: BTreeMap::new() }
    }

    /// Reads what earlier runs of the suite of that name have found.
    ///
    /// # Errors
    /// The file cannot be read, or has a line that is not one of ours.
    pub(crate) fn read(suite: &'static str, nodes: Nodes) -> Outcome<Self> {
        let text = match fs::read_to_string(path(suite, nodes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            read => read?,
        };
        let mut score = Self::new(suite, nodes);
        for line in text.lines().skip(1) {
            let fields: Vec<&str> = line.split('\t').collect();
            let [name, kafka, millrace, reason] = fields[..] else {
                return Err(
                    format!("{}: not four fields: {line}", path(suite, nodes).display()).into()
                );
            };
            let [kafka, millrace] = [kafka, millrace].map(Verdict::from_word);
            let line = Line { kafka, millrace, reason: reason.to_owned() };
            score.lines.insert(name.to_owned(), line);
        }
        Ok(score)
    }

    /// Reads the file, lets `change` change it, and writes it. One run at a time does so: there may
    /// be one for each make of broker.
    ///
    /// # Errors
    /// As for [`Self::read`] and [`Self::write`].
    pub(crate) fn update<T>(
        suite: &'static str,
        nodes: Nodes,
        change: impl FnOnce(&mut Self) -> T,
    ) -> Outcome<T> {
        let folder = File::open(folder())?;
        folder.lock()?;
        let mut score = Self::read(suite, nodes)?;
        let result = change(&mut score);
        score.write()?;
        Ok(result)
    }

    /// Takes a verdict down; what is unexpected about it, if anything.
    pub(crate) fn note(
        &mut self,
        make: Make,
        test: &str,
        verdict: Verdict,
    ) -> Option<&'static str> {
        let line = self.lines.entry(test.to_owned()).or_default();
        match make {
            Make::Kafka => {
                line.kafka = Some(verdict);
                None
            }
            Make::Millrace => {
                line.millrace = Some(verdict);
                line.remark()
            }
        }
    }

    /// Keeps a line for each of these tests, which are all that the suite has now, and no other.
    pub(crate) fn keep_only(&mut self, tests: &[Case]) {
        self.lines.retain(|name, _| tests.iter().any(|test| test.name == *name));
        for test in tests {
            self.lines.entry(test.name.clone()).or_default();
        }
    }

    /// Writes all lines.
    ///
    /// # Errors
    /// The file cannot be written.
    fn write(&self) -> Outcome<()> {
        let mut text = HEADING.to_owned();
        for (name, line) in &self.lines {
            let [kafka, millrace] =
                [line.kafka, line.millrace].map(|it| it.map_or("", Verdict::word));
            text.push_str(&format!("{name}\t{kafka}\t{millrace}\t{}\n", line.reason));
        }
        Ok(fs::write(path(self.suite, self.nodes), text)?)
    }

    /// How many tests Apache Kafka and ours passed, and of how many.
    pub(crate) fn passed(&self) -> [usize; 3] {
        let passed = |verdict: fn(&Line) -> Option<Verdict>| {
            self.lines.values().filter(|line| verdict(line) == Some(Verdict::Passed)).count()
        };
        [passed(|line| line.kafka), passed(|line| line.millrace), self.lines.len()]
    }

    /// How many tests Apache Kafka and ours have a verdict for.
    pub(crate) fn run(&self) -> [usize; 2] {
        let lines = || self.lines.values();
        [lines().filter_map(|it| it.kafka).count(), lines().filter_map(|it| it.millrace).count()]
    }

    /// The same as a line for people.
    pub(crate) fn summary(&self) -> String {
        let [kafka, millrace, all] = self.passed();
        let ([kafka_run, millrace_run], name) = (self.run(), self.suite);
        format!(
            "{name}: {all} tests; Apache Kafka passes {kafka} of {kafka_run} run, \
             Millrace {millrace} of {millrace_run}"
        )
    }
}

fn path(suite: &str, nodes: Nodes) -> PathBuf {
    folder().join(suite).with_extension(match nodes {
        Nodes::One => "tsv",
        Nodes::Three => "three-nodes.tsv",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_failures_and_old_reasons_are_remarked() {
        let line = |kafka, millrace, reason: &str| {
            let reason = reason.to_owned();
            Line { kafka, millrace: Some(millrace), reason }.remark().is_some()
        };
        use Verdict::{Failed, Passed, Skipped};
        assert!(line(Some(Passed), Failed, ""));
        assert!(line(None, Failed, ""), "nobody knows whether it can be passed");
        assert!(line(Some(Passed), Passed, "SASL"));
        assert!(!line(Some(Passed), Failed, "SASL"));
        assert!(!line(Some(Failed), Failed, "") && !line(Some(Passed), Passed, ""));
        assert!(line(Some(Passed), Skipped, ""), "it may skip itself for what we lack");
        assert!(!line(Some(Passed), Skipped, "share groups") && !line(Some(Skipped), Skipped, ""));
    }
}
