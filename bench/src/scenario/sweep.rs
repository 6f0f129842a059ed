//! The points of a sweep: a scenario with some of its fields at several values.

use std::collections::BTreeSet;

use clap::ValueEnum;
use millrace_net::client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::Workload;
use crate::settings::setting;

/// Most points of a grid that is run, and of one that pairs are picked from.
const POINTS_MAX: usize = 1_000;
const CANDIDATES_MAX: usize = 60_000;

/// Fields that a topic which is kept has once and for all.
const OF_TOPICS: [&str; 3] = ["partitions", "replication_factor", "durability"];

/// Which combinations of values are measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Design {
    /// Every combination
    #[default]
    Grid,
    /// A small set of combinations that covers every pair of values
    Pairwise,
}

impl Workload {
    /// Each point with its settings, as `name=value`; without `vary`, the scenario itself.
    ///
    /// # Errors
    /// When a field is unknown, or one of the points cannot be run.
    pub fn points(&self) -> Result<Vec<(Vec<String>, Self)>> {
        let base = Self { vary: Vec::new(), ..self.clone() };
        let base =
            Table::try_from(base).map_err(|error| ClientError::invalid(error.to_string()))?;
        let factors = self.factors(&base)?;
        let sizes: Vec<usize> = factors.iter().map(|it| it.values.len()).collect();
        let count = sizes.iter().fold(1, |count, size| size.saturating_mul(count));
        let rows = match self.design {
            Design::Grid if count <= POINTS_MAX => grid(&sizes),
            Design::Pairwise if count <= CANDIDATES_MAX => pairwise(grid(&sizes)),
            _ => {
                return Err(ClientError::invalid(format!(
                    "--vary yields {count} combinations, which is too many; use fewer values"
                )));
            }
        };
        rows.iter().map(|row| point(base.clone(), &factors, row)).collect()
    }

    /// Of two for the same field the later counts: a flag goes before the file.
    fn factors(&self, fields: &Table) -> Result<Vec<Factor<'_>>> {
        let mut factors: Vec<Factor<'_>> = Vec::new();
        for text in &self.vary {
            let (name, values) = setting("--vary", text)?;
            let factor =
                Factor { name, field: field(name, fields)?, values: values.split(',').collect() };
            if !self.topic.is_empty() && OF_TOPICS.contains(&&*factor.field) {
                return Err(ClientError::invalid(format!(
                    "--vary {name} needs a new topic for each value; remove --topic"
                )));
            }
            factors.retain(|it| it.field != factor.field);
            factors.push(factor);
        }
        Ok(factors)
    }

    /// Whether the sweep gives the field `key` its values.
    pub(super) fn varies(&self, key: &str) -> bool {
        let mut pinned = self.clone();
        pinned.pin(|field| field == key);
        pinned.vary.len() < self.vary.len()
    }

    /// Ends the variation of the fields that are `given` one value.
    pub(super) fn pin(&mut self, given: impl Fn(&str) -> bool) {
        let fields = Table::try_from(Self::default()).unwrap_or_default();
        let varied = |text: &str| field(text.split_once('=')?.0, &fields).ok();
        self.vary.retain(|text| !varied(text).is_some_and(|field| given(&field)));
    }
}

struct Factor<'s> {
    name: &'s str,
    field: String,
    values: Vec<&'s str>,
}

/// The key that `name` stands for, written as in a file, as a flag or as Kafka's setting.
fn field(name: &str, fields: &Table) -> Result<String> {
    let plain = name.trim_end_matches(".requests.per.connection").replace(['.', '-'], "_");
    let mut keys = ["", "_bytes", "_s", "_type"].into_iter().map(|unit| format!("{plain}{unit}"));
    keys.find(|key| fields.get(key).is_some_and(|it| !it.is_array())).ok_or_else(|| {
        ClientError::invalid(format!(
            "--vary {name}: expected the name of a scenario flag, such as linger-ms=0,5"
        ))
    })
}

fn point(
    mut fields: Table,
    factors: &[Factor<'_>],
    row: &[usize],
) -> Result<(Vec<String>, Workload)> {
    let mut settings = Vec::new();
    for (factor, at) in factors.iter().zip(row) {
        let text = factor.values[*at].trim();
        let number = text.parse::<Value>().ok().filter(|_| !fields[&factor.field].is_str());
        fields.insert(factor.field.clone(), number.unwrap_or_else(|| text.into()));
        settings.push(format!("{}={text}", factor.name));
    }
    let read = fields.try_into::<Workload>().map_err(|it| ClientError::invalid(it.message()));
    match read.and_then(|scenario| scenario.validate().map(|()| scenario)) {
        Ok(scenario) => Ok((settings, scenario)),
        Err(error) if settings.is_empty() => Err(error),
        Err(error) => Err(error.during(&format!("--vary {}", settings.join(" ")))),
    }
}

/// Every choice of one value for each factor; the last factor changes fastest.
fn grid(sizes: &[usize]) -> Vec<Vec<usize>> {
    sizes.iter().fold(vec![Vec::new()], |rows, size| {
        rows.iter().flat_map(|row| (0..*size).map(move |at| [row, &[at][..]].concat())).collect()
    })
}

/// Again and again the row with the most pairs that none before it had, as AETG does (Cohen and
/// others, 1997).
fn pairwise(grid: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    if grid.iter().all(|row| row.len() <= 2) {
        return grid;
    }
    let mut open: BTreeSet<_> = grid.iter().flat_map(|row| pairs(row)).collect();
    let mut rows = Vec::new();
    while !open.is_empty() {
        let best = grid.iter().max_by_key(|row| pairs(row).filter(|it| open.contains(it)).count());
        let best = best.expect("pairs come from rows");
        open = &open - &pairs(best).collect();
        rows.push(best.clone());
    }
    rows.sort();
    rows
}

fn pairs(row: &[usize]) -> impl Iterator<Item = [usize; 4]> {
    (0..row.len())
        .flat_map(move |one| (0..one).map(move |other| [one, row[one], other, row[other]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(vary: &[&str]) -> Result<Vec<(Vec<String>, Workload)>> {
        Workload { vary: vary.iter().map(|it| (*it).into()).collect(), ..Workload::default() }
            .points()
    }

    #[test]
    fn fields_go_by_any_of_their_names_and_the_later_counts() {
        let found = points(&["batch_size_bytes=1", "acks=0,all", "batch.size=10,20", "rate=7"]);
        let found = found.expect("all are fields");
        let seen: Vec<_> = found.iter().map(|(_, it)| (&*it.acks, it.batch_size_bytes)).collect();
        assert_eq!(seen, [("0", 10), ("0", 20), ("all", 10), ("all", 20)]);
        assert_eq!(found[1].0, ["acks=0", "batch.size=20", "rate=7"]);
        assert_eq!(points(&[]), Ok(vec![(Vec::new(), Workload::default())]));
    }

    #[test]
    fn a_point_that_cannot_be_run_is_refused_before_any_is() {
        for text in ["lingr=1", "linger.ms=1,x", "acks=1,2", "producers=1,0", "rate=", "vary=a"] {
            let refusal = points(&[text]).expect_err(text).to_string();
            assert!(refusal.starts_with("--vary") && !refusal.contains('\n'), "{refusal}");
        }
    }

    #[test]
    fn few_points_have_all_pairs() {
        let sizes = [3, 4, 2, 3, 3];
        let rows = pairwise(grid(&sizes));
        assert!(rows.len() <= 18, "{} of 216", rows.len());
        for (one, other) in (0..5).flat_map(|one| (0..one).map(move |other| (one, other))) {
            let met: BTreeSet<_> = rows.iter().map(|row| (row[one], row[other])).collect();
            assert_eq!(met.len(), sizes[one] * sizes[other]);
        }
    }
}
