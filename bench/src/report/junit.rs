//! A result as JUnit XML, which CI systems show as tests: a case for each check of its conclusion.

use super::{
    markup::{Element, element},
    shown::shown,
    summary::figure_lines,
};
use crate::{
    conclusion::{Check, Conclusion, Weight},
    result::RunResult,
};

fn suite(run: &RunResult) -> Element {
    let conclusion = Conclusion::of(run);
    let case = |Check { name, failure, .. }: &Check| {
        let failure = failure.as_ref().map(|it| element("failure").with("message", it).text(it));
        element("testcase").with("classname", &run.scenario).with("name", name).children(failure)
    };
    let mut lines = conclusion.lines(Weight::Notice);
    // The conclusion does not name the guarantee of each point.
    if run.targets.iter().any(|it| it.point.is_some()) {
        lines.extend(figure_lines(&shown(run)));
    }
    let text = lines.join("\n").replace('\u{a0}', " ");
    element("testsuite")
        .with("name", &run.scenario)
        .with("tests", conclusion.checks.len())
        .with("failures", conclusion.checks.iter().filter(|it| it.failure.is_some()).count())
        .with("errors", 0)
        .children(conclusion.checks.iter().map(case))
        .child(element("system-out").text(text))
}

/// A test suite for each run.
pub fn render_junit(runs: &[RunResult]) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}\n",
        element("testsuites").children(runs.iter().map(suite))
    )
}
