//! Reads the shards' counters at an exact point of a test.

use std::time::Instant;

use millrace_tests::{broker::Options, cluster::eventually, port::free_port};

pub(crate) const MESSAGES: &str = "millrace_shard_messages_total";
pub(crate) const VISITS: &str = "millrace_shard_partition_visits_total";
pub(crate) const WATCHERS: &str = "millrace_shard_watching_consumers";

pub(crate) struct Counters {
    listener: String,
}

impl Counters {
    /// Consumer lag is not measured, because that would send messages between shards.
    pub(crate) fn settings(&self) -> [(&str, &str); 2] {
        [("millrace.metrics.listener", &self.listener), ("millrace.metrics.lag.interval.ms", "0")]
    }

    pub(crate) fn on_free_port() -> Self {
        Self { listener: format!("127.0.0.1:{}", free_port()) }
    }

    pub(crate) fn enable(options: Options) -> (Options, Self) {
        let counters = Self::on_free_port();
        (counters.settings().iter().fold(options, |all, it| all.with(it.0, it.1)), counters)
    }

    /// The sums over all shards. A report has its time from just after its counts, so this waits
    /// for two reports of each shard.
    pub(crate) fn now<const N: usize>(&self, names: [&str; N]) -> [u64; N] {
        self.next_page();
        let page = self.next_page();
        let count = |it: &str| it.parse::<u64>().expect(it);
        names.map(|name| values(&page, name).map(count).sum())
    }

    /// The requests of one API that have been answered.
    pub(crate) fn requests(&self, api: &str) -> u64 {
        self.next_page();
        let page = self.next_page();
        let of_api = page.lines().filter(|it| it.contains(&format!("api=\"{api}\"")));
        let counts = of_api.flat_map(|it| values(it, "millrace_request_duration_seconds_count"));
        counts.map(|it| it.parse::<u64>().expect(it)).sum()
    }

    /// The highest value of any shard.
    pub(crate) fn highest(&self, name: &str) -> u64 {
        self.next_page();
        let page = self.next_page();
        values(&page, name).map(|it| it.parse().expect(it)).max().expect(name)
    }

    fn next_page(&self) -> String {
        let asked = Instant::now();
        eventually("each shard reports", || {
            let waited = asked.elapsed().as_secs_f64();
            let page = minreq::get(format!("http://{}/metrics", self.listener)).send().ok()?;
            let page = page.as_str().expect("text").to_owned();
            let ages = values(&page, "millrace_shard_report_age_seconds");
            let oldest = ages.map(|it| it.parse::<f64>().expect(it)).reduce(f64::max)?;
            (oldest < waited).then_some(page)
        })
    }
}

fn values<'a>(page: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    page.lines().filter_map(move |it| it.strip_prefix(name)?.strip_prefix('{')?.rsplit(' ').next())
}
