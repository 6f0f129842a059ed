//! The highest rate at which a latency stays under a bound.
//!
//! Owns the stop rule, which is [`KNEE_RULE`](crate::result::KNEE_RULE). A rate is given a second
//! load because noise only ever makes a latency worse, and one stall would halve the answer.

use millrace_net::client::error::Result;

use super::{Recorded, Runner, application, interrupted, order, summary, verdict};
use crate::{
    arrivals::Pattern,
    latency::{BEYOND_MIN, microseconds},
    result::{Goal, Knee, TargetResult},
    scenario::{Mode, Scenario},
    settings::first_broken,
    spread::Spread,
};

/// The search ends when a rate that fails is at most this many times one that holds.
const CLOSE: f64 = 1.05;

impl Runner<'_> {
    /// Searches the knee of each target as often as `goal` says, from the rate of `scenario` on.
    ///
    /// # Errors
    /// As [`Runner::execute`], and as [`check_search`].
    pub fn search_knee(&mut self, scenario: &Scenario, goal: Goal) -> Result<Recorded> {
        check_search(scenario, goal)?;
        let scenario = &scenario.at(&[])?;
        let mut found = self.begin(scenario, None)?;
        let mut rates = vec![Vec::new(); self.targets.len()];
        // What was wrong with the last load of each target that failed, just above its knee.
        let mut limits = vec![String::new(); self.targets.len()];
        for at in order(self.targets.len(), goal.searches) {
            let holds = |rate| {
                let miss =
                    self.probe(&Scenario { rate, ..scenario.clone() }, at, goal, &mut found)?;
                Ok(miss.map(|cause| limits[at] = cause).is_none())
            };
            match search(scenario.rate, least_rate(scenario, goal), holds) {
                Err(error) if error == interrupted() && !found.result.targets.is_empty() => {
                    self.note_cut(&mut found);
                    found.result.manifest.goal = Some(goal);
                    return Ok(self.end(found, scenario));
                }
                rate => rates[at].push(rate?),
            }
        }
        found.result.manifest.goal = Some(goal);
        for ((target, searches_records_per_s), limit) in self.targets.iter().zip(rates).zip(limits)
        {
            let spread = Spread::of(searches_records_per_s.iter().map(|it| it.unwrap_or(0.0)));
            let records_per_s = Some(spread.median).filter(|rate| *rate > 0.0);
            let spread_percent =
                records_per_s.filter(|_| goal.searches > 1).map(|_| spread.percent());
            let name = target.name.clone();
            found.result.knees.push(Knee {
                name,
                limit,
                records_per_s,
                spread_percent,
                searches_records_per_s,
            });
        }
        Ok(self.end(found, scenario))
    }

    /// Why one load misses the goal, if it does. A lost or refused record makes the run invalid.
    fn probe(
        &mut self,
        scenario: &Scenario,
        at: usize,
        goal: Goal,
        found: &mut Recorded,
    ) -> Result<Option<String>> {
        let loads = [self.measure(scenario, at)?];
        if loads[0].cut_at.is_some() {
            return Err(interrupted());
        }
        found.note_differences(scenario, &loads);
        let result = summary::target(&self.targets[at].name, scenario, &loads);
        let replies = application::reply_latency(&loads);
        let latency = replies.as_ref().unwrap_or(&loads[0].acks.times.ack);
        let holds = result.valid
            && microseconds(latency.at(goal.percentile / 100.0)) <= goal.max_latency_ms * 1e3
            && !application::falls_behind(&loads[0], scenario);
        if verdict::must_not_be_hidden(&loads[0], scenario) {
            found.invalidate(&result);
        }
        let cause = if scenario.has_application() { "the application" } else { &result.note };
        let miss = (!holds).then(|| result.invalid_reason.as_deref().unwrap_or(cause).to_owned());
        let note = format!("{}: {cause}", if holds { "holds" } else { "fails" });
        let settings = [format!("rate={}", scenario.rate)];
        found.result.targets.push(TargetResult { note, ..result }.at_point(&settings));
        Ok(miss)
    }
}

/// Checks that `scenario` has a rate to vary, and enough records for the percentile of `goal`.
///
/// # Errors
/// With the flag to change.
pub fn check_search(scenario: &Scenario, goal: Goal) -> Result<()> {
    scenario.at(&[])?;
    let has_rate = scenario.mode == Mode::Paced
        && scenario.arrivals != Pattern::Trace
        && scenario.rate_steps.is_empty();
    let rules = [
        (has_rate, "a knee search varies the rate; use --mode paced without a trace or steps"),
        (
            scenario.vary.is_empty(),
            "a knee search needs a single load; choose a scenario that is not a sweep",
        ),
        (
            goal.percentile > 0.0 && goal.percentile < 100.0,
            "--percentile must be between 0 and 100, such as 99.9",
        ),
        (
            goal.max_latency_ms.is_finite() && goal.max_latency_ms > 0.0,
            "--max-latency-ms must be above 0",
        ),
        (scenario.faults.is_empty(), "a knee search cannot have faults; use `millrace bench run`"),
        (!scenario.has_backlog(), "a knee search measures writes, not the read of a backlog"),
        (
            scenario.limit.is_empty(),
            "a knee search takes its limit from --max-latency-ms, not --limit",
        ),
        (goal.searches > 0, "--searches must be at least 1"),
        (
            scenario.rate >= least_rate(scenario, goal),
            "too few records for this --percentile; raise --rate or --duration",
        ),
    ];
    first_broken(&rules)
}

fn least_rate(scenario: &Scenario, goal: Goal) -> f64 {
    (BEYOND_MIN as f64 * 100.0 / (100.0 - goal.percentile)).round() / scenario.duration_s as f64
}

/// The highest rate that `holds`; `None` if none does from `least` up.
pub(super) fn search(
    first: f64,
    least: f64,
    mut holds: impl FnMut(f64) -> Result<bool>,
) -> Result<Option<f64>> {
    let (mut good, mut bad, mut rate) = (None, None, first);
    loop {
        let at_once = holds(rate)?;
        let side = if at_once || holds(rate)? { &mut good } else { &mut bad };
        *side = Some(rate);
        rate = match (good, bad) {
            (Some(low), Some(high)) if high <= (low * CLOSE).max(low + 2.0) => return Ok(good),
            (Some(low), Some(high)) => (low * high).sqrt().round(),
            (Some(_), None) => rate * 2.0,
            (None, _) if rate <= least => return Ok(None),
            (None, _) => (rate / 2.0).max(least),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_knee_is_found_from_either_side_though_every_third_load_stalls() {
        for knee in [130.0, 4_999.0, 5_000.0, 731_000.0] {
            let mut loads = 0;
            let found = search(5_000.0, 100.0, |rate| {
                loads += 1;
                Ok(rate <= knee && loads % 3 != 0)
            });
            let found = found.expect("no load fails").expect("there is one");
            assert!(found <= knee && found * CLOSE >= knee && loads < 30, "{found} in {loads}");
        }
        assert_eq!(search(5_000.0, 100.0, |rate| Ok(rate < 100.0)), Ok(None));
    }
}
