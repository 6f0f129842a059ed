//! The highest rate at which a latency stays under a bound.

use millrace_client::error::Result;

use super::{Runner, order, search::search};
use crate::{
    arrivals::Pattern,
    hosts::interrupted,
    latency::{BEYOND_MIN, microseconds},
    result::{Goal, Knee, TargetResult},
    run::{
        figures::{application, summary, verdict},
        files::Recorded,
        measurement::end_to_end,
    },
    scenario::{Mode, Scenario},
    settings::first_broken,
    spread::Spread,
};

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
        let latency = application::reply_latency(&loads).or_else(|| match result.has_acks() {
            true => Some(loads[0].acks.times.ack.clone()),
            false => end_to_end(&loads),
        });
        let us = latency.map(|it| microseconds(it.at(goal.percentile / 100.0)));
        let holds = result.valid
            && us.is_some_and(|us| us <= goal.max_latency_ms * 1e3)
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
        (
            !scenario.is_untimed() || !scenario.reply_topic.is_empty(),
            "with acks=0 the limit applies end to end, which needs a consumer; add --consumers 1",
        ),
        (
            !scenario.checks_replies(),
            "a knee search does not judge errors; use `millrace bench run --mode sustainable`",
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
