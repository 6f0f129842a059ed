//! The loads of the nodes' disks, which end the payload of each response to a heartbeat.
//!
//! Only nodes with the controller role hear all others, so they pass on what they have heard.

use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use super::slow_disks::Load;
use crate::limits::{DISK_LOADS_MAX, RECENTLY_HEARD};

const ENTRY_BYTES: usize = 16;

#[derive(Clone, Copy)]
struct Heard {
    load: Load,
    at: Duration,
    is_first_hand: bool,
}

/// What this node has heard and what it says.
#[derive(Default)]
pub(super) struct DiskLoads {
    heard: RefCell<BTreeMap<i32, Heard>>,
    payload: RefCell<Vec<u8>>,
}

impl DiskLoads {
    /// Takes the loads that `sender` has sent.
    pub(super) fn note(&self, sender: i32, bytes: &[u8], now: Duration) {
        let mut heard = self.heard.borrow_mut();
        for entry in bytes.as_chunks::<ENTRY_BYTES>().0.iter().take(DISK_LOADS_MAX) {
            let [a, b, c, d, e, f, g, h, bytes_per_s @ ..] = *entry;
            let (node, commit_us) =
                (i32::from_le_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]));
            let commit = Duration::from_micros(commit_us.into());
            let load = Load { commit, bytes_per_s: u64::from_le_bytes(bytes_per_s) };
            let is_first_hand = node == sender;
            if is_first_hand || heard.get(&node).is_none_or(|it| !it.is_first_hand) {
                heard.insert(node, Heard { load, at: now, is_first_hand });
            }
        }
    }

    /// The recent loads of the nodes other than `own`.
    pub(super) fn of_others(&self, own: i32, now: Duration) -> Vec<Load> {
        let mut heard = self.heard.borrow_mut();
        heard.retain(|node, it| *node != own && now.saturating_sub(it.at) <= RECENTLY_HEARD);
        heard.values().map(|it| it.load).collect()
    }

    /// Sets what this node says: its own load, and whether it passes on those of the others.
    pub(super) fn publish(&self, own: Option<(i32, Load)>, passes_on: bool) {
        let heard = self.heard.borrow();
        let others = heard.iter().filter(|(_, it)| passes_on && it.is_first_hand);
        let loads = own.into_iter().chain(others.map(|(node, it)| (*node, it.load)));
        let mut bytes = Vec::new();
        for (node, load) in loads.take(DISK_LOADS_MAX) {
            bytes.extend(node.to_le_bytes());
            bytes.extend(u32::try_from(load.commit.as_micros()).unwrap_or(u32::MAX).to_le_bytes());
            bytes.extend(load.bytes_per_s.to_le_bytes());
        }
        self.payload.replace(bytes);
    }

    pub(super) fn payload(&self) -> Vec<u8> {
        self.payload.borrow().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_learns_the_loads_of_other_brokers_from_a_controller_until_they_are_old() {
        let [first, controller, second] = [(); 3].map(|()| DiskLoads::default());
        let (load, now) =
            (Load { commit: Duration::from_millis(3), bytes_per_s: 7 }, Duration::ZERO);
        first.publish(Some((1, load)), false);
        controller.note(1, &first.payload(), now);
        controller.publish(None, true);
        for node in [&first, &second] {
            node.note(9, &controller.payload(), now);
        }
        assert_eq!((first.of_others(1, now), second.of_others(2, now)), (vec![], vec![load]));
        assert_eq!(second.of_others(2, now + RECENTLY_HEARD * 2), []);
    }
}
