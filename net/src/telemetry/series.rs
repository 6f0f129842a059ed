//! The last values of each client, with an expiry and a limit on the number of series.

use std::{collections::BTreeMap, time::Instant};

/// These attributes become labels of their own. The others share the label `attributes`.
const LABELS: [&str; 8] = [
    "client_rack",
    "group_id",
    "node_id",
    "partition",
    "task_id",
    "thread_id",
    "topic",
    "transactional_id",
];

type Labels = Vec<(&'static str, String)>;

/// What tells the series of one client apart.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Series {
    labels: Labels,
    is_counter: bool,
}

impl Series {
    pub(super) fn new(
        name: &str,
        is_counter: bool,
        mut attributes: BTreeMap<String, String>,
    ) -> Self {
        let mut labels = vec![("metric", name.to_owned())];
        labels.extend(LABELS.into_iter().filter_map(|it| Some((it, attributes.remove(it)?))));
        let others: Vec<_> =
            attributes.iter().map(|(key, value)| format!("{key}={value}")).collect();
        labels.extend((!others.is_empty()).then(|| ("attributes", others.join(","))));
        Self { labels, is_counter }
    }
}

/// The values of one push, and how many of its data points exceeded a limit.
#[derive(Default)]
pub(crate) struct Values {
    series: BTreeMap<Series, f64>,
    dropped: u64,
}

impl Values {
    pub(super) fn insert(&mut self, series: Series, value: f64) {
        self.series.insert(series, value);
    }

    pub(super) fn count_dropped(&mut self) {
        self.dropped += 1;
    }

    pub(super) fn len(&self) -> usize {
        self.series.len()
    }
}

/// A client. The user is part of it, so that no user can replace the values of another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sender {
    pub(crate) user: String,
    pub(crate) client_id: String,
    pub(crate) instance_id: String,
}

pub(crate) struct Push {
    pub(crate) values: Values,
    pub(crate) expires: Instant,
}

/// The last push of each client.
#[derive(Default)]
pub(crate) struct ClientSeries {
    pushes: BTreeMap<Sender, Push>,
    count: usize,
    dropped: u64,
}

impl ClientSeries {
    /// Replaces a client's values, as far as all clients' series stay within `series_max`.
    pub(crate) fn insert(&mut self, sender: Sender, mut push: Push, series_max: usize) {
        self.count -= self.pushes.remove(&sender).map_or(0, |it| it.values.len());
        self.dropped += std::mem::take(&mut push.values.dropped);
        while self.count + push.values.len() > series_max && push.values.series.pop_last().is_some()
        {
            self.dropped += 1;
        }
        if !push.values.series.is_empty() {
            self.count += push.values.len();
            self.pushes.insert(sender, push);
        }
    }

    pub(crate) fn merge(&mut self, newer: Self, series_max: usize) {
        self.dropped += newer.dropped;
        for (sender, push) in newer.pushes {
            self.insert(sender, push, series_max);
        }
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.pushes.retain(|_, push| push.expires > now);
        self.count = self.pushes.values().map(|push| push.values.len()).sum();
    }

    /// Whether it has nothing to report.
    pub(crate) fn is_empty(&self) -> bool {
        self.pushes.is_empty() && self.dropped == 0
    }

    pub(crate) fn clients(&self) -> usize {
        self.pushes.len()
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// All counters, or all gauges.
    pub(crate) fn series(&self, counters: bool) -> impl Iterator<Item = (Labels, f64)> {
        self.pushes.iter().flat_map(move |(sender, push)| {
            let wanted = push.values.series.iter().filter(move |it| it.0.is_counter == counters);
            wanted.map(move |(series, value)| {
                let client = [
                    ("user", sender.user.clone()),
                    ("client_id", sender.client_id.clone()),
                    ("client_instance_id", sender.instance_id.clone()),
                ];
                (series.labels.iter().cloned().chain(client).collect(), *value)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_expired_client_makes_room_for_another() {
        let (mut all, now) = (ClientSeries::default(), Instant::now());
        let push = |all: &mut ClientSeries, client: &str, seconds| {
            let mut values = Values::default();
            for name in ["a", "b"] {
                values.insert(Series::new(name, false, BTreeMap::new()), 1.0);
            }
            let [user, client_id, instance_id] = [client; 3].map(str::to_owned);
            let expires = now + Duration::from_secs(seconds);
            all.insert(Sender { user, client_id, instance_id }, Push { values, expires }, 3);
            (all.clients(), all.series(false).count(), all.dropped())
        };
        assert_eq!(push(&mut all, "first", 1), (1, 2, 0));
        assert_eq!(push(&mut all, "second", 9), (2, 3, 1));
        assert_eq!(push(&mut all, "first", 1), (2, 3, 1));
        all.expire(now + Duration::from_secs(1));
        assert_eq!(push(&mut all, "second", 9), (1, 2, 1));
    }
}
