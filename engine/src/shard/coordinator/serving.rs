//! A coordinator at work: who asked it, and which of its answers wait for the log.
//!
//! Knows neither log nor clock. Invariant: an answer leaves once everything is acknowledged that
//! the coordinator had decided by then, its own records and all before them, so that nobody acts on
//! what a power cut takes back. One that only has its client join, or that tells it nothing new,
//! leaves at once.

use std::collections::{BTreeMap, VecDeque};

use super::{Logic, Outcome, Requester};
use crate::{coordination::Ticket, io::Env};

/// An answer and who it is for.
pub(super) type Reply<E, L> = (Requester<E, L>, Outcome<E, L>);

/// See the module.
pub(super) struct Serving<E: Env, L: Logic<E>> {
    state: L::State,
    /// Those whom it has not answered yet, in the order of their calls.
    askers: BTreeMap<Ticket, Requester<E, L>>,
    last_ticket: u64,
    /// For each batch that is not acknowledged yet, the oldest first, whose answers follow it.
    held: VecDeque<Vec<Ticket>>,
    /// The answers that follow a batch.
    decided: BTreeMap<Ticket, Reply<E, L>>,
}

impl<E: Env, L: Logic<E>> Serving<E, L> {
    pub(super) fn new(state: L::State) -> Self {
        Self {
            state,
            askers: BTreeMap::new(),
            last_ticket: 0,
            held: VecDeque::new(),
            decided: BTreeMap::new(),
        }
    }

    /// The ticket by which any later decision may answer `requester`.
    pub(super) fn admit(&mut self, requester: Requester<E, L>) -> Ticket {
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);
        self.askers.insert(ticket, requester);
        ticket
    }

    pub(super) fn state(&mut self) -> &mut L::State {
        &mut self.state
    }

    /// When the coordinator has something to do by itself, in monotonic milliseconds.
    pub(super) fn wake_at_ms(&self) -> Option<u64> {
        L::wake_at_ms(&self.state)
    }

    /// Notes `batches` that are about to be appended, and what is answered behind them. Returns the
    /// answers that wait for nothing.
    pub(super) fn hold(
        &mut self,
        batches: usize,
        answers: Vec<(Ticket, Outcome<E, L>)>,
        are_immediate: bool,
    ) -> Vec<Reply<E, L>> {
        self.held.extend((0..batches).map(|_| Vec::new()));
        let mut at_once = Vec::new();
        for (ticket, outcome) in answers {
            // Who was dismissed has an answer already.
            let Some(requester) = self.askers.remove(&ticket) else { continue };
            let is_immediate = are_immediate || outcome.as_ref().is_err_and(L::is_immediate);
            match self.held.back_mut() {
                Some(last) if !is_immediate => {
                    last.push(ticket);
                    self.decided.insert(ticket, (requester, outcome));
                }
                _ => at_once.push((requester, outcome)),
            }
        }
        at_once
    }

    /// Refuses instead what is still held; returns these answers.
    pub(super) fn withdraw(&mut self, withdrawn: Vec<(Ticket, L::Refusal)>) -> Vec<Reply<E, L>> {
        let refuse = |(ticket, refusal)| {
            let (requester, _) = self.decided.remove(&ticket)?;
            Some((requester, Err(refusal)))
        };
        withdrawn.into_iter().filter_map(refuse).collect()
    }

    /// The oldest batch is acknowledged; returns the answers that followed it.
    pub(super) fn written(&mut self) -> Vec<Reply<E, L>> {
        let tickets = self.held.pop_front().expect("each batch is noted before it is appended");
        tickets.into_iter().filter_map(|ticket| self.decided.remove(&ticket)).collect()
    }

    /// Those whom the coordinator has not answered yet; what it answers them later is nobody's.
    pub(super) fn dismiss(&mut self) -> impl Iterator<Item = Requester<E, L>> + use<E, L> {
        std::mem::take(&mut self.askers).into_values()
    }

    /// All who have no answer, those first whom the coordinator has answered.
    pub(super) fn take_askers(&mut self) -> impl Iterator<Item = Requester<E, L>> + use<E, L> {
        let decided = std::mem::take(&mut self.decided);
        decided.into_values().map(|(requester, _)| requester).chain(self.dismiss())
    }
}
