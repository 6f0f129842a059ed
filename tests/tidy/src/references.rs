//! Tests that documents name: each is there, so that no table promises what nothing shows.

use super::{Finding, Source, Tree};

/// What stands between the file and the name of a test, as in `net/tests/metrics.rs::a_test`.
const MARK: &str = ".rs::";

/// Each test that a document names in backticks and that is not there.
#[must_use]
pub fn missing_tests(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter().filter(|(path, _)| path.ends_with(".md")) {
        for (at, line) in text.lines().enumerate() {
            // Every other piece stands between two backticks.
            for named in line.split('`').skip(1).step_by(2) {
                let Some((file, test)) = named.split_once(MARK) else { continue };
                if !has_test(tree, &format!("{file}.rs"), test) {
                    let text = format!("there is no test {named}");
                    let (path, line) = (path.clone(), at + 1);
                    findings.push(Finding { path, line, rule: "named-test", text });
                }
            }
        }
    }
    findings
}

fn has_test(tree: &Tree, path: &str, name: &str) -> bool {
    let Some((_, text)) = tree.iter().find(|(other, _)| other == path) else { return false };
    let source = Source::new(path, text);
    let mut is_marked = false;
    for line in source.code.iter().map(|line| line.trim()) {
        if is_marked && declares(line, name) {
            return true;
        }
        // Other attributes, and comments, may stand between the mark and the function.
        let is_between = line.is_empty() || line.starts_with("#[");
        is_marked = line == "#[test]" || (is_marked && is_between);
    }
    false
}

fn declares(line: &str, name: &str) -> bool {
    let behind = line.strip_prefix("fn ").and_then(|behind| behind.strip_prefix(name));
    behind.is_some_and(|behind| behind.starts_with('('))
}
