//! What the requests of one connection tell each other, so that a wait of one holds up no other.

use std::{cell::RefCell, rc::Rc};

use millrace_engine::shard::signal::Signal;

/// What a request does in its transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::handler) enum Step {
    /// It commits offsets, which the group's coordinator keeps in order.
    Offsets,
    Other,
}

/// See the module.
#[derive(Default)]
pub(crate) struct RequestOrder {
    /// Fired when the newest request has its place, so that the next one may start. A request that
    /// never fires it is completed first.
    pub(crate) placed: Signal,
    /// Fired when the current fetch is to wait no longer.
    pub(crate) wait_end: Rc<Signal>,
    /// The requests in progress that belong to transactions, by their transactional IDs.
    steps: RefCell<Vec<(String, Step)>>,
    step_ended: Signal,
}

/// A step of a transaction, which lasts until this is dropped.
pub(in crate::handler) struct StepInProgress<'a> {
    order: &'a RequestOrder,
    id: &'a str,
}

impl RequestOrder {
    /// Waits for the earlier steps of the transactional ID, because only its commits of offsets may
    /// overlap. No later request starts meanwhile.
    pub(in crate::handler) async fn begin_step<'a>(
        &'a self,
        id: &'a str,
        step: Step,
    ) -> StepInProgress<'a> {
        let conflicts = |it: &(String, Step)| it.0 == id && [it.1, step] != [Step::Offsets; 2];
        while self.steps.borrow().iter().any(conflicts) {
            self.step_ended.rearm();
            self.step_ended.wait().await;
        }
        self.steps.borrow_mut().push((id.to_owned(), step));
        StepInProgress { order: self, id }
    }
}

impl Drop for StepInProgress<'_> {
    fn drop(&mut self) {
        let mut steps = self.order.steps.borrow_mut();
        // All steps of one ID are alike.
        let at = steps.iter().position(|it| it.0 == self.id).expect("it was added at its start");
        steps.swap_remove(at);
        self.order.step_ended.fire();
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    #[test]
    fn only_the_offsets_of_one_transaction_overlap() {
        let order = RequestOrder::default();
        let context = &mut Context::from_waker(Waker::noop());
        let mut begin = |id, step| match pin!(order.begin_step(id, step)).poll(context) {
            Poll::Ready(step) => Some(step),
            Poll::Pending => None,
        };
        let offsets = [(); 2].map(|()| begin("a", Step::Offsets).expect("they overlap"));
        assert!(begin("a", Step::Other).is_none());
        assert!(begin("b", Step::Other).is_some());
        drop(offsets);
        let _end = begin("a", Step::Other).expect("the offsets are done");
        assert!(begin("a", Step::Offsets).is_none() && begin("a", Step::Other).is_none());
    }
}
