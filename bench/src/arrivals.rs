//! When each record is due: fixed before the run, whatever the broker does (open loop).
//!
//! Owns the instants, which follow from the scenario and its seed alone. Knows neither clocks nor
//! brokers. Invariant: the instants of one producer never go back, those of all together are the
//! schedule, and asking again gives the same ones.

use std::{path::Path, time::Duration};

use clap::ValueEnum;
use millrace_base::text::{self, FileKind, escape_controls};
use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use crate::random::Random;

/// A record handed over later than this after it was due is late.
pub(crate) const LATE_AFTER: Duration = Duration::from_millis(10);

/// Share of late records beyond which a schedule counts as not held.
pub(crate) const LATE_SHARE_MAX: f64 = 0.01;

/// How records are spread over time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Pattern {
    /// Evenly spaced
    #[default]
    Constant,
    /// Random and independent, as from many users
    Poisson,
    /// One burst at the start of each period
    Bursts,
    /// A rate that changes linearly from start to end
    Ramp,
    /// At the times listed in a trace file
    Trace,
}

/// A schedule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Arrivals {
    /// Nothing is due from here on.
    pub(crate) end: Duration,
    /// Producers that share it.
    pub(crate) producers: u32,
    /// How records are spread.
    pub(crate) shape: Shape,
}

/// How records are spread over time, with all that belongs to it; rates are records/s of all
/// producers together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Shape {
    /// At even distances.
    Constant {
        /// Rate.
        rate: f64,
    },
    /// At random, each independent of the others.
    Poisson {
        /// Mean rate.
        rate: f64,
        /// Seed of the distances.
        seed: u64,
    },
    /// All records of a period at its beginning.
    Bursts {
        /// Mean rate.
        rate: f64,
        /// From one burst to the next.
        period: Duration,
    },
    /// A rate that changes evenly.
    Ramp {
        /// At the start.
        from: f64,
        /// At the end.
        to: f64,
    },
    /// Each instant by itself, ascending.
    Trace {
        /// All of them.
        instants: Vec<Duration>,
    },
}

impl Arrivals {
    /// The instants of a producer, ascending; together with the others' they are the schedule.
    pub(crate) fn of_producer(&self, producer: u32) -> impl Iterator<Item = Duration> + '_ {
        let mut random = match self.shape {
            Shape::Poisson { seed, .. } => {
                Random::new(Random::new(seed ^ u64::from(producer)).bits())
            }
            _ => Random::new(0),
        };
        let (step, mut at) = (f64::from(self.producers), Duration::ZERO);
        (0_u64..)
            .map(move |index| {
                if let Shape::Poisson { rate, .. } = self.shape {
                    // Independent streams of a share each are together one of the whole rate.
                    at += Duration::from_secs_f64(-random.share().ln() * step / rate);
                    return Some(at);
                }
                self.instant(index * u64::from(self.producers) + u64::from(producer))
            })
            .map_while(|due| due.filter(|due| *due < self.end))
    }

    /// When record `number` of all is due, where that does not depend on the others.
    fn instant(&self, number: u64) -> Option<Duration> {
        let count = number as f64;
        let seconds = match &self.shape {
            Shape::Constant { rate } | Shape::Poisson { rate, .. } => count / rate,
            Shape::Bursts { rate, period } => {
                let period_s = period.as_secs_f64();
                // A hair above, so that a whole number of records does not fall short of itself.
                (count / (rate * period_s) + 1e-9).floor() * period_s
            }
            Shape::Ramp { from, to } => ramp(count, *from, *to, self.end.as_secs_f64())?,
            Shape::Trace { instants } => {
                return instants.get(usize::try_from(number).ok()?).copied();
            }
        };
        Duration::try_from_secs_f64(seconds).ok()
    }
}

/// When `count` records have come, at a rate that goes `from` here `to` there in `length_s`: the
/// solution of `from * t + growth * t * t / 2 = count`. None when that is never.
fn ramp(count: f64, from: f64, to: f64, length_s: f64) -> Option<f64> {
    let growth = (to - from) / length_s;
    let square = from * from + 2.0 * growth * count;
    // In this form nothing cancels out where the growth is small or nothing.
    let divisor = from + square.max(0.0).sqrt();
    if count == 0.0 {
        return Some(0.0);
    }
    (square >= 0.0 && divisor > 0.0).then(|| 2.0 * count / divisor)
}

/// Reads a trace: one instant a line, in seconds since the start, ascending; empty lines and those
/// that begin with `#` say nothing.
///
/// # Errors
/// With the line that is no such instant, or if the file has none.
pub fn read_trace(path: &str) -> Result<Vec<Duration>> {
    let text = text::read(Path::new(path), FileKind::Trace)
        .map_err(|error| ClientError::invalid(error.to_string()).during("--trace"))?;
    let path = escape_controls(path);
    let mut instants: Vec<Duration> = Vec::new();
    for (line, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let refused = |cause| ClientError::invalid(format!("{path}:{line}: {cause}"));
        // A spreadsheet may quote its cells.
        let number = text.trim_matches('"').parse().ok();
        let instant =
            number.and_then(|at| Duration::try_from_secs_f64(at).ok()).ok_or_else(|| {
                let start: String = text.chars().take(40).collect();
                refused(format!(
                    "{start:?}: expected seconds since the start, such as 0.5, or a # comment"
                ))
            })?;
        if instants.last().is_some_and(|last| *last > instant) {
            return Err(refused(format!("{text} is before the previous time; sort the file")));
        }
        instants.push(instant);
    }
    if instants.is_empty() {
        return Err(ClientError::invalid(format!("{path}: the file has no send times")));
    }
    Ok(instants)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn all(arrivals: &Arrivals) -> Vec<Duration> {
        let mut all: Vec<Duration> =
            (0..arrivals.producers).flat_map(|producer| arrivals.of_producer(producer)).collect();
        all.sort();
        all
    }

    fn schedule(shape: Shape) -> Arrivals {
        Arrivals { end: SECOND * 10, producers: 3, shape }
    }

    /// Records that are due in each second.
    fn by_second(instants: &[Duration]) -> Vec<usize> {
        let in_second = |second| instants.iter().filter(|at| at.as_secs() == second).count();
        (0..10).map(in_second).collect()
    }

    #[test]
    fn a_constant_rate_is_shared_without_a_gap() {
        let instants = all(&schedule(Shape::Constant { rate: 1_000.0 }));
        assert_eq!(instants.len(), 10_000);
        let exact = |(number, at): (u32, &Duration)| *at == SECOND * number / 1_000;
        assert!((0..).zip(&instants).all(exact));
    }

    #[test]
    fn poisson_keeps_the_rate_and_spreads_as_chance_does() {
        let schedule = schedule(Shape::Poisson { rate: 10_000.0, seed: 1 });
        let instants = all(&schedule);
        assert_eq!(instants, all(&schedule), "fixed beforehand");
        assert!((99_000..101_000).contains(&instants.len()), "{}", instants.len());
        // Of exponential distances a share of 1/e is beyond the mean.
        let beyond = instants.windows(2).filter(|two| two[1] - two[0] > SECOND / 10_000).count();
        let share = beyond as f64 / instants.len() as f64;
        assert!((share - 0.3679).abs() < 0.01, "{share}");
        assert!(schedule.of_producer(1).is_sorted());
    }

    #[test]
    fn a_burst_holds_the_records_of_its_period() {
        let instants = all(&schedule(Shape::Bursts { rate: 1_000.0, period: SECOND / 10 }));
        assert_eq!(instants.len(), 10_000);
        assert!(instants.chunks(100).all(|burst| burst.first() == burst.last()));
        assert_eq!(instants[9_999], SECOND * 99 / 10);
    }

    #[test]
    fn a_ramp_goes_up_and_down_evenly() {
        let up = by_second(&all(&schedule(Shape::Ramp { from: 0.0, to: 1_000.0 })));
        assert!((0..10).zip(&up).all(|(at, count)| count.abs_diff(50 + at * 100) <= 1), "{up:?}");
        let mut down = by_second(&all(&schedule(Shape::Ramp { from: 1_000.0, to: 0.0 })));
        down.reverse();
        assert!(up.iter().zip(&down).all(|(up, down)| up.abs_diff(*down) <= 1), "{down:?}");
        let flat = all(&schedule(Shape::Ramp { from: 500.0, to: 500.0 }));
        assert_eq!(flat, all(&schedule(Shape::Constant { rate: 500.0 })));
    }

    #[test]
    fn a_trace_is_followed_and_must_ascend() {
        let file = std::env::temp_dir().join(format!("millrace-trace-{}", std::process::id()));
        let path = file.to_str().expect("a plain name");
        let read = |text| {
            fs::write(&file, text).expect("it is ours");
            read_trace(path)
        };
        let instants = read("# two at once\n0.5\n0.5\n\n 9.25\n11\n").expect("ascending");
        let followed = all(&schedule(Shape::Trace { instants }));
        assert_eq!(followed, [SECOND / 2, SECOND / 2, SECOND * 37 / 4], "up to the end");
        let error = read("2\n1\n").expect_err("it goes back").to_string();
        assert!(error.contains(":2: "), "{error}");
        assert!(read("soon\n").is_err() && read("-1\n").is_err());
        fs::remove_file(&file).expect("it is ours");
    }
}
