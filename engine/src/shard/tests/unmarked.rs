//! Directories of a partition's name without a mark: begun ones, and those with files that may be
//! anybody's.

use super::{
    directories::ORDERS,
    log_directories::{Node, OTHER, partition, place, root},
    *,
};
use crate::{
    io::{Disk, fake::FakeEnv},
    meta::partition_metadata,
};

const SEGMENT: &str = "orders-0/00000000000000000000.log";

/// Puts a file there as a copy that was cut short leaves it, without a mark.
fn make_stub(node: &Node, at: usize) {
    node.make_dir(at, "orders-0");
    node.disk(at).edit(&root(at).join(SEGMENT), |bytes| bytes.extend([7; 100]));
}

/// Leaves a directory as a process does that is killed while it writes the mark.
fn make_begun(node: &Node, at: usize) {
    let name = format!("orders-0/{}.tmp", partition_metadata::FILE_NAME);
    node.make_dir(at, "orders-0");
    node.disk(at).edit(&root(at).join(name), |bytes| bytes.push(b'v'));
}

/// It is there as it was, and nothing beside it.
fn assert_stub(node: &Node, at: usize) {
    assert_eq!(node.disk(at).names(&root(at).join("orders-0")), ["00000000000000000000.log"]);
    assert_eq!(node.disk(at).content(&root(at).join(SEGMENT)), Some(vec![7; 100]));
}

fn move_away(node: &Node, at: usize) {
    let (disk, dir) = (node.disk(at).clone(), root(at));
    let moved = async move { disk.rename(&dir.join("orders-0"), &dir.join("away")).await };
    node.sim.block_on(moved).expect("moved");
}

fn is_refused(shard: &Shard<FakeEnv>, topic: TopicId) -> bool {
    place(shard, topic).is_none()
        && shard.absence(partition(topic, 0)) == failure::Failure::Corrupt
        && !shard.inner.unopened.is_given_up(partition(topic, 0))
}

/// The partition is served once nothing is in its way, and has no records.
fn assert_begins(node: &Node, shard: &Shard<FakeEnv>, topic: TopicId) {
    node.pass(60);
    let found = shard.find(partition(topic, 0)).expect("served");
    assert_eq!(
        (found.log().offsets().log_start(), found.log().offsets().log_end()),
        Default::default()
    );
}

/// The new topic's mark was written over the files, and its consumers read the old one's records.
#[test]
fn a_new_topic_does_not_take_over_what_a_deleted_one_has_left() {
    for gone in [true, false] {
        let mut node = if gone { Node::with_one_gone(2) } else { Node::new(2) };
        make_stub(&node, 1);
        node.create("orders", ORDERS);
        let shard = node.start();
        assert!(place(&shard, ORDERS).is_none());
        assert_eq!(shard.inner.unopened.is_given_up(partition(ORDERS, 0)), gone);
        node.delete(ORDERS);
        node.publish(&shard);
        assert_stub(&node, 1);
        node.create("orders", OTHER);
        node.publish(&shard);
        node.pass(60);
        assert!(is_refused(&shard, OTHER), "gone: {gone}");
        assert_stub(&node, 1);
        move_away(&node, 1);
        assert_begins(&node, &shard, OTHER);
    }
}

/// A partition that was to begin anew, empty, was served with what the copy had.
#[test]
fn a_partition_given_up_with_its_directory_does_not_begin_over_other_files() {
    let mut node = Node::new(3);
    make_stub(&node, 2);
    node.create("orders", ORDERS);
    let shard = node.start();
    node.pass(60);
    assert!(is_refused(&shard, ORDERS));
    assert_stub(&node, 2);
    move_away(&node, 2);
    assert_begins(&node, &shard, ORDERS);
}

/// The operator may know better than we.
#[test]
fn a_directory_is_its_partitions_once_it_has_the_mark_again() {
    let mut node = Node::new(1);
    node.make_partition(0, "orders-0", ORDERS);
    node.create("orders", ORDERS);
    drop(node.start());
    let (disk, file) =
        (node.disk(0).clone(), root(0).join("orders-0").join(partition_metadata::FILE_NAME));
    node.disk(0).edit(&root(0).join("orders-0/other"), |bytes| bytes.push(1));
    let removed = file.clone();
    node.sim.block_on(async move { disk.remove_file(&removed).await }).expect("removed");
    let shard = node.start();
    assert!(is_refused(&shard, ORDERS));
    node.disk(0).edit(&file, |bytes| *bytes = partition_metadata::text_of(ORDERS).into_bytes());
    node.pass(60);
    assert_eq!(place(&shard, ORDERS), Some(0));
}

/// What a process that was killed had begun is no obstacle.
#[test]
fn a_directory_that_was_only_begun_is_taken() {
    for temporary in [true, false] {
        let mut node = Node::new(3);
        if temporary {
            make_begun(&node, 1);
        } else {
            node.make_dir(1, "orders-0");
        }
        node.create("orders", ORDERS);
        let shard = node.start();
        assert_eq!(place(&shard, ORDERS), Some(1));
    }
}

/// The partition itself stood aside as another topic's had been; a directory without a mark hid it,
/// and it began anew.
#[test]
fn no_unmarked_directory_hides_the_partition_that_was_set_aside() {
    for (files, at) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
        let mut node = Node::new(2);
        let stray = crate::log::stray_name("orders-0", ORDERS);
        node.make_partition(1, &stray, ORDERS);
        node.disk(1).edit(&root(1).join(stray).join("kept"), |bytes| bytes.push(1));
        if files {
            make_stub(&node, at);
        } else {
            make_begun(&node, at);
        }
        node.create("orders", ORDERS);
        let shard = node.start();
        if files {
            assert_stub(&node, at);
        }
        if files && at == 1 {
            assert!(is_refused(&shard, ORDERS), "its place is taken");
            move_away(&node, 1);
            node.pass(60);
        }
        assert_eq!(place(&shard, ORDERS), Some(1), "files {files}, at {at}");
        assert!(node.disk(1).content(&root(1).join("orders-0/kept")).is_some());
    }
}
