//! Fits one consumer's responses to the free memory and to the speed of the disk.
//!
//! If the budget is spent, a fetch can still return a small response at once. It waits for memory
//! only if its next batch is larger, or if its last response was.

use std::{pin::pin, rc::Rc};

use crate::{
    batch::Header,
    io::{Env, race},
    limits::{
        FETCH_READ_TIME_NS, HUNG_FETCH_READ, RESPONSE_RESERVATION_MIN_BYTES, SLOW_FETCH_READ_NS,
        SMALL_RESPONSE_BYTES,
    },
    shard::{
        Shard,
        api::reads::{Fetched, FetchedAll, Room, Visit},
        sync::response_budget::{Reservation, ResponseBudget},
    },
};

/// What a consumer's earlier responses say about its next one.
pub(super) struct Sizing {
    budget: Rc<ResponseBudget>,
    /// The records of the last response.
    last_bytes: usize,
    /// The first batch of the last response that was not small.
    batch_bytes: usize,
    /// How much the disk is expected to deliver in time.
    timely_bytes: usize,
    /// Whether the last response had room to spare, and left no partition out.
    is_caught_up: bool,
    /// The slot to read first. A client that expects all its partitions to fit may never reorder
    /// them, so they take turns here.
    first_slot: Option<usize>,
    has_lacked_memory: bool,
    has_slow_reads: bool,
}

impl Sizing {
    pub(super) fn new() -> Self {
        Self {
            budget: ResponseBudget::new(usize::MAX),
            last_bytes: 0,
            batch_bytes: 0,
            timely_bytes: usize::MAX,
            is_caught_up: false,
            first_slot: None,
            has_lacked_memory: false,
            has_slow_reads: false,
        }
    }

    pub(super) fn set_budget(&mut self, budget: Rc<ResponseBudget>) {
        self.budget = budget;
    }

    /// Whether the last read has waited for memory in vain. No watch fires for what it has left.
    pub(super) fn has_lacked_memory(&self) -> bool {
        self.has_lacked_memory
    }

    pub(super) fn has_slow_reads(&self) -> bool {
        self.has_slow_reads
    }

    /// Reads up to `max_bytes`, and returns a result for each of `visits` in their order.
    pub(super) async fn read<E: Env>(
        &mut self,
        shard: &Shard<E>,
        visits: &mut [Visit],
        max_bytes: usize,
    ) -> FetchedAll {
        self.has_lacked_memory = false;
        if visits.is_empty() {
            self.last_bytes = 0;
            return FetchedAll::new();
        }
        let first = self.first_slot.and_then(|slot| visits.iter().position(|it| it.slot == slot));
        let first = first.unwrap_or(0);
        visits.rotate_left(first);
        let wanted_bytes = visits.iter().map(Visit::max_bytes).sum::<usize>().min(max_bytes);
        let mut waits = self.last_bytes > SMALL_RESPONSE_BYTES;
        loop {
            let mut reservation =
                self.budget.try_reserve(wanted_bytes.min(self.timely_bytes), self.batch_bytes);
            if reservation.is_none() && waits {
                reservation = Box::pin(self.budget.reserve(self.batch_bytes, shard.env())).await;
                self.has_lacked_memory = reservation.is_none();
            }
            let allowed_bytes =
                reservation.as_ref().map_or(SMALL_RESPONSE_BYTES, Reservation::bytes);
            let (is_cut, began_ns) = (allowed_bytes < wanted_bytes, shard.env().monotonic_ns());
            let room = Room::new(if is_cut { allowed_bytes } else { max_bytes }, began_ns)
                .strict_if(reservation.is_none())
                .asking_for(if self.is_caught_up { max_bytes } else { 0 });
            let from_disk = reservation.as_ref().filter(|_| !self.is_caught_up);
            let mut fetched = {
                let reading = pin!(shard.read_all(visits, room));
                let watchdog = pin!(write_off_if_hung(from_disk, shard.env()));
                race(reading, watchdog).await.expect("only the read completes")
            };
            self.note_sizes(&fetched);
            let is_done = match &reservation {
                Some(reservation) => reservation.admits(self.batch_bytes),
                None => waits || !is_first_left_out(visits, &fetched),
            };
            self.is_caught_up = self.last_bytes < allowed_bytes.min(wanted_bytes) / 2
                && !visits.iter().zip(&fetched).any(|(visit, it)| visit.is_left_out(it));
            if is_done {
                let is_late = self.note_time(shard.env().monotonic_ns() - began_ns);
                if self.last_bytes > 0 {
                    self.first_slot = next_in_turn(visits, &fetched).filter(|_| is_cut || is_late);
                }
                visits.rotate_right(first);
                fetched.rotate_right(first);
                return fetched;
            }
            waits = true;
        }
    }

    fn note_sizes(&mut self, fetched: &[Fetched]) {
        self.last_bytes = fetched.iter().map(|it| it.records.len()).sum();
        if self.last_bytes > SMALL_RESPONSE_BYTES {
            let first = fetched.iter().find_map(|it| Header::from_chain(&it.records, 0));
            self.batch_bytes = first.expect("records are whole batches").size_bytes();
        }
    }

    /// Returns whether the read was late. The next one is then smaller, because a read that runs
    /// out of time wastes its incomplete batches.
    fn note_time(&mut self, time_ns: u64) -> bool {
        self.has_slow_reads = time_ns >= SLOW_FETCH_READ_NS;
        let is_late = time_ns >= FETCH_READ_TIME_NS;
        if is_late {
            self.timely_bytes = (self.last_bytes / 2).max(RESPONSE_RESERVATION_MIN_BYTES);
            self.is_caught_up = false;
        } else if time_ns < FETCH_READ_TIME_NS / 2 {
            self.timely_bytes = self.timely_bytes.saturating_mul(2);
        }
        is_late
    }
}

/// Keeps the readers of a hung disk from blocking those of other disks. It never completes.
async fn write_off_if_hung(reservation: Option<&Reservation>, env: &impl Env) {
    if let Some(reservation) = reservation {
        Box::pin(env.sleep(HUNG_FETCH_READ)).await;
        reservation.release();
    }
    std::future::pending().await
}

/// Whether the first partition that has readable records has returned none.
fn is_first_left_out(visits: &[Visit], fetched: &[Fetched]) -> bool {
    let mut before = visits.iter().zip(fetched).take_while(|(_, it)| it.records.is_empty());
    before.any(|(visit, it)| visit.is_left_out(it))
}

/// The slot of the first partition that was left out after another had returned records. If there
/// is none, the last one has got only what the others left.
fn next_in_turn(visits: &[Visit], fetched: &[Fetched]) -> Option<usize> {
    let mut after = visits.iter().zip(fetched).skip_while(|(_, it)| it.records.is_empty());
    let last = || visits.iter().zip(fetched).rfind(|(_, it)| !it.records.is_empty());
    after.find(|(visit, it)| visit.is_left_out(it)).or_else(last).map(|(visit, _)| visit.slot)
}
