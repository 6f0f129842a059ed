//! Whether the backlog of a load grows. A short load can keep a generous latency limit although its
//! settings cannot carry the rate.

use std::time::Duration;

use crate::spread::Spread;

/// A latency that rises by more than this share of the elapsed time shows a growing backlog.
const RISE_MAX: f64 = 0.1;

/// A long load also shows a slow growth: its median latency rises by this many seconds from each
/// third to the next. A third has at least `THIRD_MIN` seconds, so that a stall does not move it.
const STEP_MAX_S: f64 = 0.05;
const THIRD_MIN: usize = 10;

/// How the latency of one load changed.
#[derive(Debug, Default)]
pub(crate) struct Trend {
    /// Each second in which records were due, with their median latency in seconds.
    pub(crate) medians: Vec<(u32, f64)>,
    pub(crate) linger: Duration,
    /// The longest stall of the host.
    pub(crate) stall: Duration,
}

impl Trend {
    /// The rise from the first second to the last, in seconds per second, without what lingering
    /// and the stall explain. `None` if it is small.
    fn rise(&self) -> Option<f64> {
        let [(from, first), .., (to, last)] = self.medians[..] else { return None };
        let explained = first.max(self.linger.as_secs_f64()) + self.stall.as_secs_f64();
        Some((last - explained) / f64::from(to - from)).filter(|it| *it > RISE_MAX)
    }

    /// The slow and steady rise of a long load, in seconds per second.
    fn creep(&self) -> Option<f64> {
        let third = Some(self.medians.len() / 3).filter(|it| *it >= THIRD_MIN)?;
        let median = |at: usize| {
            Spread::of(self.medians[at * third..][..third].iter().map(|it| it.1)).median
        };
        let step = (median(1) - median(0)).min(median(2) - median(1));
        (step > STEP_MAX_S.max(self.linger.as_secs_f64() / 4.0)).then(|| step / third as f64)
    }
}

/// Why the rate was not sustained, if the backlog grew in most `repetitions`. A stall of the broker
/// hits only one of them.
pub(crate) fn reason(repetitions: &[Trend]) -> Option<String> {
    let rises: Vec<f64> =
        repetitions.iter().filter_map(|it| it.rise().or_else(|| it.creep())).collect();
    let least = rises.iter().copied().reduce(f64::min)?;
    (2 * rises.len() > repetitions.len()).then(|| {
        format!(
            "the requested rate was not sustained: a backlog grew, and the median latency rose by \
             {:.0} ms each second",
            least * 1e3
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trend(medians: &[f64], linger_ms: u64, stall_ms: u64) -> Trend {
        let [linger, stall] = [linger_ms, stall_ms].map(Duration::from_millis);
        Trend { medians: (0..).zip(medians.iter().copied()).collect(), linger, stall }
    }

    #[test]
    fn half_the_needed_throughput_is_a_growing_backlog_at_any_linger() {
        let slow = |linger_ms| trend(&[0.57, 1.72, 2.87], linger_ms, 20);
        assert!(reason(&[slow(0)]).is_some_and(|it| it.contains("1140 ms each second")));
        assert!(reason(&[slow(1_000), Trend::default(), slow(1_000)]).is_some());
    }

    #[test]
    fn a_minute_shows_an_overload_of_one_percent() {
        let minute = |at: fn(f64) -> f64| {
            reason(&[trend(&(0..60).map(f64::from).map(at).collect::<Vec<_>>(), 5, 0)])
        };
        assert!(minute(|second| second / 100.0).is_some_and(|it| it.contains("10 ms each")));
        assert_eq!(minute(|second| if second % 25.0 > 22.0 { 1.5 } else { 0.01 }), None);
    }

    #[test]
    fn lingering_a_steady_delay_and_one_stall_are_not() {
        let (steady, stalled) = ([0.01, 0.01, 0.01], [0.01, 0.01, 2.0]);
        assert_eq!(reason(&[trend(&[0.3, 0.5, 0.9], 1_000, 0)]), None);
        assert_eq!(reason(&[trend(&[2.0, 2.1, 2.1], 0, 0)]), None);
        assert_eq!(reason(&[trend(&stalled, 0, 2_400)]), None);
        assert_eq!(reason(&[trend(&stalled, 0, 0), trend(&steady, 0, 0)]), None);
        assert_eq!(reason(&[trend(&[3.0], 0, 0)]), None);
    }
}
