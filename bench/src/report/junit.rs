//! A result as JUnit XML, which CI systems show as tests: the validity of each target, and each
//! limit.

use super::markup::{Element, element};
use crate::result::RunResult;

/// A test's name, and why it failed.
type Case = (String, Option<String>);

fn cases(run: &RunResult) -> Vec<Case> {
    let mut cases = vec![
        ("the run is complete".to_owned(), run.cut_short.clone()),
        ("the run is valid".to_owned(), run.invalid_reason.clone()),
    ];
    if run.advice.is_some() || run.manifest.goal.is_some() {
        let missed = Some(run.missed_limits().join("; ")).filter(|it| !it.is_empty());
        cases.push(("the latency limit can be kept".to_owned(), missed));
        return cases;
    }
    for target in &run.targets {
        cases.push((format!("{} is valid", target.name), target.invalid_reason.clone()));
        for check in &target.limits {
            cases.push((
                format!("{} keeps {}", target.name, check.limit),
                (!check.holds).then(|| check.outcome.clone()),
            ));
        }
    }
    cases
}

fn suite(run: &RunResult) -> Element {
    let cases = cases(run);
    let case = |(name, failure): &Case| {
        let failure = failure.as_ref().map(|it| element("failure").with("message", it).text(it));
        element("testcase").with("classname", &run.scenario).with("name", name).children(failure)
    };
    element("testsuite")
        .with("name", &run.scenario)
        .with("tests", cases.len())
        .with("failures", cases.iter().filter(|it| it.1.is_some()).count())
        .with("errors", 0)
        .children(cases.iter().map(case))
}

/// A test suite for each run.
pub fn render_junit(runs: &[RunResult]) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}\n",
        element("testsuites").children(runs.iter().map(suite))
    )
}
