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
