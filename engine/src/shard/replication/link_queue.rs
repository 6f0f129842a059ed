//! Keeps the queue of a replication link short. There is no I/O here.
//!
//! A follower returns credit as soon as it has appended some bytes, so the time until then is the
//! round trip plus all queues on the way: our buffers, the sockets, routers and proxies. By
//! Little's law, that time and the bytes in flight give the link's rate. The limit is what the link
//! carries in a round trip and a short time, plus one frame. As in FAST TCP, that constant part
//! lets all shards and nodes that share a bottleneck approach equal rates. The same rule limits
//! the sum of all links to a follower.

use std::{collections::VecDeque, sync::Arc};

use super::link_turns::LinkTurns;
use crate::{
    io::shared_link::SharedLink,
    limits::{
        LINK_QUEUE_BYTES, LINK_QUEUE_NS, LINK_SHORT_QUEUE_NS, PEER_FRAME_RECORD_BYTES,
        PROTECTION_NS, REPLICATION_READ_BYTES, REPLICATION_WINDOW_BYTES_MAX,
    },
};

/// The bytes of one write to the link.
#[derive(Clone, Copy, Default)]
struct Round {
    bytes: usize,
    /// Those of them that a high watermark waits for, and those of light topics.
    awaited_bytes: usize,
    light_bytes: usize,
    /// The bytes in flight then, including these: on this link, and on all to its follower.
    depth: usize,
    shared_depth: usize,
    sent_ns: u64,
}

/// The payload bytes of one link for which the follower has not returned credit.
pub(super) struct LinkQueue {
    sent: VecDeque<Round>,
    /// The credit that has come for the oldest round.
    returned_bytes: usize,
    next: Round,
    bytes: usize,
    awaited_bytes: usize,
    light_bytes: usize,
    limit: usize,
    turns: LinkTurns,
    protected_until_ns: u64,
}

impl LinkQueue {
    pub(super) fn new() -> Self {
        Self {
            sent: VecDeque::new(),
            returned_bytes: 0,
            next: Round::default(),
            bytes: 0,
            awaited_bytes: 0,
            light_bytes: 0,
            limit: REPLICATION_READ_BYTES,
            turns: LinkTurns::new(Arc::default()),
            protected_until_ns: 0,
        }
    }

    /// The bytes in flight.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The other lanes send while less than this is in flight.
    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    /// Whether light topics may exceed the limit. What is light for a disk can still fill a link.
    pub(super) fn lets_light_topics_pass(&self) -> bool {
        self.light_bytes < self.limit / 2
    }

    /// Lets so much be in flight that any follower returns credit.
    pub(super) fn open_for_old_follower(&mut self) {
        self.limit = self.limit.max(REPLICATION_READ_BYTES);
    }

    /// The most bytes that one partition sends in its turn.
    pub(super) fn turn_bytes(&self) -> usize {
        (self.limit / 4).clamp(PEER_FRAME_RECORD_BYTES / 2, REPLICATION_READ_BYTES)
    }

    /// Whether producers use much of the link, so that the smallest topics should go first.
    pub(super) fn is_filled_by_producers(&self) -> bool {
        self.awaited_bytes >= self.limit / 2
    }

    /// When the oldest bytes in flight were sent.
    pub(super) fn oldest_ns(&self) -> Option<u64> {
        self.sent.front().map(|round| round.sent_ns)
    }

    /// Adds bytes to the next round.
    pub(super) fn add(&mut self, bytes: usize, is_awaited: bool) {
        let awaited_bytes = if is_awaited { bytes } else { 0 };
        self.bytes += bytes;
        self.awaited_bytes += awaited_bytes;
        self.next.bytes += bytes;
        self.next.awaited_bytes += awaited_bytes;
    }

    /// The same for a light topic.
    pub(super) fn add_light(&mut self, bytes: usize) {
        self.add(bytes, true);
        self.light_bytes += bytes;
        self.next.light_bytes += bytes;
    }

    /// Notes that the round is handed to the link.
    pub(super) fn send(&mut self, now_ns: impl FnOnce() -> u64) {
        if self.next.bytes == 0 {
            return;
        }
        let sent_ns = now_ns();
        if self.next.light_bytes > 0 {
            self.protected_until_ns = sent_ns + PROTECTION_NS;
        }
        let round = std::mem::take(&mut self.next);
        let shared_depth = self.turns.send(round.bytes, round.bytes - round.light_bytes);
        self.sent.push_back(Round { depth: self.bytes, shared_depth, sent_ns, ..round });
    }

    /// Shares its samples and its turns with the other links to its follower from now on.
    pub(super) fn share(&mut self, link: Arc<SharedLink>) {
        self.turns = LinkTurns::new(link);
        self.turns.send(self.bytes - self.next.bytes, 0);
    }

    /// See [`LinkTurns::take_turn`].
    pub(super) fn take_turn(&mut self, now_ns: impl FnOnce() -> u64) -> bool {
        self.turns.take_turn(now_ns)
    }

    /// See [`LinkTurns::tick`]. Returns since when the link waits for its turn, if the follower has
    /// made progress on any link since `recent_ns`.
    pub(super) fn tick(&mut self, is_stalled: bool, recent_ns: u64) -> Option<u64> {
        let since_ns = self.turns.tick(is_stalled)?;
        self.turns.end_wait_if_still(recent_ns);
        (!is_stalled && self.turns.shared().progress_ns() >= recent_ns).then_some(since_ns)
    }

    /// Takes credit. Returns the part that exceeds what was sent.
    pub(super) fn release(&mut self, credit: usize, now_ns: u64) -> usize {
        let bytes = credit.min(self.bytes - self.next.bytes);
        self.bytes -= bytes;
        self.returned_bytes += bytes;
        let mut shared_bytes = self.turns.release(bytes, now_ns);
        while let Some(round) = self.sent.pop_front_if(|it| it.bytes <= self.returned_bytes) {
            self.returned_bytes -= round.bytes;
            self.awaited_bytes -= round.awaited_bytes;
            self.light_bytes -= round.light_bytes;
            self.learn(round, std::mem::take(&mut shared_bytes), now_ns);
        }
        credit - bytes
    }

    fn learn(&mut self, round: Round, shared_bytes: usize, now_ns: u64) {
        let (shared, took_ns) = (self.turns.shared(), (now_ns - round.sent_ns).max(1));
        let (round_trip_ns, is_probing) = shared.round_trip().update(took_ns, now_ns);
        let sample = Sample { took_ns, round_trip_ns, is_probing };
        let fitting = sample.fitting(round.depth, now_ns < self.protected_until_ns);
        self.limit = approach(self.limit, fitting, round.bytes, round.depth);
        if shared_bytes > 0 {
            // The other links must keep the bottleneck busy while one of them starts or ends.
            let spare_bytes = 2 * round.bytes.max(REPLICATION_READ_BYTES / 2);
            let fitting = sample.fitting(round.shared_depth, false) + spare_bytes;
            let bytes = shared_bytes.max(round.bytes).min(round.shared_depth);
            shared.set_limit(approach(shared.limit(), fitting, bytes, round.shared_depth));
        }
    }
}

/// The time in which credit has come for a round, and the shortest such time.
#[derive(Clone, Copy)]
struct Sample {
    took_ns: u64,
    round_trip_ns: u64,
    is_probing: bool,
}

impl Sample {
    /// The right limit, if `depth` bytes were in flight.
    fn fitting(self, depth: usize, protects_light_topics: bool) -> usize {
        let carried_within = |ns: u64| {
            let bytes = (depth as u64).saturating_mul(ns) / self.took_ns;
            usize::try_from(bytes).unwrap_or(usize::MAX).min(REPLICATION_WINDOW_BYTES_MAX)
        };
        let most_queued = match protects_light_topics {
            true => carried_within(LINK_SHORT_QUEUE_NS).max(LINK_QUEUE_BYTES),
            false => usize::MAX,
        };
        let queued = (carried_within(LINK_QUEUE_NS) + PEER_FRAME_RECORD_BYTES).min(most_queued);
        match self.is_probing {
            true => carried_within(self.round_trip_ns / 2) + PEER_FRAME_RECORD_BYTES / 2,
            false => carried_within(self.round_trip_ns) + queued,
        }
    }
}

/// The next limit, after `bytes` of `depth` have arrived. All rounds of one round trip together
/// move it about all the way.
fn approach(limit: usize, fitting: usize, bytes: usize, depth: usize) -> usize {
    let step = fitting.abs_diff(limit) * bytes / depth;
    if fitting > limit {
        limit + step
    } else if fitting < depth {
        limit - step
    } else {
        // The link had room, and has shown only a part of its rate.
        limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Shards that start one after the other, and always have more to send over one bottleneck.
    /// Returns the share of it that each gets, and the longest queue in ms, in the last 10 s.
    fn share(
        shards: usize,
        mb_per_s: u64,
        round_trip_ms: impl Fn(u64) -> u64,
        (has_light, batch_bytes): (bool, usize),
        seconds: u64,
    ) -> (Vec<f64>, u64) {
        let mut queues: Vec<_> = (0..shards).map(|_| (LinkQueue::new(), 0)).collect();
        let link = Arc::<SharedLink>::default();
        queues.iter_mut().for_each(|(queue, _)| queue.share(link.clone()));
        let (mut due, mut busy_until_ns, mut longest_ns) = (VecDeque::new(), 0, 0);
        for now_ns in
            (0..seconds * 1_000 * MS).step_by(if mb_per_s < 100 { 1_000_000 } else { 100_000 })
        {
            let is_measured = now_ns >= (seconds - 10) * 1_000 * MS;
            while let Some((_, shard, bytes)) =
                due.pop_front_if(|it: &mut (u64, _, _)| it.0 <= now_ns)
            {
                let (queue, received): &mut (LinkQueue, usize) = &mut queues[shard];
                assert_eq!(queue.release(bytes, now_ns), 0);
                *received += if is_measured { bytes } else { 0 };
            }
            for (shard, (queue, _)) in queues.iter_mut().enumerate() {
                while now_ns >= shard as u64 * 100 * MS
                    && queue.bytes() < queue.limit()
                    && queue.take_turn(|| now_ns)
                {
                    let bytes = queue.turn_bytes().max(batch_bytes);
                    queue.add(bytes, true);
                    queue.protected_until_ns = if has_light { u64::MAX } else { 0 };
                    queue.send(|| now_ns);
                    busy_until_ns = now_ns.max(busy_until_ns) + bytes as u64 * 1_000 / mb_per_s;
                    due.push_back((busy_until_ns + round_trip_ms(now_ns / MS) * MS, shard, bytes));
                }
            }
            longest_ns =
                if is_measured { longest_ns } else { 0 }.max(busy_until_ns.saturating_sub(now_ns));
        }
        let shares = queues.iter().map(|(_, bytes)| *bytes as f64 / 1e7 / mb_per_s as f64);
        (shares.collect(), longest_ns / MS)
    }

    #[test]
    fn shards_fill_a_link_together_and_keep_its_queue_short() {
        for (shards, mb_per_s, round_trip_ms, has_light, most_ms) in [
            (1, 3, 30, false, 350),
            (4, 3, 300, true, 700),
            (4, 12, 30, true, 350),
            (32, 12, 2, false, 250),
            (4, 125, 150, true, 60),
            (1, 2_000, 0, true, 6),
            (8, 1_000, 80, false, 250),
        ] {
            let (shares, queue_ms) = share(shards, mb_per_s, |_| round_trip_ms, (has_light, 0), 30);
            let case = format!("{mb_per_s} MB/s, {round_trip_ms} ms: {shares:.2?}, {queue_ms} ms");
            assert!(shares.iter().sum::<f64>() > 0.95 && queue_ms <= most_ms, "{case}");
            assert!(shares.iter().all(|it| *it * shards as f64 > 0.2), "{case}");
        }
    }

    #[test]
    fn many_shards_with_large_batches_queue_only_a_few_of_them() {
        for (shards, mb_per_s, round_trip_ms, seconds, most_ms) in [
            (32, 12, 30, 30, 450),
            (32, 12, 30, 600, 800),
            (128, 25, 150, 40, 350),
            (64, 1_000, 80, 20, 150),
        ] {
            let (shares, queue_ms) =
                share(shards, mb_per_s, |_| round_trip_ms, (false, 1_000_000), seconds);
            let case = format!("{mb_per_s} MB/s, {round_trip_ms} ms: {shares:.2?}, {queue_ms} ms");
            assert!(shares.iter().sum::<f64>() > 0.95 && queue_ms <= most_ms, "{case}");
            assert!(shares.iter().all(|it| *it * shards as f64 > 0.2), "{case}");
        }
    }

    #[test]
    fn a_backlog_of_an_hour_has_no_longer_queue_and_a_longer_route_is_noticed() {
        let (shares, queue_ms) = share(8, 12, |_| 30, (false, 0), 3_600);
        assert!(shares.iter().sum::<f64>() > 0.9 && queue_ms <= 450, "{shares:.2?}, {queue_ms} ms");
        let (shares, _) = share(4, 125, |ms| if ms < 5_000 { 10 } else { 200 }, (true, 0), 90);
        assert!(shares.iter().sum::<f64>() > 0.9, "{shares:.2?}");
    }

    #[test]
    fn light_topics_pass_a_backlog_unless_they_are_one() {
        let mut queue = LinkQueue::new();
        queue.add(10 * queue.limit(), true);
        queue.add_light(1_000);
        assert!(queue.lets_light_topics_pass());
        queue.add_light(queue.limit());
        assert!(!queue.lets_light_topics_pass());
        queue.send(|| 0);
        queue.release(queue.bytes(), MS);
        assert!(queue.lets_light_topics_pass() && !queue.is_filled_by_producers());
    }

    #[test]
    fn credit_beyond_what_was_sent_is_a_grant_and_a_quiet_link_keeps_its_limit() {
        let mut queue = LinkQueue::new();
        queue.add(100, true);
        queue.send(|| 0);
        queue.add(7, false);
        assert_eq!((queue.release(60, MS), queue.oldest_ns()), (0, Some(0)));
        assert_eq!((queue.release(1_040, 900 * MS), queue.bytes()), (1_000, 7));
        assert_eq!((queue.limit(), queue.oldest_ns()), (REPLICATION_READ_BYTES, None));
    }
}
