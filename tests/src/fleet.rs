//! Many idempotent producers, each of which writes one record to many partitions in each round.
//!
//! They speak the protocol directly, so a round can be repeated as if all its responses were lost.

use std::{collections::BTreeMap, io, net::SocketAddr, thread};

use millrace_net::wire::{ErrorCode, typed::metadata::MetadataRequest};

use crate::{
    cluster::eventually,
    cluster_admin::query,
    cluster_records::batch,
    exchange::filled,
    wire::{ApiKey, Connection, Reader, Writer},
};

/// How many producers send at the same time.
const THREADS: usize = 25;

/// A topic's name and a partition's index.
type Partition = (String, i32);

type Leaders = BTreeMap<Partition, Option<SocketAddr>>;

/// The outcome of one round.
#[derive(Default)]
pub struct Round {
    /// The offset of each batch, by producer and then by partition.
    pub offsets: Vec<i64>,
    /// The error of each attempt that was refused and then retried.
    pub refusals: Vec<ErrorCode>,
}

/// See the module.
pub struct Fleet {
    /// A broker that runs throughout.
    bootstrap: SocketAddr,
    partitions: Vec<Partition>,
    /// Each producer's ID, and the first of its partitions.
    producers: Vec<(i64, usize)>,
    width: usize,
}

impl Fleet {
    /// Spreads `producers` evenly over all partitions of the cluster, with `width` for each.
    #[must_use]
    pub fn new(bootstrap: SocketAddr, producers: usize, width: usize) -> Self {
        let partitions: Vec<_> = leaders(bootstrap).into_keys().collect();
        assert!(partitions.len().is_multiple_of(width), "{} partitions", partitions.len());
        let mut link = Connection::open(bootstrap).expect("the broker listens");
        let mut id = || eventually("there is a producer ID", || link.producer_id().ok());
        let producers = (0..producers).map(|at| (id(), at * width % partitions.len())).collect();
        Self { bootstrap, partitions, producers, width }
    }

    /// Sends every batch with this sequence number until it is acknowledged.
    #[must_use]
    pub fn send(&self, sequence: i32) -> Round {
        let send_all = |producers: &[(i64, usize)]| {
            let (mut round, mut known) = (Round::default(), leaders(self.bootstrap));
            for &(id, first) in producers {
                let batch = batch((id, sequence), &[("", "value")]);
                self.deliver(
                    &batch,
                    &self.partitions[first..][..self.width],
                    &mut known,
                    &mut round,
                );
            }
            round
        };
        thread::scope(|scope| {
            let shares = self.producers.chunks(self.producers.len().div_ceil(THREADS));
            let threads: Vec<_> = shares.map(|it| scope.spawn(move || send_all(it))).collect();
            let mut all = Round::default();
            for round in threads.into_iter().map(|it| it.join().expect("all is delivered")) {
                all.offsets.extend(round.offsets);
                all.refusals.extend(round.refusals);
            }
            all
        })
    }

    fn deliver(&self, batch: &[u8], to: &[Partition], known: &mut Leaders, round: &mut Round) {
        let mut stored = BTreeMap::new();
        eventually("a producer's batches are acknowledged", || {
            let mut requests = BTreeMap::<_, Vec<_>>::new();
            for partition in to.iter().filter(|it| !stored.contains_key(*it)) {
                requests.entry(known[partition]).or_default().push(partition);
            }
            for (leader, partitions) in requests {
                let results = leader.and_then(|it| produce(it, &partitions, batch).ok());
                for (partition, code, offset) in results.unwrap_or_default() {
                    assert!(code.is_none() || code.is_retriable(), "{partition:?}: {code:?}");
                    match code {
                        ErrorCode::None => _ = stored.insert(partition, offset),
                        code => round.refusals.push(code),
                    }
                }
            }
            if stored.len() < to.len() {
                thread::sleep(std::time::Duration::from_secs(1));
                *known = leaders(self.bootstrap);
            }
            (stored.len() == to.len()).then_some(())
        });
        round.offsets.extend(stored.into_values());
    }

    /// Checks that each partition has stored the batches of this round directly after those of the
    /// earlier ones. A lost or repeated batch would shift the offsets.
    pub fn assert_stored_once(&self, sequence: i32, round: &Round) {
        let mut offsets = vec![Vec::new(); self.partitions.len()];
        let targets = self.producers.iter().flat_map(|(_, first)| *first..first + self.width);
        assert_eq!(round.offsets.len(), self.producers.len() * self.width);
        targets.zip(&round.offsets).for_each(|(at, offset)| offsets[at].push(*offset));
        for (partition, mut offsets) in self.partitions.iter().zip(offsets) {
            offsets.sort_unstable();
            let count = i64::try_from(offsets.len()).expect("a small number");
            let expected = count * i64::from(sequence)..count * i64::from(sequence + 1);
            let (first, last) = (offsets[0], offsets[offsets.len() - 1]);
            let is_exact = offsets.into_iter().eq(expected.clone());
            assert!(is_exact, "{partition:?} gave {first} to {last}, and not each of {expected:?}");
        }
    }
}

fn leaders(broker: SocketAddr) -> Leaders {
    query(broker, 9, &filled!(MetadataRequest { topics: None }), |response| {
        let brokers = response.brokers.iter();
        let brokers: BTreeMap<_, _> = brokers
            .map(|it| (it.node_id, format!("{}:{}", it.host, it.port).parse().ok()))
            .collect();
        let mut leaders = Leaders::new();
        for topic in response.topics.iter().filter(|it| !it.is_internal) {
            let name = topic.name.as_ref().expect("a name").to_string();
            for it in &topic.partitions {
                let leader = brokers.get(&it.leader_id).copied().flatten();
                leaders.insert((name.clone(), it.partition_index), leader);
            }
        }
        leaders
    })
}

/// Sends `batch` to these sorted partitions in one request, with `acks=all`.
fn produce(
    broker: SocketAddr,
    partitions: &[&Partition],
    batch: &[u8],
) -> io::Result<Vec<(Partition, ErrorCode, i64)>> {
    let length = |count: usize| i32::try_from(count).expect("a small request");
    let (mut body, topics) = (Writer::default(), partitions.chunk_by(|one, next| one.0 == next.0));
    body.i16(-1).i16(-1).i32(30_000).i32(length(topics.clone().count()));
    for topic in topics {
        body.string(&topic[0].0).i32(length(topic.len()));
        for (_, index) in topic {
            body.i32(*index).i32(length(batch.len())).bytes.extend(batch);
        }
    }
    let response = Connection::open(broker)?.call(ApiKey::Produce, 7, &body.bytes)?;
    let (mut fields, mut results) = (Reader::new(&response), Vec::new());
    for _ in 0..fields.array_length()? {
        let topic = fields.string()?;
        for _ in 0..fields.array_length()? {
            let partition = (topic.clone(), fields.i32()?);
            results.push((partition, ErrorCode::from_i16(fields.i16()?), fields.i64()?));
            let (_append_time, _log_start) = (fields.i64()?, fields.i64()?);
        }
    }
    Ok(results)
}
