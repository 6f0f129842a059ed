//! What runs have done and found, and the file in which that adds up: a line for each run of a
//! suite, those that failed too.

use std::{fmt, fs, io::Write, ops::AddAssign};

use millrace_tests::{broker, install::Outcome, manifest::Manifest};

use crate::{check::Harm, suite::Suite};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../faults.tsv");

/// Suite, date, host and seed stand before the counts.
const LABELS: usize = 4;

/// Counts that add up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Faults under load.
    pub cycles: usize,
    /// Records that were acknowledged.
    pub records: usize,
    /// Batches that a fault left without an answer.
    pub unanswered: usize,
    /// Block writes that were not flushed at a cut.
    pub unflushed: usize,
    /// Faults that left a segment in a recycled file.
    pub recycled: usize,
    /// Faults that left a file which was prepared for a roll or a first write.
    pub prepared: usize,
    lost: usize,
    doubled: usize,
    corrupt: usize,
    /// Runs that ended early: by harm, or by an error such as a broker that does not start.
    pub failed: usize,
}

impl Tally {
    /// The count of batches with this harm.
    pub(crate) fn harmed(&mut self, harm: Harm) -> &mut usize {
        match harm {
            Harm::Lost => &mut self.lost,
            Harm::Doubled => &mut self.doubled,
            Harm::Corrupt => &mut self.corrupt,
        }
    }

    fn columns(&mut self) -> [(&'static str, &mut usize); 10] {
        [
            ("cycles", &mut self.cycles),
            ("records", &mut self.records),
            ("unanswered", &mut self.unanswered),
            ("unflushed", &mut self.unflushed),
            ("recycled", &mut self.recycled),
            ("prepared", &mut self.prepared),
            ("lost", &mut self.lost),
            ("doubled", &mut self.doubled),
            ("corrupt", &mut self.corrupt),
            ("failed", &mut self.failed),
        ]
    }

    fn line(mut self, labels: [&str; LABELS]) -> String {
        let counts = self.columns().map(|(_, count)| count.to_string());
        format!("{}\t{}\n", labels.join("\t"), counts.join("\t"))
    }

    /// Adds this run to the file, and returns all of the suite together.
    pub(crate) fn record(self, suite: Suite, seed: u64) -> Outcome<Self> {
        let host = Manifest::new(broker::fresh_folder("manifest").path(), broker::binary());
        let line = self.line([suite.name(), &host.date, &host.host_kind, &seed.to_string()]);
        fs::File::options().append(true).open(FILE)?.write_all(line.as_bytes())?;
        total(&fs::read_to_string(FILE)?, suite)
    }
}

fn total(text: &str, suite: Suite) -> Outcome<Tally> {
    let mut total = Tally::default();
    for line in text.lines().filter(|line| line.split('\t').next() == Some(suite.name())) {
        let mut fields = line.split('\t').skip(LABELS);
        for (name, sum) in total.columns() {
            let count = fields.next().and_then(|field| field.parse::<usize>().ok());
            *sum += count.ok_or_else(|| format!("{FILE}: no count of {name} in '{line}'"))?;
        }
    }
    Ok(total)
}

impl AddAssign for Tally {
    fn add_assign(&mut self, mut other: Self) {
        for ((_, sum), (_, count)) in self.columns().into_iter().zip(other.columns()) {
            *sum += *count;
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tally = *self;
        out.write_str(&tally.columns().map(|(name, count)| format!("{count} {name}")).join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runs_of_a_suite_add_up() {
        let run = Tally { cycles: 3, lost: 1, ..Tally::default() };
        let text = ["xfs", "kill", "xfs"].map(|suite| run.line([suite, "", "", "7"])).concat();
        assert_eq!(total(&text, Suite::Xfs).ok(), Some(Tally { cycles: 6, lost: 2, ..run }));
        assert!(total("xfs\t\t\t7\t3\n", Suite::Xfs).is_err());
    }

    #[test]
    fn the_file_has_our_columns() {
        let text = fs::read_to_string(FILE).expect("it is in the repository");
        let head: Vec<_> = text.lines().next().expect("a head").split('\t').skip(LABELS).collect();
        assert_eq!(head, Tally::default().columns().map(|(name, _)| name));
    }
}
