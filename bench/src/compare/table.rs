//! A comparison as lines for a terminal.

use std::fmt;

use millrace_base::text::escape_controls;

use super::{Change, Comparison, Verdict};

impl Change {
    /// The change in percent of the earlier value, as `+25 %`.
    #[must_use]
    pub fn percent(&self) -> String {
        if self.before == 0.0 { "new".to_owned() } else { percent(self.after / self.before) }
    }

    fn range(&self) -> String {
        let told = |(low, high)| format!("{} to {}", percent(low), percent(high));
        self.interval.map_or_else(|| "-".to_owned(), told)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Same => "same",
            Self::PerhapsNoise => "may be noise",
            Self::Better => "better",
            Self::Worse => "WORSE",
            Self::NotRanked => "not ranked",
        })
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.mismatch.iter().try_for_each(|it| writeln!(out, "{}", escape_controls(it)))?;
        let mut target = "";
        for change in &self.changes {
            if target != change.target {
                target = &change.target;
                let names = ["before", "after", "change", "range by repetitions"];
                let [before, after, by, range] = names;
                let guarantee = self.guarantees.get(target).map_or("", String::as_str);
                writeln!(out, "{}: {guarantee}", escape_controls(target))?;
                writeln!(out, "  {:22}{before:>11}{after:>11}{by:>9}  {range:>20}", "")?;
            }
            let value = |it| (change.format)(it).replace('\u{a0}', " ");
            let (before, after) = (value(change.before), value(change.after));
            let (by, range) = (change.percent(), change.range());
            let (figure, verdict) = (change.figure, change.verdict);
            writeln!(out, "  {figure:22}{before:>11}{after:>11}{by:>9}  {range:>20}  {verdict}")?;
        }
        self.notes.iter().try_for_each(|note| writeln!(out, "note: {}", escape_controls(note)))
    }
}

/// A ratio as a change in percent; beyond a doubling, digits behind the point say nothing.
fn percent(ratio: f64) -> String {
    let percent = (ratio - 1.0) * 100.0;
    let decimals = usize::from(percent.abs() < 9.95);
    format!("{percent:+.decimals$} %")
}
