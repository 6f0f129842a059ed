//! The heartbeat interval of the members for which the operator has set none.
//!
//! A member learns of a new assignment only from a heartbeat, so a partition whose owner has left
//! is not read for up to one interval. A shard therefore spends a fixed rate of heartbeats on its
//! members, whatever their number. The members of changing groups share a second, higher rate.

use std::{ops::RangeInclusive, rc::Rc};

use crate::limits::{CALM_HEARTBEATS, CHANGING_HEARTBEATS, HeartbeatBudget};

/// The members of all coordinators of a shard, in two classes. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace(Rc<Classes>);

/// Each member holds a reference to its class, so the reference counts are the numbers of members.
#[derive(Debug, Default)]
struct Classes {
    calm: Rc<()>,
    changing: Rc<()>,
}

/// Counts a member in the class of its last heartbeat, until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Seat(Option<Rc<()>>);

impl Pace {
    /// Seats a member, and returns its next interval. The end of `bounds_ms` always holds.
    pub(super) fn interval_ms(
        &self,
        seat: &mut Seat,
        is_changing: bool,
        bounds_ms: RangeInclusive<i32>,
    ) -> i32 {
        let (class, HeartbeatBudget { per_second, shortest_ms }) = match is_changing {
            true => (&self.0.changing, CHANGING_HEARTBEATS),
            false => (&self.0.calm, CALM_HEARTBEATS),
        };
        seat.0 = Some(class.clone());
        let members = Rc::strong_count(class) - 1;
        let fair_ms = i32::try_from(members * 1_000 / per_second).unwrap_or(i32::MAX);
        fair_ms.max(shortest_ms).max(*bounds_ms.start()).min(*bounds_ms.end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_follows_the_number_of_members_in_each_class() {
        let (pace, mut seats) = (Pace::default(), Vec::new());
        let mut grow_to = |count| {
            seats.resize_with(count, Seat::default);
            seats.iter_mut().map(|it| pace.clone().interval_ms(it, false, 0..=5_000)).last()
        };
        let intervals = [3, 1_000, 10_000, 500].map(&mut grow_to);
        assert_eq!(intervals, [200, 4_000, 5_000, 2_000].map(Some));
        assert_eq!(pace.interval_ms(&mut seats[0], true, 0..=5_000), 100);
        assert_eq!(pace.interval_ms(&mut seats[0], true, 700..=5_000), 700);
        assert_eq!(pace.interval_ms(&mut seats[1], false, 0..=5_000), 1_996);
    }
}
