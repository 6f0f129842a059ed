//! Each subscriber gets a contiguous range of each topic's partitions.
//!
//! Static members come first, by their instance ids, so that a new member id changes nothing.

use super::{Assignment, Reader, Readers};

/// See [`super::Assignor::assign`].
pub(super) fn assign(readers: &Readers<'_>) -> Vec<Assignment> {
    let mut assignments = vec![Assignment::new(); readers.all.len()];
    let mut order: Vec<usize> = (0..readers.all.len()).collect();
    order.sort_by_key(|index| {
        let Reader { instance_id, member_id, .. } = readers.all[*index];
        (instance_id.is_none(), instance_id, member_id)
    });
    let by_subscription = readers.ranks_by_subscription(order.iter().copied());
    let (mut last, mut ranks) = (Vec::<usize>::new(), Vec::<usize>::new());
    for (topic, subscriptions) in readers.subscriptions_by_topic() {
        if subscriptions != last {
            let all = subscriptions.iter().flat_map(|index| &by_subscription[*index]);
            ranks = all.copied().collect();
            ranks.sort_unstable();
            last = subscriptions;
        }
        let partitions = readers.partitions(topic);
        let count = i32::try_from(ranks.len()).unwrap_or(i32::MAX);
        let mut next = 0;
        for (number, rank) in (0..count).zip(&ranks) {
            if next >= partitions {
                // The rest of them would have nothing.
                break;
            }
            // The first ones take what is left over, one each.
            let end = next + partitions / count + i32::from(number < partitions % count);
            assignments[order[*rank]].insert(topic, (next..end).collect());
            next = end;
        }
    }
    assignments
}
