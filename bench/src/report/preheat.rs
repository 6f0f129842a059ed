//! How the JVMs of a run were warmed up.

use crate::{
    result::{Preheat, RunResult},
    units,
};

/// A table with the titles first, if any was.
pub(crate) fn rows(run: &RunResult) -> Option<Vec<Vec<String>>> {
    let row = |it: &Preheat| {
        let steps = &it.broker_cpu_us_per_record;
        let [first, last] =
            [steps.first(), steps.last()].map(|us| units::or_missing(us.copied(), units::duration));
        let outcome = if it.settled { "settled" } else { "not settled" };
        vec![it.name.clone(), format!("{} s", it.duration_s), first, last, outcome.to_owned()]
    };
    let titles =
        ["Preheated JVM", "Length", "Broker CPU per record at first", "At the end", "Outcome"];
    let titles = std::iter::once(titles.map(str::to_owned).to_vec());
    (!run.preheats.is_empty()).then(|| titles.chain(run.preheats.iter().map(row)).collect())
}
