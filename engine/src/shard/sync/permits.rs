//! Limits how many tasks of a shard do something at a time. Tasks get their turns in order.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use super::join::{Join, Slot};

pub(in crate::shard) struct Permits {
    free: Cell<usize>,
    waiting: RefCell<VecDeque<Slot<Permit>>>,
}

/// Passes to the next task when it is dropped.
pub(in crate::shard) struct Permit(Rc<Permits>);

impl Permits {
    pub(in crate::shard) fn new(count: usize) -> Rc<Self> {
        assert!(count > 0, "one task can go on");
        Rc::new(Self { free: Cell::new(count), waiting: RefCell::default() })
    }

    pub(in crate::shard) async fn acquire(self: &Rc<Self>) -> Permit {
        if let Some(left) = self.free.get().checked_sub(1) {
            self.free.set(left);
            return Permit(self.clone());
        }
        let join = Join::new(1);
        self.waiting.borrow_mut().push_back(join.slot(0));
        join.wait().await.pop().flatten().expect("a waiting task gets a permit")
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        loop {
            let next = self.0.waiting.borrow_mut().pop_front();
            match next {
                Some(slot) if slot.is_awaited() => return slot.fulfil(Self(self.0.clone())),
                Some(_) => {}
                None => return self.0.free.update(|free| free + 1),
            }
        }
    }
}
