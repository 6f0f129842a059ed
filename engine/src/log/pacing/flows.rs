//! Tells a volume's bulk topics from its light ones.
//!
//! A flow is a topic and not a partition, because a bulk load over a thousand partitions is light
//! in each of them. It is not a producer, because a log commits in order, and because a follower
//! must come to the same result from its appends alone.
//!
//! While no topic has a backlog, all are light. Otherwise the busiest ones are bulk. Their rate
//! decides that and not their own backlog, which being treated as bulk would keep up.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::{Rc, Weak},
};

use crate::limits::{BACKLOG_BYTES, BACKLOG_MEMORY_NS, LIGHT_TOPIC_BYTES, LIGHT_TOPIC_RATIO};

/// The flows of one volume.
#[derive(Default)]
pub(crate) struct Flows {
    by_topic: RefCell<BTreeMap<Rc<str>, Weak<Flow>>>,
    /// The number of the current period. Recent bytes are halved in each.
    period: Cell<u64>,
    /// The first period in which the last backlog is forgotten.
    calm_from: Cell<u64>,
    /// The recent bytes of the busiest flow.
    most_bytes: Cell<u64>,
}

/// The appends of one topic's logs on one volume.
pub(crate) struct Flow {
    all: Rc<Flows>,
    topic: Rc<str>,
    /// A period, and the recent bytes in it.
    recent: Cell<(u64, u64)>,
    bytes_since_commit: Cell<u64>,
}

fn halved(bytes: u64, times: u64) -> u64 {
    bytes >> times.min(63)
}

impl Flows {
    /// The flow of the log with this directory name.
    pub(crate) fn of(self: &Rc<Self>, name: &str) -> Rc<Flow> {
        let topic: Rc<str> = name.rsplit_once('-').map_or(name, |(topic, _)| topic).into();
        let mut by_topic = self.by_topic.borrow_mut();
        let known = by_topic.entry(topic.clone()).or_default();
        known.upgrade().unwrap_or_else(|| {
            let (recent, bytes_since_commit) = Default::default();
            let flow = Rc::new(Flow { all: self.clone(), topic, recent, bytes_since_commit });
            *known = Rc::downgrade(&flow);
            flow
        })
    }

    /// Lets time pass. Commits call this, so that an append reads no clock.
    pub(crate) fn advance(&self, now_ns: u64) {
        let period = (now_ns / BACKLOG_MEMORY_NS).max(self.period.get());
        let passed = period - self.period.replace(period);
        self.most_bytes.update(|bytes| halved(bytes, passed));
    }
}

impl Flow {
    fn recent_bytes(&self) -> u64 {
        let (period, bytes) = self.recent.get();
        halved(bytes, self.all.period.get() - period)
    }

    pub(crate) fn count_append(&self, bytes: u64, now_ns: impl FnOnce() -> u64) {
        let (all, before) = (&self.all, self.bytes_since_commit.get());
        self.bytes_since_commit.set(before + bytes);
        if (before + bytes) / BACKLOG_BYTES > before / BACKLOG_BYTES {
            all.advance(now_ns());
            all.calm_from.set(all.period.get() + 2);
        }
        let recent_bytes = self.recent_bytes() + bytes;
        self.recent.set((all.period.get(), recent_bytes));
        all.most_bytes.update(|most| most.max(recent_bytes));
    }

    /// Notes that one of its logs has acknowledged appends.
    pub(crate) fn note_commit(&self) {
        self.bytes_since_commit.set(0);
    }

    pub(crate) fn is_bulk(&self) -> bool {
        self.all.period.get() < self.all.calm_from.get()
            && self.recent_bytes()
                > LIGHT_TOPIC_BYTES.max(self.all.most_bytes.get() / LIGHT_TOPIC_RATIO)
    }
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.all.by_topic.borrow_mut().remove(&self.topic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_topics_are_bulk_while_one_has_a_backlog() {
        let flows = Rc::<Flows>::default();
        let wide: Vec<_> = (0..1_000).map(|index| flows.of(&format!("a-b-{index}"))).collect();
        let quiet = flows.of("a-0");
        let run = |second: u64, appends_per_commit: usize| {
            flows.advance(second * BACKLOG_MEMORY_NS);
            quiet.count_append(10_000, || second * BACKLOG_MEMORY_NS);
            for logs in wide.chunks(appends_per_commit) {
                logs.iter().for_each(|it| it.count_append(1_000, || second * BACKLOG_MEMORY_NS));
                logs[0].note_commit();
            }
            (wide[7].is_bulk(), quiet.is_bulk())
        };
        assert_eq!([run(1, 10), run(2, 500)], [(false, false), (true, false)]);
        assert_eq!([run(3, 10), run(4, 10)], [(true, false), (false, false)]);
        drop(wide);
        assert_eq!(flows.by_topic.borrow().len(), 1);
    }
}
