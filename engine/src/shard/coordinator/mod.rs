//! What the group coordinator and the transaction coordinator share: loading a partition of an
//! internal topic, appending their records, holding responses until those are committed, timers,
//! and fail-over.
//!
//! Each implements [`Logic`], and a [`Driver`] runs it for one partition.

mod alarm;
pub(super) mod batches;
mod driver;
pub(super) mod load;
mod scan;
mod serving;

use std::rc::Rc;

pub(super) use self::driver::Driver;
use self::{batches::Batches, load::Replay};
use super::Shard;
use crate::{
    config::Expiry,
    coordination::{Now, Ticket},
    io::Env,
};

/// One kind of coordinator. A value lives as long as the shard leads the partition, and its
/// [`Logic::State`] is loaded again after every failed append.
pub(super) trait Logic<E: Env>: Sized + 'static {
    type State: Replay + 'static;
    type Call: 'static;
    type Response: 'static;
    type Refusal: Clone + From<Absence> + 'static;

    /// What the broker's log calls it, and what it coordinates.
    const NAMES: (&'static str, &'static str);

    /// The setting by which its state expires.
    const EXPIRY: Expiry;

    /// Whether it has work that no caller waits for, so that a dropped state must be loaded again
    /// even if no call comes.
    const RELOADS_WITHOUT_CALLS: bool;

    /// The state before the first record.
    fn empty(shard: &Shard<E>) -> Self::State;

    /// Begins to serve a state that has replayed the whole log.
    fn begin(driver: &Rc<Driver<E, Self>>, state: &mut Self::State, now: Now) -> Decision<E, Self>;

    fn call(
        driver: &Rc<Driver<E, Self>>,
        state: &mut Self::State,
        now: Now,
        ticket: Ticket,
        call: Self::Call,
    ) -> Decision<E, Self>;

    /// When [`Logic::wake`] has something to do, in monotonic milliseconds.
    fn wake_at_ms(state: &Self::State) -> Option<u64>;

    fn wake(driver: &Rc<Driver<E, Self>>, state: &mut Self::State, now: Now) -> Decision<E, Self>;

    /// Frees a small part of a state that is no longer used. Returns whether to call it again.
    fn free_some(state: &mut Self::State) -> bool;

    /// Whether this refusal is right whatever the log holds, so that it need not wait.
    fn is_immediate(refusal: &Self::Refusal) -> bool;
}

/// The response to a call.
pub(super) type Outcome<E, L> = Result<<L as Logic<E>>::Response, <L as Logic<E>>::Refusal>;

/// Takes the response to a call. It is called exactly once, and must not call the driver.
pub(super) type Requester<E, L> = Box<dyn FnOnce(Outcome<E, L>)>;

/// Why a driver refuses a call by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// The coordinator is no longer here.
    Gone,
    /// Its log is being loaded, or will be soon.
    Loading,
    /// Its log cannot be loaded.
    Unreadable,
}

/// What a coordinator has decided.
pub(super) struct Decision<E: Env, L: Logic<E>> {
    pub(super) batches: Batches,
    /// To be released once these batches and all earlier ones are committed.
    pub(super) answers: Vec<(Ticket, Outcome<E, L>)>,
    /// Whether the answers are right whatever becomes of earlier batches, and so need not wait.
    pub(super) is_immediate: bool,
    /// To replace earlier answers that are still held.
    pub(super) withdrawn: Vec<(Ticket, L::Refusal)>,
    /// To be run once these batches are committed, or at once if there are none.
    pub(super) then: Option<Box<dyn FnOnce()>>,
}
