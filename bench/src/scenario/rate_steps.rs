//! Rates that change in steps, such as `5k:30s,40k:10s`.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use super::fields::Scenario;
use crate::{
    arrivals::{Arrivals, Pattern, Shape, read_trace},
    quantity::{self, Rate},
};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Step {
    rate: f64,
    length_s: f64,
}

/// When each record is due.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Timetable {
    /// With steps, these are at the mean rate, and each time is moved to where the steps have sent
    /// as many records.
    arrivals: Arrivals,
    steps: Vec<Step>,
    end: Duration,
}

/// The records and the seconds of one pass through `steps`.
fn totals(steps: &[Step]) -> (f64, f64) {
    steps.iter().fold((0.0, 0.0), |all, it| (all.0 + it.rate * it.length_s, all.1 + it.length_s))
}

impl Timetable {
    pub(crate) fn producers(&self) -> u32 {
        self.arrivals.producers
    }

    /// The same schedule for a single producer.
    pub(crate) fn merged(&self) -> Self {
        Self { arrivals: Arrivals { producers: 1, ..self.arrivals.clone() }, ..self.clone() }
    }

    /// The times of a producer's records, ascending.
    pub(crate) fn of_producer(&self, producer: u32) -> impl Iterator<Item = Duration> + '_ {
        self.arrivals.of_producer(producer).map(|at| self.moved(at)).take_while(|at| *at < self.end)
    }

    fn moved(&self, at: Duration) -> Duration {
        if self.steps.is_empty() {
            return at;
        }
        let (records, length_s) = totals(&self.steps);
        let passes = at.as_secs_f64() / length_s;
        // The small addition keeps a record that begins a step from ending the previous one.
        let (mut seconds, mut left) = (passes.floor() * length_s, passes.fract() * records + 1e-4);
        for step in &self.steps {
            if left < step.rate * step.length_s {
                seconds += left / step.rate;
                break;
            }
            (seconds, left) = (seconds + step.length_s, left - step.rate * step.length_s);
        }
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
}

impl Scenario {
    pub(super) fn steps(&self) -> Result<Vec<Step>> {
        let step = |text: &str| {
            let (rate, length) = text.split_once(':')?;
            let rate = Rate::parse(rate)
                .ok()
                .map(|it| it.records(self.mean_record_bytes()))
                .filter(|it| it.is_finite() && *it >= 0.0)?;
            let length_s = quantity::seconds(length).ok().filter(|it| (1..1 << 20).contains(it))?;
            Some(Step { rate, length_s: length_s as f64 })
        };
        let steps: Option<Vec<Step>> = self.rate_steps.split_terminator(',').map(step).collect();
        steps.filter(|it| it.is_empty() || totals(it).0 > 0.0).ok_or_else(|| {
            ClientError::invalid(format!(
                "--rate-steps {}: expected rates with whole seconds, such as 5k:30s,40k:10s",
                escape_controls(&self.rate_steps)
            ))
        })
    }

    /// The mean rate of the steps, if there are valid ones.
    pub(super) fn mean_step_rate(&self) -> Option<f64> {
        let (records, length_s) = totals(&self.steps().ok()?);
        (length_s > 0.0).then(|| records / length_s)
    }

    /// How many records the steps send until the load ends, if there are valid ones.
    pub(crate) fn records_in_steps(&self) -> Option<f64> {
        let steps = self.steps().ok().filter(|it| !it.is_empty())?;
        let mut left_s = self.end().as_secs_f64();
        let records = steps.iter().cycle().map_while(|step| {
            let seconds = step.length_s.min(left_s);
            left_s -= seconds;
            (seconds > 0.0).then_some(seconds * step.rate)
        });
        Some(records.sum())
    }

    /// How many different rates the steps have, and the seconds of one pass through them.
    pub(super) fn extent_of_steps(&self) -> Option<(usize, f64)> {
        let steps = self.steps().ok().filter(|it| !it.is_empty())?;
        let rates = BTreeSet::from_iter(steps.iter().map(|it| it.rate.to_bits()));
        Some((rates.len(), totals(&steps).1))
    }

    /// The seconds of each step until the load ends, with the number of the first step of its rate.
    pub(super) fn seconds_of_steps(&self) -> Option<Vec<(usize, Range<u64>)>> {
        let steps = self.steps().ok().filter(|it| !it.is_empty())?;
        let mut end_s = 0;
        let seconds = steps.iter().cycle().map_while(|step| {
            let start_s = end_s;
            end_s += Duration::from_secs_f64(step.length_s).as_secs();
            let number = steps.iter().position(|it| it.rate == step.rate)?;
            (start_s < self.end().as_secs()).then_some((number, start_s..end_s))
        });
        Some(seconds.collect())
    }

    /// The schedule; fails if the trace cannot be read.
    pub(crate) fn timetable(&self) -> Result<Timetable> {
        let steps = self.steps()?;
        let rate = self.mean_step_rate().unwrap_or(self.rate);
        let mut arrivals = Self { rate, ..self.clone() }.schedule()?;
        arrivals.end = arrivals.end.saturating_add(Duration::from_secs_f64(totals(&steps).1));
        Ok(Timetable { arrivals, steps, end: self.end() })
    }

    /// The schedule, without the steps of its rate.
    ///
    /// # Errors
    /// When the trace cannot be read.
    pub(crate) fn schedule(&self) -> Result<Arrivals> {
        let rate = self.rate;
        let shape = match self.arrivals {
            Pattern::Constant => Shape::Constant { rate },
            Pattern::Poisson => Shape::Poisson { rate, seed: self.seed },
            Pattern::Bursts => {
                Shape::Bursts { rate, period: Duration::from_millis(self.burst_period_ms) }
            }
            Pattern::Ramp => Shape::Ramp { from: self.ramp_from, to: rate },
            Pattern::Trace => Shape::Trace { instants: read_trace(&self.trace)? },
        };
        Ok(Arrivals { end: self.end(), producers: self.producers, shape })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_second_has_the_rate_of_its_step() {
        let rate_steps = "100:2s,0:1s,1k:1".to_owned();
        let load = Scenario {
            rate_steps,
            warmup_s: 0,
            duration_s: 6,
            producers: 3,
            ..Scenario::default()
        };
        let timetable = load.timetable().expect("valid steps");
        let mut counts = [0; 6];
        for producer in 0..3 {
            assert!(timetable.of_producer(producer).is_sorted());
            for due in timetable.of_producer(producer) {
                counts[usize::try_from(due.as_secs()).expect("it is small")] += 1;
            }
        }
        assert_eq!(counts, [100, 100, 0, 1_000, 100, 100]);
        for text in ["5k", "0:5s", "5k:0", "5k:500ms", "-1:5s", "inf:5s"] {
            assert!(
                Scenario { rate_steps: text.into(), ..load.clone() }.validate().is_err(),
                "{text}"
            );
        }
    }
}
