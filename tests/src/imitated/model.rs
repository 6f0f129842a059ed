//! The figures of an imitated device, and when it completes each request. There is no I/O here.

use std::{f64::consts::TAU, fmt, str::FromStr, time::Duration};

use crate::random::Random;

/// The 99th percentile of the standard normal distribution.
const NORMAL_P99: f64 = 2.326;

/// An idle device saves up the requests of this long, as the token bucket of a cloud volume does.
const BURST: Duration = Duration::from_millis(10);

/// How fast a device is. Reads and writes share its limits, and any number can be in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Model {
    /// The mean time of a request after its transfer. The kernel and FUSE add their own.
    pub latency: Duration,
    /// The latency's 99th percentile, in percent of its median. Above 100, each request draws its
    /// latency from a log-normal distribution, so requests complete out of order.
    pub p99_percent: u32,
    /// The seed of those latencies.
    pub seed: u32,
    /// The most requests per second, at least 1.
    pub requests_per_s: u32,
    /// The bandwidth in MB/s, at least 1.
    pub mb_per_s: u32,
    /// The time of a cache flush. A device without a volatile cache gets no flushes.
    pub flush: Option<Duration>,
}

impl Model {
    /// A server's drive with power-loss protection.
    pub const SERVER: Self = Self {
        latency: Duration::from_micros(100),
        p99_percent: 100,
        seed: 0,
        requests_per_s: 200_000,
        mb_per_s: 2_000,
        flush: None,
    };

    /// A basic cloud volume.
    pub const BASIC: Self = Self {
        latency: Duration::from_millis(1),
        p99_percent: 100,
        seed: 0,
        requests_per_s: 3_000,
        mb_per_s: 125,
        flush: None,
    };

    /// A basic cloud volume with a long latency that varies.
    pub const UNEVEN: Self =
        Self { latency: Duration::from_millis(20), p99_percent: 320, ..Self::BASIC };
}

impl FromStr for Model {
    type Err = String;

    /// Reads a name and figures that replace its own, such as `basic,latency_us=5000,mb_per_s=25`.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = text.split(',');
        let mut model = match words.next() {
            Some("server") => Self::SERVER,
            Some("basic") => Self::BASIC,
            Some("uneven") => Self::UNEVEN,
            _ => return Err("a device starts with `server`, `basic` or `uneven`".to_owned()),
        };
        let micros = |value: u32| Duration::from_micros(value.into());
        for word in words {
            match word.split_once('=').map(|(name, value)| (name, value.parse())) {
                Some(("latency_us", Ok(value))) => model.latency = micros(value),
                Some(("p99_percent", Ok(value @ 100..))) => model.p99_percent = value,
                Some(("seed", Ok(value))) => model.seed = value,
                Some(("flush_us", Ok(value))) => model.flush = Some(micros(value)),
                Some(("requests_per_s", Ok(value @ 1..))) => model.requests_per_s = value,
                Some(("mb_per_s", Ok(value @ 1..))) => model.mb_per_s = value,
                _ => {
                    return Err(format!(
                        "cannot use {word:?}; set latency_us, flush_us, requests_per_s, mb_per_s \
                         or seed to a positive integer, or p99_percent to 100 or more"
                    ));
                }
            }
        }
        Ok(model)
    }
}

impl fmt::Display for Model {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { latency, p99_percent, seed, requests_per_s, mb_per_s, flush } = self;
        write!(out, "imitated device: {latency:?}")?;
        if *p99_percent > 100 {
            write!(out, " (p99 at {p99_percent} % of the median, seed {seed})")?;
        }
        write!(out, ", {requests_per_s} requests/s, {mb_per_s} MB/s, ")?;
        match flush {
            Some(time) => write!(out, "flushes of {time:?}"),
            None => out.write_str("no volatile cache"),
        }
    }
}

/// The times until which the two limits are used up, since the device was created.
pub(super) struct Schedule {
    model: Model,
    requests_until: Duration,
    bytes_until: Duration,
    last_completion: Duration,
    random: Random,
}

impl Schedule {
    pub(super) fn new(model: Model) -> Self {
        Self {
            model,
            requests_until: Duration::ZERO,
            bytes_until: Duration::ZERO,
            last_completion: Duration::ZERO,
            random: Random::new(model.seed.into()),
        }
    }

    /// When a read or write that arrives `now` completes.
    pub(super) fn transfer(&mut self, now: Duration, bytes: u32) -> Duration {
        let Model { requests_per_s, mb_per_s, .. } = self.model;
        let admitted = self.requests_until.max(now.saturating_sub(BURST));
        self.requests_until = admitted + Duration::from_secs(1) / requests_per_s;
        let transfer = Duration::from_micros(bytes.into()) / mb_per_s;
        self.bytes_until = self.bytes_until.max(admitted).max(now) + transfer;
        let completion = self.bytes_until + self.draw_latency();
        self.last_completion = self.last_completion.max(completion);
        completion
    }

    /// Uses the Box-Muller transform. Subtracting half of the variance keeps the model's mean.
    fn draw_latency(&mut self) -> Duration {
        let sigma = (f64::from(self.model.p99_percent) / 100.0).ln() / NORMAL_P99;
        let mut uniform = || (self.random.bits() | 1) as f64 / u64::MAX as f64;
        let normal = (-2.0 * uniform().ln()).sqrt() * (TAU * uniform()).cos();
        self.model.latency.mul_f64((sigma * normal - sigma * sigma / 2.0).exp())
    }

    /// The same for a flush, during which nothing is transferred. It overtakes no request.
    pub(super) fn flush(&mut self, now: Duration) -> Duration {
        self.bytes_until = self.bytes_until.max(now) + self.model.flush.unwrap_or_default();
        self.bytes_until.max(self.last_completion)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ms in which an idle basic volume completes requests that arrive together.
    fn basic_ms(requests: usize, bytes: u32) -> u128 {
        let (mut schedule, now) = (Schedule::new(Model::BASIC), Duration::from_secs(60));
        let last = (0..requests).map(|_| schedule.transfer(now, bytes)).max();
        (last.expect("there are requests") - now).as_millis()
    }

    #[test]
    fn requests_run_in_parallel_up_to_either_limit() {
        assert_eq!((basic_ms(1, 4096), basic_ms(16, 4096)), (1, 1));
        assert_eq!(basic_ms(3_030, 4096), 1_000);
        assert_eq!(basic_ms(125, 1_000_000), 1_001);
    }

    #[test]
    fn an_uneven_latency_has_its_mean_and_its_p99_and_repeats_with_its_seed() {
        let draw = |seed| {
            let mut schedule = Schedule::new(Model { seed, ..Model::UNEVEN });
            let arrivals = (0..20_000).map(Duration::from_millis);
            arrivals.map(|now| schedule.transfer(now, 0) - now).collect::<Vec<_>>()
        };
        let mut latencies = draw(1);
        assert!(latencies == draw(1) && latencies != draw(2));
        latencies.sort_unstable();
        let mean_us = latencies.iter().sum::<Duration>().as_micros() / 20_000;
        let ratio = latencies[19_800].div_duration_f64(latencies[10_000]);
        assert!((19_700..20_300).contains(&mean_us), "{mean_us}");
        assert!((3.05..3.35).contains(&ratio), "{ratio}");
    }

    #[test]
    fn figures_replace_those_of_a_named_device() {
        assert_eq!("basic,mb_per_s=25".parse(), Ok(Model { mb_per_s: 25, ..Model::BASIC }));
        assert_eq!("basic,latency_us=20000,p99_percent=320".parse(), Ok(Model::UNEVEN));
        assert!("uneven,p99_percent=99".parse::<Model>().is_err());
        for wrong in ["", "fast", "basic,", "basic,mb_per_s=0", "server,latency_us=-1"] {
            assert!(wrong.parse::<Model>().is_err(), "{wrong}");
        }
    }
}
