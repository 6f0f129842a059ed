//! One shard over several log directories of a fake disk: some are gone, some have failed.

use super::{
    directories::{NOTES, ORDERS},
    images::Work,
    shortage::{produce, taken},
    *,
};
use crate::{
    config::{BrokerConfig, Sources},
    io::{
        Disk, Spawn,
        fake::{FakeDisk, FakeEnv, FaultPoint, Sim},
    },
    meta::{Command, NewTopic, Record, State, TopicRef, partition_metadata},
    types::NodeId,
};

/// A topic whose id is near to no other's.
pub(super) const OTHER: TopicId = TopicId([0xa5; 16]);

/// A broker of one shard over `/0`, `/1` and so on, and its metadata.
pub(super) struct Node {
    pub(super) sim: Sim,
    pub(super) state: State,
    /// The disk of each, and its health.
    disks: Vec<(FakeDisk, DiskHealth)>,
    absent: Vec<Directory>,
}

impl Node {
    pub(super) fn new(directories: usize) -> Self {
        let broker = BrokerConfig::load(&Sources::default()).expect("the defaults are valid");
        Self::configured(broker, directories)
    }

    pub(super) fn configured(broker: BrokerConfig, directories: usize) -> Self {
        let mut state = State::new(Arc::new(broker));
        let identity = Record::Identity { cluster_id: "c".to_owned(), node_id: NodeId(1) };
        state.apply(&identity).expect("applied");
        let sim = Sim::new(8);
        let disks = (0..directories).map(|_| (sim.another_disk(8), DiskHealth::new())).collect();
        let node = Self { sim, state, disks, absent: Vec::new() };
        for at in 0..directories {
            node.make_dir(at, "");
        }
        node
    }

    /// One whose directories are on one disk, which outlives the process.
    pub(super) fn on_one_disk(directories: usize) -> Self {
        let mut node = Self::new(0);
        node.disks = vec![(node.sim.disk(), DiskHealth::new()); directories];
        for at in 0..directories {
            node.make_dir(at, "");
        }
        node
    }

    /// The same after the end of the process, or of the power.
    pub(super) fn ended(self, end: impl FnOnce(Sim) -> Sim) -> Self {
        let Self { sim, state, disks, absent } = self;
        let count = disks.len();
        drop(disks);
        let sim = end(sim);
        let disks = vec![(sim.disk(), DiskHealth::new()); count];
        Self { sim, state, disks, absent }
    }

    /// One that had another directory, which is gone.
    pub(super) fn with_one_gone(directories: usize) -> Self {
        let gone = Directory { path: "/gone".into(), id: "its-id".to_owned() };
        Self { absent: vec![gone], ..Self::new(directories) }
    }

    pub(super) fn disk(&self, at: usize) -> &FakeDisk {
        &self.disks[at].0
    }

    /// The disk of the log directory `at` fails for good.
    pub(super) fn lose_disk(&self, at: usize) {
        self.disks[at].1.fail("lost");
    }

    /// Makes a directory in the log directory `at`, or that itself.
    pub(super) fn make_dir(&self, at: usize, name: &str) {
        let (disk, path) = (self.disk(at).clone(), root(at).join(name));
        self.sim.block_on(async move { disk.create_dir(&path).await }).expect("made");
    }

    /// A partition's directory in the log directory `at`, marked as this topic's.
    pub(super) fn make_partition(&self, at: usize, name: &str, topic: TopicId) {
        self.make_dir(at, name);
        let file = root(at).join(name).join(partition_metadata::FILE_NAME);
        let text = partition_metadata::text_of(topic);
        self.disk(at).edit(&file, |bytes| *bytes = text.into_bytes());
    }

    pub(super) fn delete(&mut self, id: TopicId) {
        let command = Command::DeleteTopic(TopicRef::Id(id));
        self.state.execute(&command, id).expect("deleted");
    }

    pub(super) fn create(&mut self, name: &str, id: TopicId) {
        let topic = NewTopic { partitions: 1, ..NewTopic::with_defaults(name) };
        self.state.execute(&Command::CreateTopic(topic), id).expect("made");
    }

    pub(super) fn image(&self) -> Arc<Image> {
        Arc::new(self.state.image().clone())
    }

    pub(super) fn start(&self) -> Shard<FakeEnv> {
        let (env, pool) = (self.sim.env(), Pool::new(8 << 20));
        let directories = self.disks.iter().enumerate().map(|(at, (disk, health))| {
            LogDirectory::new(&env, &pool, root(at), disk.clone(), health.clone())
        });
        let directories = directories.collect();
        self.sim.block_on(Shard::start_alone(ShardSetup {
            id: ShardId(0),
            count: 1,
            env,
            pool,
            directories,
            absent: self.absent.clone(),
            offline: OfflinePartitions::default(),
            image: self.image(),
            groups: group::Settings::default(),
            quotas: crate::quota::Settings::default(),
            rates: crate::io::rates::NodeRates::default(),
            disk_use: Default::default(),
            memory_bytes: 0,
        }))
    }

    /// Has `shard` follow the metadata as it is.
    pub(super) fn publish(&self, shard: &Shard<FakeEnv>) {
        shard.queue_work(Work::Image(self.image()));
        self.sim.settle();
    }

    pub(super) fn names(&self, at: usize) -> Vec<String> {
        self.disk(at).names(&root(at))
    }

    pub(super) fn pass(&self, seconds: u64) {
        self.sim.advance(Duration::from_secs(seconds));
    }
}

pub(super) fn root(at: usize) -> PathBuf {
    PathBuf::from(format!("/{at}"))
}

pub(super) fn partition(topic: TopicId, index: i32) -> TopicPartition {
    TopicPartition { topic, partition: PartitionIndex(index) }
}

/// The log directory that an open partition lies in.
pub(super) fn place(shard: &Shard<FakeEnv>, topic: TopicId) -> Option<usize> {
    shard.find(partition(topic, 0)).map(|found| found.directory())
}

/// What a copy had when it was cut short was served as the partition, and given further records.
#[test]
fn a_directory_without_a_mark_is_no_partition_that_may_be_in_one_that_is_gone() {
    for gone in [true, false] {
        let mut node = if gone { Node::with_one_gone(2) } else { Node::new(2) };
        node.make_dir(1, "orders-0");
        node.create("orders", ORDERS);
        let shard = node.start();
        node.pass(60);
        assert_eq!(place(&shard, ORDERS), (!gone).then_some(1));
        assert_eq!(node.disk(1).names(Path::new("/1/orders-0")).is_empty(), gone);
    }
}

/// It stood for the partition until it was set aside; then nothing is in the way of an empty one.
#[test]
fn a_directory_of_another_topic_is_no_partition_that_may_be_in_one_that_is_gone() {
    let mut node = Node::with_one_gone(2);
    node.make_partition(1, "orders-0", OTHER);
    node.create("orders", ORDERS);
    let shard = node.start();
    node.pass(60);
    assert_eq!(place(&shard, ORDERS), None);
    assert_eq!(shard.absence(partition(ORDERS, 0)), failure::Failure::Storage);
    assert_eq!(node.names(0), [""; 0]);
    assert_eq!(node.names(1), [format!("orders-0.{OTHER}-stray")]);
}

/// Only its first try was refused: where that met want of descriptors, or a missing right, the
/// second one began the partition anew.
#[test]
fn a_partition_that_may_be_in_one_that_is_gone_does_not_begin_anew_whenever_it_is_tried() {
    for by_itself in [true, false] {
        let mut node = Node::with_one_gone(2);
        node.create("orders", ORDERS);
        node.disk(0).fail_until_healed(FaultPoint::Other, libc::EACCES);
        let shard = node.start();
        assert!(!shard.inner.unopened.is_given_up(partition(ORDERS, 0)), "it is tried again");
        node.disk(0).heal();
        if by_itself {
            node.pass(60);
        }
        let (topic, count) = ("orders".to_owned(), 2);
        let more =
            Command::CreatePartitions { topic, count, assignments: None, validate_only: false };
        node.state.execute(&more, OTHER).expect("made");
        node.publish(&shard);
        node.pass(60);
        assert!(shard.find(partition(ORDERS, 0)).is_none(), "it may have records");
        assert!(shard.inner.unopened.is_given_up(partition(ORDERS, 0)));
        assert!(shard.find(partition(ORDERS, 1)).is_some(), "there was none of it before");
        assert_eq!((node.names(0), node.names(1).len()), (vec!["orders-1".to_owned()], 0));
    }
}

/// Whichever were served, the other may have what this one lacks.
#[test]
fn a_partition_in_two_directories_is_told_by_their_names() {
    let mut node = Node::new(3);
    node.make_partition(0, "orders-0", ORDERS);
    node.make_partition(2, "orders-0", ORDERS);
    node.create("orders", ORDERS);
    let shard = node.start();
    assert_eq!(shard.absence(partition(ORDERS, 0)), failure::Failure::Corrupt);
    let found = node.sim.block_on(async move {
        shard
            .inner
            .directories
            .locate("orders-0", partition(ORDERS, 0), None)
            .await
            .map_err(|error| error.to_string())
    });
    let text = "partition orders-0 exists in both /0 and /2; move the older copy out of log.dirs";
    assert_eq!(found, Err(text.to_owned()));
}

/// It had the fewest, so it was given every new partition, and each was refused for good.
#[test]
fn a_failed_disk_takes_no_new_partition_and_leaves_the_others_alone() {
    for is_silent in [false, true] {
        let mut node = Node::new(3);
        node.make_partition(0, "other-0", OTHER);
        node.create("other", OTHER);
        let shard = node.start();
        assert_eq!(place(&shard, OTHER), Some(0));
        for at in [1, 2] {
            node.disks[at].1.fail("lost");
            if is_silent {
                node.disk(at).fail_until_healed(FaultPoint::Other, libc::EIO);
            }
        }
        let before = [1, 2].map(|at| node.names(at));
        node.create("orders", ORDERS);
        node.publish(&shard);
        assert_eq!(place(&shard, ORDERS), Some(0), "the only disk that is left");
        assert_eq!([1, 2].map(|at| node.names(at)), before, "nothing there is touched");
    }
}

/// It could not be renamed there, and its partition was refused for good.
#[test]
fn what_another_topic_has_left_on_a_failed_disk_is_in_nobodys_way() {
    let mut node = Node::new(2);
    node.make_partition(1, "orders-0", OTHER);
    node.create("orders", ORDERS);
    node.disks[1].1.fail("lost");
    let shard = node.start();
    assert_eq!(place(&shard, ORDERS), Some(0));
    assert_eq!(node.names(1), ["orders-0"], "the next start sets it aside");
}

/// One that there was before may be on the disk that cannot be read.
#[test]
fn a_partition_that_may_be_on_a_failed_disk_does_not_begin_anew() {
    let mut node = Node::new(2);
    node.make_partition(1, "orders-0", ORDERS);
    node.create("orders", ORDERS);
    node.disks[1].1.fail("lost");
    node.disk(1).fail_until_healed(FaultPoint::Other, libc::EIO);
    let shard = node.start();
    node.pass(60);
    assert_eq!(place(&shard, ORDERS), None);
    assert_eq!(node.names(0), [""; 0]);
}

/// A full disk stayed the emptiest, and every new partition was tried there again and again.
#[test]
fn a_partition_finds_the_disk_that_has_room() {
    let topics: [TopicId; 4] = [[0x11; 16], [0x22; 16], [0x44; 16], [0x88; 16]].map(TopicId);
    for full in [0, 1] {
        let mut node = Node::new(3);
        for (number, topic) in topics.into_iter().enumerate() {
            let name = format!("other-{number}");
            node.make_partition(2, &format!("{name}-0"), topic);
            node.create(&name, topic);
        }
        let shard = node.start();
        for at in 0..=full {
            node.disk(at).set_room(0);
        }
        node.create("orders", ORDERS);
        node.publish(&shard);
        assert_eq!(shard.absence(partition(ORDERS, 0)), failure::Failure::Full);
        node.pass(60);
        assert_eq!(place(&shard, ORDERS), Some(full + 1), "none of it is on a full disk");
        assert!((0..=full).all(|at| node.names(at).is_empty()), "what was begun is gone");
        node.create("notes", OTHER);
        node.publish(&shard);
        node.pass(60);
        assert_eq!(place(&shard, OTHER), Some(full + 1));
    }
}

/// The marks of a partition over all log directories.
fn marks(node: &Node, name: &str) -> Vec<usize> {
    let file = |at: usize| root(at).join(name).join(partition_metadata::FILE_NAME);
    (0..node.disks.len()).filter(|at| node.disk(*at).content(&file(*at)).is_some()).collect()
}

/// What failed behind the mark was not noted: when the disk was lost by the next try, the partition
/// began a second time, and the next start found it in two directories.
#[test]
fn a_partition_begins_once_whatever_fails_behind_its_mark() {
    let mut marked = 0;
    for (errno, after) in [libc::EMFILE, libc::ENOSPC].iter().flat_map(|e| (0..16).map(|n| (*e, n)))
    {
        for point in [FaultPoint::Descriptor, FaultPoint::Other, FaultPoint::ReadFile] {
            let mut node = Node::new(3);
            let shard = node.start();
            node.disk(0).set_room(0);
            node.create("orders", ORDERS);
            node.publish(&shard);
            assert_eq!(shard.absence(partition(ORDERS, 0)), failure::Failure::Full);
            node.disk(1).fail(point, after, errno);
            let is_tried = || shard.inner.unopened.tries_in(1, partition(ORDERS, 0)) > 0;
            while node.names(1).is_empty() && !is_tried() {
                node.sim.advance(Duration::from_millis(10));
            }
            let begun = marks(&node, "orders-0");
            marked += usize::from(shard.find(partition(ORDERS, 0)).is_none() && !begun.is_empty());
            node.disks[1].1.fail("lost");
            node.pass(60);
            assert!(marks(&node, "orders-0").len() <= 1, "{point:?} {after} {errno}");
        }
    }
    assert!(marked > 4, "{marked} had their mark and were not open");
}

/// A directory and a mark found room where no append did: the disk stayed the emptiest, and took
/// every new partition, none of which is ever moved.
#[test]
fn a_disk_where_an_append_found_no_room_takes_no_new_partition() {
    for heals in [true, false] {
        let mut node = Node::new(2);
        for topic in 1..=4 {
            let (id, name) = (TopicId([1 << topic; 16]), format!("other-{topic}"));
            node.make_partition(1, &format!("{name}-0"), id);
            node.create(&name, id);
        }
        let shard = node.start();
        node.disk(0).set_room(node.disk(0).used_bytes() + (8 << 10));
        node.create("orders", ORDERS);
        node.publish(&shard);
        assert_eq!(place(&shard, ORDERS), Some(0), "nobody knows yet");
        assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 100)), 0);
        node.create("other", OTHER);
        node.publish(&shard);
        assert_eq!(place(&shard, OTHER), Some(1));
        assert_eq!(taken(&produce(&node.sim, &shard, OTHER, 1, 100)), 1);
        if heals {
            node.disk(0).set_room(1 << 30);
        } else {
            node.delete(ORDERS);
            node.publish(&shard);
        }
        node.pass(60);
        node.create("notes", NOTES);
        node.publish(&shard);
        assert_eq!(place(&shard, NOTES), Some(0), "nothing there waits for room any more");
    }
}

#[test]
fn the_partitions_of_each_directory_are_counted() {
    let mut node = Node::new(2);
    let shard = node.start();
    let counts = || [0, 1].map(|at| shard.inner.context.disk_use().count(at));
    for (name, topic) in [("orders", ORDERS), ("other", OTHER), ("notes", NOTES)] {
        node.create(name, topic);
        node.publish(&shard);
    }
    assert!([[2, 1], [1, 2]].contains(&counts()), "{:?}", counts());
    for topic in [OTHER, NOTES] {
        node.delete(topic);
    }
    node.publish(&shard);
    assert_eq!(counts(), [1, 0]);
}

#[test]
fn an_image_that_arrives_during_shutdown_opens_no_log() {
    let mut node = Node::new(1);
    node.create("orders", ORDERS);
    let shard = node.start();
    assert_eq!(place(&shard, ORDERS), Some(0));
    let closing = shard.clone();
    node.sim.env().spawn(async move { closing.close().await.expect("closed") });
    node.sim.hold_operations(Duration::from_millis(1));
    // An image of the same version makes the shard look at every partition.
    node.publish(&shard);
    assert_eq!(place(&shard, ORDERS), None);
}

/// A start that found no descriptor to list the directories with took them for empty, without a
/// word: what was deleted kept its room.
#[test]
fn what_an_earlier_process_deleted_goes_once_there_are_descriptors() {
    for (errno, stays) in [(libc::EMFILE, false), (libc::EACCES, true)] {
        let node = Node::new(2);
        node.make_dir(1, "orders-0.0123456789abcdef-delete");
        node.disk(1).fail_until_healed(FaultPoint::Descriptor, errno);
        let shard = node.start();
        node.pass(60);
        assert_eq!(node.names(1).len(), 1);
        node.disk(1).heal();
        node.pass(60);
        assert_eq!(node.names(1).len(), usize::from(stays));
        assert!(shard.inner.leftovers.has_nothing_to_delete());
    }
}

#[test]
fn a_request_writes_no_reference_count_of_the_image_that_all_shards_get() {
    let node = Node::new(1);
    let shard = node.start();
    let published = std::sync::Arc::new(crate::meta::Image::clone(&shard.image()));
    shard.receive_image(published.clone());
    node.sim.settle();
    let before = std::sync::Arc::strong_count(&published);
    let _held_by_a_request = shard.image();
    assert_eq!(std::sync::Arc::strong_count(&published), before);
}
