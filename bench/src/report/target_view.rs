//! A target with the name and colour that identify it throughout a report.

use crate::{
    conclusion::invalid_reason,
    product::{IO_BACKEND, JAVA, JVM_OPTIONS},
    result::{PRODUCT, RunResult, TargetResult},
};

/// Classes of the style sheet that carry the colours, which stay apart for colour-blind eyes.
pub(crate) const TINTS: [&str; 6] = ["c0", "c1", "c2", "c3", "c4", "c5"];

/// One target of one run.
#[derive(Clone, Debug)]
pub(crate) struct TargetView<'r> {
    /// The target's name, with the number of its run where several have one of that name.
    pub(crate) name: String,
    /// Class of its colour.
    pub(crate) tint: &'static str,
    /// The run it belongs to.
    pub(crate) run: &'r RunResult,
    /// What it did.
    pub(crate) target: &'r TargetResult,
}

impl<'r> TargetView<'r> {
    /// All targets of these runs, in order.
    pub(crate) fn all(runs: &[&'r RunResult]) -> Vec<Self> {
        let targets = || {
            let numbered = runs.iter().enumerate();
            numbered.flat_map(|(at, run)| run.targets.iter().map(move |it| (at + 1, *run, it)))
        };
        let tints = TINTS.into_iter().cycle();
        let view = |((number, run, target), tint): ((usize, _, &'r TargetResult), _)| {
            let namesakes = targets().filter(|(_, _, other)| other.name == target.name).count();
            let name = match namesakes {
                0 | 1 => target.name.clone(),
                _ => format!("{} ({number})", target.name),
            };
            Self { name, tint, run, target }
        };
        targets().zip(tints).map(view).collect()
    }

    /// Why its figures do not count, or `None` when they do.
    pub(crate) fn invalid(&self) -> Option<String> {
        invalid_reason(self.run, self.target)
    }

    /// Its name, with a warning where its figures do not count: a drawing may be copied alone.
    pub(crate) fn label(&self) -> String {
        if self.target.behind.is_some() {
            format!("{} (fell behind)", self.name)
        } else if self.invalid().is_some() {
            format!("{} (invalid)", self.name)
        } else {
            self.name.clone()
        }
    }

    /// The broker's product and version, if they are known.
    pub(crate) fn product(&self) -> Option<&'r str> {
        self.target.broker.get(PRODUCT).map(String::as_str)
    }

    /// The broker's I/O backend, or its Java version and heap, if they are known.
    pub(crate) fn runtime(&self) -> Option<String> {
        let fact = |name| self.target.broker.get(name);
        let options = fact(JVM_OPTIONS).into_iter().flat_map(|it| it.split(' '));
        let heap = options.filter_map(|it| it.strip_prefix("-Xmx")).next_back();
        let parts = [
            fact(IO_BACKEND).map(|it| format!("on {it}")),
            fact(JAVA).map(|it| format!("on Java {it}")),
            heap.map(|it| format!("with a heap of {it}")),
        ];
        parts.into_iter().flatten().reduce(|text, part| format!("{text} {part}"))
    }

    /// Its name in lines of at most `letters`.
    pub(crate) fn name_lines(&self, letters: usize) -> Vec<String> {
        wrapped(&self.name, letters)
    }
}

/// `name` in lines of at most `letters`, broken after a separator if there is one.
pub(crate) fn wrapped(name: &str, letters: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in name.split_inclusive(['+', ',', ' ', '=', '.', ':']) {
        for piece in word.chars().collect::<Vec<_>>().chunks(letters) {
            match lines.last_mut() {
                Some(line) if line.chars().count() + piece.len() <= letters => line.extend(piece),
                _ => lines.push(piece.iter().collect()),
            }
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(names: &[&str]) -> RunResult {
        let target = |name: &&str| TargetResult {
            name: (*name).to_owned(),
            valid: true,
            ..TargetResult::default()
        };
        RunResult {
            valid: true,
            targets: names.iter().map(target).collect(),
            ..RunResult::default()
        }
    }

    #[test]
    fn namesakes_of_two_runs_are_told_apart() {
        let (first, second) = (run(&["millrace", "kafka"]), run(&["millrace"]));
        let names: Vec<_> =
            TargetView::all(&[&first, &second]).into_iter().map(|it| it.name).collect();
        assert_eq!(names, ["millrace (1)", "kafka", "millrace (2)"]);
    }

    #[test]
    fn one_bad_target_does_not_take_the_others_with_it() {
        let mut run = run(&["millrace", "kafka"]);
        run.valid = false;
        run.targets[1].valid = false;
        let bad = |run: &RunResult| -> Vec<bool> {
            TargetView::all(&[run]).iter().map(|it| it.invalid().is_some()).collect()
        };
        assert_eq!(bad(&run), [false, true]);
        run.targets[1].valid = true;
        assert_eq!(bad(&run), [true, true], "the run itself is what failed");
    }
}
