//! Measures a shard's load once a second, and plans moves if it stays far above the mean.

use std::{cmp::Reverse, rc::Rc};

use millrace_engine::{
    config::ConnectionMoves,
    io::{Clock, race, thread_cpu_ns},
    shard::load,
    types::{ShardId, Work, lean::LeanSort},
};

use super::{Connections, Shared};
use crate::{
    limits::{CLIENT_LABEL_CHARS, HEAVIEST_SHOWN, MOVES_AT_ONCE, SHARD_LOAD_PERIOD_NS},
    wire::load::ClientLoad,
};

const SECOND_NS: u64 = 1_000_000_000;

/// The connections that have worked recently, the heaviest first.
type Working = Vec<(Rc<Shared>, Work)>;

/// One shard's measurements.
pub(crate) struct Rebalancer {
    connections: Rc<Connections>,
    settings: ConnectionMoves,
    /// The time of the last measurement, and the thread's CPU time then.
    sample: Option<(u64, u64)>,
    /// Whether connections had work then, and their number of requests.
    was_working: bool,
    requests: u64,
    busy_since_ns: Option<u64>,
}

impl Rebalancer {
    pub(crate) fn new(connections: Rc<Connections>) -> Self {
        let settings = connections.broker.config.connection_moves();
        let (sample, was_working, requests, busy_since_ns) = Default::default();
        Self { connections, settings, sample, was_working, requests, busy_since_ns }
    }

    /// To be called several times a second.
    pub(crate) fn round(&mut self, now_ns: u64) {
        let broker = self.connections.broker.clone();
        let of_partitions = load::tick(&broker.shard, now_ns);
        let (then_ns, used_ns) = *self.sample.get_or_insert_with(|| (now_ns, thread_cpu_ns()));
        if now_ns < then_ns + SHARD_LOAD_PERIOD_NS {
            return;
        }
        let cpu_ns = thread_cpu_ns();
        self.sample = Some((now_ns, cpu_ns));
        let working = self.working(now_ns);
        let all: Work = working.iter().map(|it| it.1).sum();
        let counted_ns = (all + of_partitions).cost_ns();
        let cpu_ns = (cpu_ns - used_ns) * 1_000 / ((now_ns - then_ns) / 1_000_000);
        broker.loads.report(broker.shard.id(), cpu_ns, counted_ns, now_ns);
        let heaviest = working.iter().take(HEAVIEST_SHOWN).map(|(it, rate)| describe(it, *rate));
        broker.loads.report_clients(broker.shard.id(), all, heaviest.collect());
        if self.settings.follows_load {
            self.relieve(&working, counted_ns, now_ns);
        }
    }

    /// Idle connections are not visited while the whole shard is idle.
    fn working(&mut self, now_ns: u64) -> Working {
        let requests = self.connections.requests.get();
        if std::mem::replace(&mut self.requests, requests) == requests && !self.was_working {
            return Vec::new();
        }
        let rated = self.connections.living().map(|it| (it.usage.rate(now_ns), it));
        let working = rated.filter(|it| it.0 != Work::default());
        let mut working: Working = working.map(|(rate, it)| (it, rate)).collect();
        working.lean_sort_by_key(|it| Reverse(it.1.cost_ns()));
        self.was_working = !working.is_empty();
        working
    }

    fn relieve(&mut self, working: &Working, counted_ns: u64, now_ns: u64) {
        let broker = &self.connections.broker;
        let (own, board) = (broker.shard.id(), &broker.loads);
        let load_ns = board.load_ns(own, now_ns).unwrap_or(0);
        if load_ns < self.settings.min_percent * (SECOND_NS / 100) || counted_ns == 0 {
            self.busy_since_ns = None;
            return;
        }
        let others = siblings(&self.connections).filter(|it| *it != own);
        let others: Vec<_> =
            others.filter_map(|it| Some((it, board.load_ns(it, now_ns)?))).collect();
        let is_busy = load_ns * 5 > mean(load_ns, &others) * 6;
        self.busy_since_ns = is_busy.then(|| self.busy_since_ns.unwrap_or(now_ns));
        let interval = self.settings.interval.as_nanos();
        if self.busy_since_ns.take_if(|since| u128::from(now_ns - *since) >= interval).is_none() {
            return;
        }
        working.iter().for_each(|it| it.0.moving.plan(None));
        let movable = working.iter().filter(|it| it.0.peer.share_sessions.is_empty());
        // A connection's part of the counted work stands for its part of the load.
        let part = |rate: Work| {
            rate.cost_ns() * 1_000 / counted_ns.div_ceil(1_000) * (load_ns / 1_000) / 1_000
        };
        for (shared, to, cost_ns) in plan(load_ns, others, movable.map(|it| (&it.0, part(it.1)))) {
            board.shift(own, to, cost_ns);
            shared.moving.plan(Some(to));
        }
    }
}

fn describe(shared: &Shared, rate: Work) -> ClientLoad {
    ClientLoad {
        client_id: shared.usage.client_id().to_owned(),
        user: shared.peer.user().chars().take(CLIENT_LABEL_CHARS).collect(),
        address: std::net::SocketAddr::new(
            shared.peer.address.to_canonical(),
            shared.stream.peer().port(),
        )
        .to_string(),
        rate,
    }
}

/// The shards that serve the same node as this one, including it.
fn siblings(connections: &Connections) -> impl Iterator<Item = ShardId> {
    let (nodes, shard) = (&connections.broker.nodes, &connections.broker.shard);
    nodes.shards_at(nodes.index_of(shard.id()), shard.count())
}

fn mean(own: u64, others: &[(ShardId, u64)]) -> u64 {
    (own + others.iter().map(|it| it.1).sum::<u64>()) / (others.len() as u64 + 1)
}

/// Chooses among `connections`, which come with their loads in descending order. No move makes its
/// destination the busier shard, unless only such a move clearly lowers the maximum.
fn plan<T>(
    own: u64,
    mut others: Vec<(ShardId, u64)>,
    connections: impl Iterator<Item = (T, u64)>,
) -> Vec<(T, ShardId, u64)> {
    let (mean, mut left) = (mean(own, &others), own);
    let (mut moves, mut too_large) = (Vec::new(), None);
    for (connection, cost) in connections.filter(|it| it.1 > 0) {
        let Some((to, least)) = others.iter_mut().min_by_key(|it| it.1) else { break };
        if left <= mean || moves.len() == MOVES_AT_ONCE {
            break;
        } else if *least + 2 * cost <= left {
            *least += cost;
            left -= cost;
            moves.push((connection, *to, cost));
        } else if moves.is_empty() && *least + cost <= own - own / 8 {
            too_large = Some((connection, *to, cost));
        }
    }
    let is_worthwhile = own - left >= own / 20 || moves.len() == MOVES_AT_ONCE;
    if is_worthwhile { moves } else { too_large.into_iter().collect() }
}

/// With `millrace.connections.move.policy=always`, moves every connection to the next shard at each
/// interval.
pub(crate) async fn force_moves(connections: Rc<Connections>) {
    let (shard, settings) =
        (&connections.broker.shard, connections.broker.config.connection_moves());
    let next = siblings(&connections).find(|it| it.0 > shard.id().0);
    let next = next.or(siblings(&connections).next()).filter(|it| *it != shard.id());
    while settings.is_forced
        && race(shard.env().sleep(settings.interval), shard.stopped()).await.is_some()
    {
        connections.living().for_each(|it| it.moving.plan(next));
    }
}

#[cfg(test)]
mod tests {
    use millrace_engine::io::fake::Random;

    use super::*;

    fn moved(own: u64, other: u64, costs: &[u64]) -> Vec<u64> {
        let moves = plan(own, vec![(ShardId(1), other)], costs.iter().map(|it| ((), *it)));
        moves.into_iter().map(|it| it.2).collect()
    }

    #[test]
    fn only_moves_that_lower_the_maximum_are_planned() {
        assert_eq!(moved(1_000, 0, &[600, 400]), [400]);
        assert_eq!(moved(1_000, 0, &[700]), [700], "the rest is the work of its partitions");
        assert_eq!(moved(1_000, 0, &[990, 5, 5]), [0; 0]);
        assert_eq!(moved(1_000, 500, &[500, 500]), [0; 0]);
    }

    #[test]
    fn any_skew_settles_within_a_few_rounds_and_then_nothing_moves() {
        let mut random = Random::new(1);
        for count in [2, 3, 16, 32, 128] {
            let (mut shards, used) = (vec![Vec::<u64>::new(); count], 1 + random.below(count / 2));
            for _ in 0..12 * count {
                shards[random.below(used)].push(random.pick(&[100, 1_000, 2_000]));
            }
            let is_settled = (0..6).any(|_| {
                let mut has_moved = false;
                for at in 0..count {
                    let loads = (0..).map(ShardId).zip(shards.iter().map(|it| it.iter().sum()));
                    let mut others: Vec<(_, u64)> = loads.collect();
                    let own = others.remove(at).1;
                    if own * 5 <= mean(own, &others) * 6 {
                        continue;
                    }
                    shards[at].sort_unstable_by_key(|it| Reverse(*it));
                    let moves = plan(own, others, shards[at].iter().copied().enumerate());
                    for (index, to, cost) in moves.into_iter().rev() {
                        shards[at].remove(index);
                        shards[usize::from(to.0)].push(cost);
                        has_moved = true;
                    }
                }
                !has_moved
            });
            let loads: Vec<u64> = shards.iter().map(|it| it.iter().sum()).collect();
            let most = loads.iter().max().expect("a shard");
            assert!(
                is_settled && most * 4 * count as u64 <= loads.iter().sum::<u64>() * 5,
                "{loads:?}"
            );
        }
    }
}
