//! A start with many partitions.

use super::{
    super::lifecycle::images::Work,
    shortage::{World, partition_of, produce},
    *,
};
use crate::types::Offset;

/// Each log waited for the syncs of the one before: over 30 s for 10,000 after a kill.
#[test]
fn a_start_recovers_several_logs_at_a_time_and_no_more_than_it_has_buffers_for() {
    let (mut world, topics) = (World::new(), (1..=30).map(|number| TopicId([number; 16])));
    for topic in topics.clone() {
        world.create_named(&format!("topic{}", topic.0[0]), topic);
        produce(&world.sim, &world.shard, topic, 2, 10);
    }
    let image = world.shard.image();
    let world = world.restarted();
    world.shard.queue_work(Work::Image(image));
    let mut most = 0;
    while world.sim.run(1) {
        most = most.max(world.sim.operations_under_way());
    }
    assert_eq!(most, world.shard.pool().budget_bytes() / limits::OPENING_BUFFER_BYTES);
    assert!(most > 1);
    for topic in topics {
        let partition = world.shard.find(partition_of(topic)).expect("it is served");
        assert_eq!(partition.log().offsets().log_end(), Offset(2));
    }
}

fn create_topic_of(world: &mut World, partitions: usize) -> Arc<Image> {
    let partitions = i32::try_from(partitions).expect("few");
    let topic = NewTopic { partitions, ..NewTopic::with_defaults("many") };
    world.state.execute(&Command::CreateTopic(topic), TopicId([99; 16])).expect("made");
    Arc::new(world.state.image().clone())
}

/// Each new partition waited for the syncs of the one before.
#[test]
fn a_running_shard_creates_several_partitions_at_a_time() {
    let mut world = World::new();
    world.create_named("first", TopicId([1; 16]));
    let image = create_topic_of(&mut world, 20);
    world.shard.queue_work(Work::Image(image));
    let mut most = 0;
    while world.sim.run(1) {
        most = most.max(world.sim.operations_under_way());
    }
    // One more partition prepares its first file.
    assert_eq!(most, limits::CREATED_AT_ONCE + 1);
    assert_eq!(world.shard.inner.partitions.all().len(), 21);
}

/// Each log took three syncs.
#[test]
fn a_start_with_many_partitions_takes_at_most_one_sync_for_each() {
    let mut world = World::new();
    for number in 1..=limits::SHARED_SYNC_FROM_PARTITIONS {
        let topic = TopicId([u8::try_from(number).expect("few"); 16]);
        world.create_named(&format!("topic{number}"), topic);
        produce(&world.sim, &world.shard, topic, 1, 10);
    }
    let world = world.restarted();
    let before = world.sim.disk().syncs();
    world.publish();
    assert_eq!(world.shard.inner.partitions.all().len(), limits::SHARED_SYNC_FROM_PARTITIONS);
    let syncs = world.sim.disk().syncs() - before;
    assert!(syncs <= limits::SHARED_SYNC_FROM_PARTITIONS as u64, "{syncs} syncs");
}
