//! Counts the messages of a node with up to 64 shards, on a simulated clock.

use super::*;
use crate::{
    io::{
        Disk, Spawn,
        fake::{FakeEnv, Sim, simulated_mesh},
        rates::{NodeRates, Traffic},
    },
    meta::{Record, State},
    quota::{Clients, Key, Limit},
    types::NodeId,
};

/// The shards of a single node, each on a simulated thread of its own number.
struct Node {
    sim: Sim,
    state: State,
    shards: Vec<Shard<FakeEnv>>,
}

impl Node {
    fn start(count: u16) -> Self {
        let (sim, mut state) = (Sim::new(8), State::new(Arc::default()));
        let identity = Record::Identity { cluster_id: "c".to_owned(), node_id: NodeId(1) };
        state.apply(&identity).expect("applied");
        let disk = sim.disk();
        sim.block_on(async move { disk.create_dir(Path::new("/data")).await }).expect("made");
        let (join, rates) = (Join::new(count.into()), NodeRates::default());
        for (id, mesh) in (0..).zip(simulated_mesh(count.into()).1) {
            let (env, pool) = (sim.env_of_thread(usize::from(id)), Pool::new(8 << 20));
            let disk =
                LogDirectory::new(&env, &pool, "/data".into(), sim.disk(), DiskHealth::new());
            let (image, slot) = (Arc::new(state.image().clone()), join.slot(id.into()));
            let mut setup =
                ShardSetup::new(ShardId(id), count, env.clone(), pool, vec![disk], image);
            setup.rates = rates.clone();
            env.spawn(async move {
                let shard = Box::pin(Shard::start(setup, mesh, None)).await;
                shard.end_with_its_tasks();
                slot.fulfil(shard);
            });
        }
        let shards = sim.block_on(async move { join.wait().await }).into_iter().flatten().collect();
        sim.settle();
        Self { sim, state, shards }
    }

    fn messages(&self) -> u64 {
        self.shards.iter().map(|shard| shard.counters().hops).sum()
    }

    /// The metadata with one more topic.
    fn create_topic(&mut self) -> Arc<Image> {
        let topic = NewTopic { partitions: 4, ..NewTopic::with_defaults("topic") };
        self.state.execute(&Command::CreateTopic(topic), TopicId([3; 16])).expect("made");
        Arc::new(self.state.image().clone())
    }

    /// How many shards know that all have applied `image`.
    fn informed(&self, image: &Image) -> usize {
        self.shards.iter().filter(|it| poll_once(it.applied_everywhere(image.version()))).count()
    }
}

#[test]
fn a_change_of_the_metadata_costs_four_messages_per_shard() {
    for count in [1, 2, 16, 64] {
        let mut node = Node::start(count);
        let (before, image) = (node.messages(), node.create_topic());
        node.shards.iter().for_each(|shard| shard.receive_image(image.clone()));
        node.sim.advance(Duration::from_secs(1));
        assert_eq!(node.informed(&image), count.into());
        assert_eq!(node.messages() - before, 4 * u64::from(count - 1));
    }
}

#[test]
fn no_shard_takes_an_image_for_applied_while_any_other_lacks_it() {
    for late in 0..4 {
        let mut node = Node::start(4);
        let image = node.create_topic();
        let others = node.shards.iter().filter(|shard| shard.id() != ShardId(late));
        others.for_each(|shard| shard.receive_image(image.clone()));
        node.sim.advance(Duration::from_secs(1));
        assert_eq!(node.informed(&image), 0, "shard {late} is late");
        assert!(node.shards.iter().all(|it| it.inner.partitions.ids().is_empty()), "none opens");
        node.shards[usize::from(late)].receive_image(image.clone());
        node.sim.advance(Duration::from_secs(1));
        assert_eq!(node.informed(&image), 4);
    }
}

#[test]
fn all_shards_learn_a_clients_usage_with_a_few_messages_per_shard() {
    let limit = Limit { value: 1_000.0, user: None, client_id: Some("client") };
    let account = Clients::new(quota::Settings::default()).account(Key::RequestPercentage, &limit);
    for count in [2, 16, 64] {
        let node = Node::start(count);
        let before = node.messages();
        node.shards.iter().for_each(|it| _ = it.charge(&account, 64_000.0 / f64::from(count)));
        // Each step of the simulation takes a microsecond on top of the waits.
        node.sim.advance(limits::QUOTA_BROADCAST_INTERVAL + Duration::from_millis(10));
        let mut alone = Clients::new(quota::Settings::default());
        let expected_ms =
            alone.delay_ms(&account, 64_000.0, node.sim.env().monotonic_ns() / 1_000_000);
        assert!(expected_ms > 50_000, "the client is throttled");
        assert!(node.shards.iter().all(|it| it.estimate(&account, 0.0) == expected_ms), "{count}");
        node.sim.advance(Duration::from_secs(5));
        // Each shard reports once, and the sums go out in one or two rounds.
        let others = u64::from(count - 1);
        assert!((2 * others..=3 * others).contains(&(node.messages() - before)), "{count}");
    }
}

#[test]
fn a_rate_limit_holds_for_the_node_and_one_shard_may_use_all_of_it() {
    for busy in [1, 16] {
        let node = Node::start(16);
        let (began_ns, join) = (node.sim.env().monotonic_ns(), Join::new(busy));
        for (at, shard) in node.shards.iter().cloned().enumerate().take(busy) {
            let slot = join.slot(at);
            node.sim.env().spawn(async move {
                for _ in 0..32 / busy {
                    shard.inner.context.pace(Traffic::Uploads, 1_000, || 1_000).await;
                }
                slot.fulfil(shard.env().monotonic_ns());
            });
        }
        let ended_ns = node.sim.block_on(async move { join.wait().await }).into_iter().flatten();
        let seconds = (ended_ns.max().expect("a shard") - began_ns) / 1_000_000_000;
        assert_eq!(seconds, 31, "the last of 32 transfers starts then");
    }
}
