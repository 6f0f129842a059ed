//! Whether the backlog of a load grows. A short load can keep a generous latency limit although its
//! settings cannot carry the rate.

use std::time::Duration;

/// A latency that rises by more than this share of the elapsed time shows a growing backlog.
const RISE_MAX: f64 = 0.1;

/// How the latency of one load changed.
#[derive(Debug, Default)]
pub struct Trend {
    /// Each second in which records were due, with their median latency in seconds.
    pub medians: Vec<(u32, f64)>,
    pub linger: Duration,
    /// The longest stall of the host.
    pub stall: Duration,
}

impl Trend {
    /// The rise from the first second to the last, in seconds per second, without what lingering
    /// and the stall explain.
    fn rise(&self) -> Option<f64> {
        let [(from, first), .., (to, last)] = self.medians[..] else { return None };
        let explained = first.max(self.linger.as_secs_f64()) + self.stall.as_secs_f64();
        Some((last - explained) / f64::from(to - from))
    }
}

/// Why the rate was not sustained, if the backlog grew in most `repetitions`. A stall of the broker
/// hits only one of them.
pub fn reason(repetitions: &[Trend]) -> Option<String> {
    let rises: Vec<f64> =
        repetitions.iter().filter_map(Trend::rise).filter(|it| *it > RISE_MAX).collect();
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
    fn lingering_a_steady_delay_and_one_stall_are_not() {
        let (steady, stalled) = ([0.01, 0.01, 0.01], [0.01, 0.01, 2.0]);
        assert_eq!(reason(&[trend(&[0.3, 0.5, 0.9], 1_000, 0)]), None);
        assert_eq!(reason(&[trend(&[2.0, 2.1, 2.1], 0, 0)]), None);
        assert_eq!(reason(&[trend(&stalled, 0, 2_400)]), None);
        assert_eq!(reason(&[trend(&stalled, 0, 0), trend(&steady, 0, 0)]), None);
        assert_eq!(reason(&[trend(&[3.0], 0, 0)]), None);
    }
}
