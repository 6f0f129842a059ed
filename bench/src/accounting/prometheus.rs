//! What a broker or its exporter says of itself in Prometheus's text format, once a second.

use std::{
    collections::BTreeMap,
    io,
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_client::{
    error::{ClientError, Result},
    get_page,
};
use serde::{Deserialize, Serialize};

use crate::{result::Lineup, secrets::hidden};

/// The longest page that is read, and how long it may take.
const PAGE_BYTES: usize = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Values by the name that they were asked for by.
pub(crate) type Metrics = BTreeMap<String, f64>;

/// A page, and what is wanted of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    /// `http://HOST:PORT/PATH`.
    pub(crate) url: String,
    /// Series with their labels as the page has them, or metrics, whose series are added up.
    pub(crate) names: Vec<String>,
}

/// A thread of its own, so that a slow page delays no other sample; it ends with this value.
#[derive(Debug)]
pub(crate) struct Scraper {
    stop: mpsc::SyncSender<()>,
    thread: JoinHandle<Vec<Metrics>>,
}

impl Endpoint {
    /// The endpoint of `--prometheus`.
    pub(crate) fn of(lineup: &Lineup) -> Option<Self> {
        Some(Self { url: lineup.prometheus.clone()?, names: lineup.metrics.clone() })
    }

    /// Fails unless the page has all metrics.
    pub(crate) fn check(&self) -> Result<()> {
        let url = hidden(&self.url);
        let failed = |reason: String| ClientError::invalid(format!("--prometheus {url}: {reason}"));
        let found = self.scrape().map_err(|error| failed(error.to_string()))?;
        let missing = self.names.iter().find(|name| !found.contains_key(*name));
        missing.map_or(Ok(()), |name| Err(failed(format!("the endpoint has no metric {name}"))))
    }

    /// Those of the values that the page has now.
    ///
    /// # Errors
    /// When it cannot be had.
    pub(crate) fn scrape(&self) -> io::Result<Metrics> {
        let page = get_page(&self.url, TIMEOUT, PAGE_BYTES)?;
        Ok(values(&String::from_utf8_lossy(&page), &self.names))
    }

    /// Scrapes at the end of each second from `start` on.
    pub(crate) fn watch(self, start: Instant) -> Scraper {
        let (stop, stopped) = mpsc::sync_channel(0);
        let thread = thread::spawn(move || {
            let second = |number| {
                let left = start + Duration::from_secs(number) - Instant::now();
                let goes_on = stopped.recv_timeout(left) == Err(RecvTimeoutError::Timeout);
                let in_time = || (!left.is_zero()).then(|| self.scrape().ok()).flatten();
                goes_on.then(|| in_time().unwrap_or_default())
            };
            (1..).map_while(second).collect()
        });
        Scraper { stop, thread }
    }
}

impl Scraper {
    /// The values of each second; none of one whose scrape failed or was crowded out.
    pub(crate) fn finish(self) -> Vec<Metrics> {
        drop(self.stop);
        self.thread.join().unwrap_or_default()
    }
}

fn values(page: &str, names: &[String]) -> Metrics {
    let sum = |name: &String| {
        let rests = page.lines().filter_map(|line| line.strip_prefix(name.as_str()));
        let values = rests.filter(|rest| rest.starts_with(['{', ' ', '\t'])).filter_map(|rest| {
            rest.rsplit('}').next()?.split_whitespace().next()?.parse::<f64>().ok()
        });
        let sum = values.reduce(|sum, value| sum + value).filter(|sum| sum.is_finite());
        Some((name.clone(), sum?))
    };
    names.iter().filter_map(sum).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_a_metric_add_up_and_one_can_be_named() {
        let page = "# TYPE a gauge\na{t=\"x } y\"} 1.5 1700000\na{t=\"z\"} 2e1\nab 9\nc NaN\n";
        let names = ["a", "a{t=\"z\"}", "c", "d"].map(str::to_owned);
        assert_eq!(values(page, &names).into_values().collect::<Vec<_>>(), [21.5, 20.0]);
    }
}
