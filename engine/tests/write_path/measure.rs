//! Runs loads on a node, and sums up what the producers and the device have seen.

use std::{fmt, rc::Rc, time::Duration};

use crate::{
    executor::nanos,
    node::{Acknowledged, Load, Node},
};

/// Many producers whose keys spread two records over each of many partitions.
pub(crate) const KEYED: Load = Load {
    topics: 1,
    logs: 192,
    batches: 32,
    batch_bytes: 1_080,
    producers: 48,
    in_flight: 5,
    requests_per_s: None,
    is_synced: true,
};
/// Full batches for a thousand partitions.
pub(crate) const WIDE: Load =
    Load { logs: 1_000, batches: 60, batch_bytes: 15_500, producers: 12, ..KEYED };
pub(crate) const ONE_PRODUCER: Load = Load { logs: 12, batches: 12, producers: 1, ..WIDE };
/// A quiet topic.
pub(crate) const LIGHT: Load = Load {
    logs: 1,
    batches: 1,
    batch_bytes: 200,
    producers: 4,
    requests_per_s: Some(100),
    ..KEYED
};

#[derive(Clone, Copy, Default)]
pub(crate) struct Seen {
    pub mb_per_s: f64,
    pub median_ms: f64,
    pub p99_ms: f64,
}

pub(crate) struct Outcome {
    /// What each load has seen.
    pub loads: Vec<Seen>,
    /// The device's bytes for each acknowledged byte, and its requests for each of the producers'.
    pub amplification: f64,
    pub requests_per_request: f64,
    /// The same for the bytes of journals, and for zeros.
    pub journaled: f64,
    pub zeros: f64,
    requests_per_s: f64,
    cores: f64,
    admission_mb: f64,
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Seen { mb_per_s, median_ms, p99_ms } in &self.loads {
            write!(out, "{mb_per_s:6.1} MB/s, median {median_ms:7.2} ms, p99 {p99_ms:7.2} ms; ")?;
        }
        let Self { amplification, requests_per_s, cores, admission_mb, .. } = self;
        write!(
            out,
            "{amplification:.2} bytes per byte ({:.2} in journals, {:.2} zeros), ",
            self.journaled, self.zeros
        )?;
        write!(out, "{requests_per_s:5.0} requests/s, ")?;
        write!(out, "{cores:.2} cores, {admission_mb:.0} MB admitted")
    }
}

/// A node under its loads.
pub(crate) struct Run {
    pub node: Node,
    loads: Vec<(Load, Rc<Acknowledged>)>,
}

impl Run {
    pub(crate) fn start(node: Node, loads: &[Load]) -> Self {
        let mut run = Self { node, loads: Vec::new() };
        run.replace_loads(loads);
        run
    }

    pub(crate) fn replace_loads(&mut self, loads: &[Load]) {
        self.loads.iter().for_each(|(_, old)| old.is_stopped.set(true));
        self.loads = loads.iter().copied().zip(self.node.start(loads)).collect();
    }

    /// Lets `warm_up_s` pass, and measures the next `seconds`.
    pub(crate) fn measure(&self, warm_up_s: f64, seconds: f64) -> Outcome {
        let Node { world, file_system, .. } = &self.node;
        world.run(Duration::from_secs_f64(warm_up_s));
        self.loads.iter().for_each(|(_, load)| drop(load.latencies_ns.take()));
        let before = file_system.counters();
        let busy_ns = world.busy_ns();
        let duration = Duration::from_secs_f64(seconds);
        world.run(duration);
        let after = file_system.counters();
        let requests = (after.requests + after.flushes - before.requests - before.flushes) as f64;
        let count: usize = self.loads.iter().map(|(_, it)| it.latencies_ns.borrow().len()).sum();
        let loads: Vec<_> = self.loads.iter().map(|(load, it)| seen(*load, it, seconds)).collect();
        let bytes = loads.iter().map(|it| it.mb_per_s).sum::<f64>() * 1e6 * seconds;
        Outcome {
            loads,
            amplification: (after.bytes - before.bytes) as f64 / bytes,
            journaled: (after.journal_bytes - before.journal_bytes) as f64 / bytes,
            zeros: (after.zero_bytes - before.zero_bytes) as f64 / bytes,
            requests_per_request: requests / count as f64,
            requests_per_s: requests / seconds,
            cores: (world.busy_ns() - busy_ns) as f64 / nanos(duration) as f64,
            admission_mb: self.node.admission_bytes() as f64 / 1e6,
        }
    }
}

fn seen(load: Load, acknowledged: &Acknowledged, seconds: f64) -> Seen {
    let mut latencies_ns = acknowledged.latencies_ns.take();
    latencies_ns.sort_unstable();
    let ms = |percent: usize| {
        let latency_ns = latencies_ns.get(latencies_ns.len() * percent / 100);
        latency_ns.map_or(f64::INFINITY, |ns| *ns as f64 / 1e6)
    };
    let mb_per_s = (latencies_ns.len() * load.request_bytes()) as f64 / 1e6 / seconds;
    Seen { mb_per_s, median_ms: ms(50), p99_ms: ms(99) }
}
