//! What records really waited, kept one by one, to hold published figures against; and a server in
//! virtual time of which that is known.

use std::time::Duration;

use super::{Times, Way};
use crate::{
    arrivals::{Arrivals, Shape},
    latency::microseconds,
    random::Random,
    result::Latency,
};

const MS: Duration = Duration::from_millis(1);

/// A percentile may be off by the larger of this share and these microseconds.
const OFF_SHARE: f64 = 0.01;
const OFF_US: f64 = 20.0;

/// Every wait by a server's own clock, in microseconds, ascending.
pub(crate) struct Truth(Vec<f64>);

impl Truth {
    /// Of `waits`, in any order.
    pub(crate) fn of(waits: impl Iterator<Item = Duration>) -> Self {
        let mut waits: Vec<f64> = waits.map(microseconds).collect();
        waits.sort_by(f64::total_cmp);
        Self(waits)
    }

    /// Of a load in virtual time.
    pub(crate) fn of_ways(ways: &[Way]) -> Self {
        Self::of(ways.iter().map(|way| way.acknowledged - way.due))
    }

    /// The count, and each percentile up to that beyond which lies one record in `one_in`, as a
    /// line of text and whether it is near enough.
    pub(crate) fn compare(&self, reported: &Latency, one_in: usize) -> Vec<(String, bool)> {
        let count = self.0.len();
        let figures = [
            ("p50", 2, reported.p50),
            ("p90", 10, reported.p90),
            ("p99", 100, reported.p99),
            ("p99.9", 1_000, reported.p99_9),
            ("p99.99", 10_000, reported.p99_99),
            ("max", usize::MAX, reported.max),
        ];
        let figures = figures.into_iter().filter(|it| it.1 <= one_in).map(|(name, one_in, us)| {
            let true_us = self.0.iter().nth_back(count / one_in).copied().unwrap_or(f64::NAN);
            let us = us.unwrap_or(f64::NAN);
            let is_near = (us - true_us).abs() <= (true_us * OFF_SHARE).max(OFF_US);
            (format!("{name} {us:.0} us, by the server {true_us:.0} us"), is_near)
        });
        let counted = format!("{} records, by the server {count}", reported.count);
        std::iter::once((counted, reported.count == count as u64)).chain(figures).collect()
    }
}

/// Records that wait for acknowledgement before the load generator is held up.
const IN_FLIGHT: usize = 200;

/// A server that takes records one by one: mostly quick, with a long tail, and standing still
/// twice.
struct Server {
    random: Random,
    free: Duration,
}

impl Server {
    /// When a record that arrives then is answered.
    fn answer(&mut self, arrival: Duration) -> Duration {
        let mut begin = self.free.max(arrival);
        for (from, length) in [(MS * 4_000, MS * 900), (MS * 11_000, MS * 40)] {
            if begin >= from && begin < from + length {
                begin = from + length;
            }
        }
        self.free = begin + MS / 100 + (MS / 100).mul_f64(-self.random.share().ln());
        self.free
    }
}

/// The way of each record of a run at 10,000 records/s.
pub(crate) fn virtual_load() -> Vec<Way> {
    let shape = Shape::Poisson { rate: 10_000.0, seed: 3 };
    let arrivals = Arrivals { end: MS * 20_000, producers: 1, shape };
    let mut server = Server { random: Random::new(5), free: Duration::ZERO };
    let mut ways: Vec<Way> = Vec::new();
    for due in arrivals.of_producer(0) {
        // As with `buffer.memory`: a full buffer holds up who wants to send.
        let buffer_free_at =
            ways.len().checked_sub(IN_FLIGHT).map_or(Duration::ZERO, |at| ways[at].acknowledged);
        let before = ways.last().map_or(Duration::ZERO, |way| way.accepted);
        let handed = due.max(before);
        let accepted = handed.max(buffer_free_at);
        let (closed, sent) = (accepted + MS / 50, accepted + MS / 40);
        ways.push(Way { due, handed, accepted, closed, sent, acknowledged: server.answer(sent) });
    }
    ways
}

/// What would be published of these records.
pub(crate) fn published(ways: impl IntoIterator<Item = Way>) -> Latency {
    let mut times = Times::default();
    ways.into_iter().for_each(|way| times.record(&way));
    times.ack.published()
}
