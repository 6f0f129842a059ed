//! Partitions that are assigned and not served, so that the caller is told once what is waited for.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{error::ClientError, links::BACKOFF_MAX_MS};

/// Since when partitions have not been served, by topic and index.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    since: HashMap<(Arc<str>, i32), Instant>,
    tell: Option<fn(&ClientError)>,
    is_told: bool,
}

impl Outages {
    /// Lets `tell` know why a partition has not been served for more than a second; once until all
    /// of them are served again.
    pub(crate) fn on_long_wait(&mut self, tell: fn(&ClientError)) {
        self.tell = Some(tell);
    }

    /// A partition was asked for in vain, at `now`.
    pub(crate) fn note(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        error: &ClientError,
        now: Instant,
    ) {
        let since = *self.since.entry((topic.clone(), partition)).or_insert(now);
        let waited = now.saturating_duration_since(since);
        if waited >= Duration::from_millis(BACKOFF_MAX_MS)
            && !self.is_told
            && let Some(tell) = self.tell
        {
            self.is_told = true;
            tell(error);
        }
    }

    /// Whether this partition is not served.
    pub(crate) fn contains(&self, key: &(Arc<str>, i32)) -> bool {
        self.since.contains_key(key)
    }

    /// Forgets a partition that is served.
    pub(crate) fn served(&mut self, topic: &str, partition: i32) {
        if !self.since.is_empty() {
            self.since.remove(&(topic.into(), partition));
            self.is_told &= !self.since.is_empty();
        }
    }

    /// Forgets the partitions that are served, or nobody's concern any more.
    pub(crate) fn end(&mut self, is_over: impl Fn(&str, i32) -> bool) {
        self.since.retain(|(topic, partition), _| !is_over(topic, *partition));
        self.is_told &= !self.since.is_empty();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local! {
        static TOLD: Cell<usize> = const { Cell::new(0) };
    }

    #[test]
    fn what_lasts_is_told_once_until_all_is_served_again() {
        let mut outages = Outages::default();
        outages.on_long_wait(|_| TOLD.set(TOLD.get() + 1));
        let (topic, error) = (Arc::from("t"), ClientError::invalid("no leader"));
        let start = Instant::now();
        let note = |outages: &mut Outages, partition, after_ms| {
            outages.note(&topic, partition, &error, start + Duration::from_millis(after_ms));
            TOLD.get()
        };
        assert_eq!(note(&mut outages, 0, 0), 0);
        assert_eq!(note(&mut outages, 1, 900), 0);
        assert_eq!(note(&mut outages, 0, 1_000), 1);
        outages.end(|_, partition| partition == 0);
        assert_eq!(note(&mut outages, 1, 2_000), 1, "the other is still waited for");
        outages.end(|_, _| true);
        assert_eq!(note(&mut outages, 1, 3_000), 1, "another outage begins");
        assert_eq!(note(&mut outages, 1, 4_000), 2);
    }
}
