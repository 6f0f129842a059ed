//! The clocks and expiry defaults that nodes send with each response to a heartbeat.
//!
//! They are the frame's payload, which releases up to 0.4.0 leave empty and ignore. In memory, a
//! clock is kept as its *origin*: the time that it shows when this node's monotonic clock is 0.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use super::{disk_loads::DiskLoads, runtime::Runtime};
use crate::{
    config::{Expiry, ExpiryDefaults},
    io::buf::{Chain, Slice},
    limits::CLOCK_READING_AGE_MS,
};

const NUMBERS: usize = 3 + 2 * Expiry::ALL.len();
const ABSENT: i64 = -1;

/// No real clock shows more, and sums of such times do not overflow.
const TIME_MAX_MS: i64 = 1 << 60;

/// What one node says. A node of an older release counts as the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reading {
    /// Its system clock.
    pub(super) clock: Option<i64>,
    /// The clock of most nodes, if it has the controller role and so hears them all.
    pub(super) common_clock: Option<i64>,
    /// The earliest system clock that it hears.
    pub(super) earliest_clock: Option<i64>,
    /// Its own defaults, if it is a broker.
    pub(super) defaults: Option<ExpiryDefaults>,
    /// The defaults that most brokers agree with, if it has the controller role.
    pub(super) common_defaults: Option<ExpiryDefaults>,
}

impl Reading {
    fn encode(&self, now_ms: i64) -> Chain {
        let clocks = [self.clock, self.common_clock, self.earliest_clock];
        let clocks = clocks.map(|it| it.map_or(ABSENT, |origin| (origin + now_ms).max(0)));
        let defaults = [self.defaults, self.common_defaults];
        let defaults = defaults.map(|it| it.unwrap_or([ABSENT; Expiry::ALL.len()]));
        let numbers = clocks.iter().chain(defaults.as_flattened());
        Slice::copy_of(&numbers.flat_map(|it| it.to_le_bytes()).collect::<Vec<_>>()).into()
    }

    fn decode(payload: &Chain, now_ms: i64) -> Self {
        let mut words = [[0; 8]; NUMBERS];
        if payload.len() < size_of_val(&words) {
            return Self::default();
        }
        payload.copy_to(0, words.as_flattened_mut());
        let [clock, common_clock, earliest_clock, rest @ ..] = words.map(i64::from_le_bytes);
        let [clock, common_clock, earliest_clock] = [clock, common_clock, earliest_clock]
            .map(|ms| (0..TIME_MAX_MS).contains(&ms).then(|| ms - now_ms));
        let defaults = |it: Option<&ExpiryDefaults>| it.copied().filter(|it| it[0] != ABSENT);
        let [defaults, common_defaults] = [rest.first_chunk(), rest.last_chunk()].map(defaults);
        Self { clock, common_clock, earliest_clock, defaults, common_defaults }
    }
}

/// The latest reading of this node and of each peer.
pub(super) struct Readings {
    runtime: Rc<Runtime>,
    own: Cell<Reading>,
    /// By node ID, each with the monotonic time of its request.
    heard: RefCell<BTreeMap<i32, (i64, Reading)>>,
    disk_loads: DiskLoads,
}

impl Readings {
    pub(super) fn new(runtime: Rc<Runtime>) -> Self {
        let (own, heard, disk_loads) = Default::default();
        Self { runtime, own, heard, disk_loads }
    }

    /// What follows the readings in the payload.
    pub(super) fn disk_loads(&self) -> &DiskLoads {
        &self.disk_loads
    }

    fn now_ms(&self) -> i64 {
        (self.runtime.monotonic_ns() / 1_000_000).cast_signed()
    }

    /// The origin of this node's system clock.
    pub(super) fn own_clock(&self) -> i64 {
        self.runtime.system_ms() - self.now_ms()
    }

    pub(super) fn set_own(&self, own: Reading) {
        self.own.set(own);
    }

    /// The payload of a response to a heartbeat.
    pub(super) fn payload(&self) -> Chain {
        let own = Reading { clock: Some(self.own_clock()), ..self.own.get() };
        let (mut payload, loads) = (own.encode(self.now_ms()), self.disk_loads.payload());
        if !loads.is_empty() {
            payload.push(Slice::copy_of(&loads));
        }
        payload
    }

    /// The ID of a heartbeat is its time, so that a delayed response does not pass for a slow
    /// clock.
    pub(super) fn heartbeat_id(&self) -> u64 {
        self.now_ms().cast_unsigned()
    }

    /// Takes the response of `node` to the heartbeat `id`.
    pub(super) fn note(&self, node: i32, id: u64, payload: &Chain) {
        let reading = Reading::decode(payload, self.now_ms());
        self.heard.borrow_mut().insert(node, (id.cast_signed(), reading));
        if payload.len() > NUMBERS * 8 {
            let loads = payload.sub(NUMBERS * 8..payload.len()).to_vec();
            self.disk_loads.note(node, &loads, self.runtime.now());
        }
    }

    /// The last reading of a node, which may be down by now.
    pub(super) fn last_of(&self, node: i32) -> Option<Reading> {
        self.heard.borrow().get(&node).map(|(_, reading)| *reading)
    }

    /// The readings of the last few seconds.
    pub(super) fn recent(&self) -> Vec<(i32, Reading)> {
        let (heard, since_ms) = (self.heard.borrow(), self.now_ms() - CLOCK_READING_AGE_MS);
        let recent = heard.iter().filter(|(_, (asked_ms, _))| *asked_ms >= since_ms);
        recent.map(|(node, (_, reading))| (*node, *reading)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_is_moved_to_the_receivers_monotonic_clock() {
        let sent = Reading { clock: Some(900), defaults: Some([7; 9]), ..Reading::default() };
        let payload = sent.encode(100);
        assert_eq!(Reading::decode(&payload, 30), Reading { clock: Some(970), ..sent });
        assert_eq!(Reading::decode(&payload.sub(0..159), 30), Reading::default());
        assert_eq!(Reading::decode(&Slice::copy_of(&[0x7f; 200]).into(), 30).clock, None);
    }
}
