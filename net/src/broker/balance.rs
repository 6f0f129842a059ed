//! Chooses the shard for a new connection: a less busy one, and among similar ones the one with the
//! fewest connections.
//!
//! A new connection shows in its shard's CPU use only later, so it counts with an assumed load at
//! first. A burst therefore spreads evenly. Ties are decided at random, because clients open their
//! connections in a fixed pattern.

use millrace_engine::types::ShardId;

use crate::{
    limits::{NEW_CONNECTION_PERCENT, SHARD_LOAD_PERIOD_NS},
    recorder::LoadBoard,
};

/// Picks among the shards of one node.
pub(super) struct Balancer {
    board: LoadBoard,
    /// Each shard with its connections of this burst.
    shards: Vec<(ShardId, u64)>,
    burst_end_ns: u64,
    is_round_robin: bool,
}

impl Balancer {
    /// `shards` is not empty.
    pub(super) fn among(shards: impl Iterator<Item = ShardId>, board: LoadBoard) -> Self {
        Self {
            board,
            shards: shards.map(|shard| (shard, 0)).collect(),
            burst_end_ns: 0,
            is_round_robin: false,
        }
    }

    /// The same, but with `is_round_robin` it ignores the load.
    pub(super) fn in_turn_if(self, is_round_robin: bool) -> Self {
        Self { is_round_robin, ..self }
    }

    /// Returns the shard, which must take the connection's seat.
    pub(super) fn pick(&mut self, now_ns: u64, mut random: impl FnMut() -> u64) -> ShardId {
        if self.is_round_robin {
            let (next, _) = self.shards[0];
            self.shards.rotate_left(1);
            self.board.expect(next);
            return next;
        }
        if now_ns >= self.burst_end_ns {
            self.burst_end_ns = now_ns + SHARD_LOAD_PERIOD_NS;
            self.shards.iter_mut().for_each(|(_, added)| *added = 0);
        }
        let board = &self.board;
        let percents = || self.shards.iter().map(|(shard, _)| board.busy_percent(*shard));
        let least = percents().min().unwrap_or(0);
        let class = |percent: u64| percent.saturating_sub(least) / NEW_CONNECTION_PERCENT;
        let busiest = class(percents().max().unwrap_or(0));
        let best = self.shards.iter_mut().min_by_key(|(shard, added)| {
            let expected = (class(board.busy_percent(*shard)) + *added).min(busiest);
            (expected, board.connections(*shard), random())
        });
        let (shard, added) = best.expect("a node has a shard");
        *added += 1;
        board.expect(*shard);
        *shard
    }
}

#[cfg(test)]
mod tests {
    use millrace_engine::io::fake::Random;

    use super::*;
    use crate::wire::ApiKey;

    /// How many of `count` connections each shard gets, if they arrive `apart_ms` from each other.
    fn picks(shares_cpus: bool, percents: [u64; 3], count: u64, apart_ms: u64) -> [u64; 3] {
        let (board, mut random) = (LoadBoard::new(3, shares_cpus), Random::new(1));
        for (shard, percent) in (0..3).zip(percents) {
            board.report(ShardId(shard), percent * 10_000_000, 0, 0);
        }
        let mut balancer = Balancer::among((0..3).map(ShardId), board.clone());
        (0..count).for_each(|it| _ = balancer.pick(it * apart_ms * 1_000_000, || random.bits()));
        [0, 1, 2].map(|shard| board.connections(ShardId(shard)).1)
    }

    #[test]
    fn similar_shards_and_those_that_share_cpus_get_equally_many() {
        for apart_ms in [0, 300, 600, 5_000] {
            assert_eq!(picks(false, [60, 40, 55], 6, apart_ms), [2; 3]);
            assert_eq!(picks(true, [90, 10, 5], 6, apart_ms), [2; 3]);
        }
    }

    #[test]
    fn single_connections_avoid_a_busy_shard() {
        assert_eq!(picks(false, [90, 10, 5], 6, 400), [0, 3, 3]);
        assert_eq!(picks(false, [90, 50, 5], 3, 2_000), [0, 0, 3]);
    }

    #[test]
    fn a_burst_spreads_evenly() {
        assert_eq!(picks(false, [90, 10, 5], 300, 1), [100; 3]);
    }

    #[test]
    fn no_pattern_of_connecting_and_closing_skews_the_shards() {
        let mut random = Random::new(2);
        for shards in 1..=128 {
            let board = LoadBoard::new(shards.into(), false);
            let mut balancer = Balancer::among((0..shards).map(ShardId), board.clone());
            // The connections before the one for records, and how many of them stay open.
            let (others, apart_ns) = (random.below(4), random.pick(&[0, 30_000_000, 1 << 31]));
            let (kept, leaves_each) = (random.below(others + 1), random.pick(&[2, 3, 1_000]));
            let (mut clients, mut now_ns) = (Vec::new(), 0);
            for number in 1..=4 * usize::from(shards) {
                now_ns += apart_ns;
                let mut open = |api| {
                    let shard = balancer.pick(now_ns, || random.bits());
                    let seat = board.seat(shard);
                    seat.note_request(api);
                    (shard, seat)
                };
                let mut idle: Vec<_> = (0..others).map(|_| open(ApiKey::Metadata)).collect();
                clients.push((open(ApiKey::Produce), idle.split_off(others - kept)));
                if number % leaves_each == 0 {
                    clients.remove(0);
                }
            }
            let count = |shard| clients.iter().filter(|it| it.0.0 == ShardId(shard)).count();
            let most = (0..shards).map(count).max().expect("a shard");
            assert!(most <= clients.len().div_ceil(shards.into()) + 1, "{most} on one of {shards}");
        }
    }
}
