//! A shard's two budgets for fetch responses. Slow consumers have their own, so that they wait for
//! each other and leave the memory of the fast ones alone.

use std::rc::Rc;

use millrace_engine::{io::buf::Pool, shard::ResponseBudget};

use crate::limits::UNSENT_SHARE;

/// How quickly a connection's socket has taken its last large fetch response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReadSpeed {
    #[default]
    Fast,
    Slow,
}

impl ReadSpeed {
    pub(crate) const ALL: [Self; 2] = [Self::Fast, Self::Slow];
}

pub(crate) struct ResponseBudgets([Rc<ResponseBudget>; 2]);

impl ResponseBudgets {
    pub(crate) fn new(pool: &Pool) -> Self {
        Self(ReadSpeed::ALL.map(|_| ResponseBudget::new(pool.budget_bytes() / UNSENT_SHARE)))
    }

    pub(crate) fn of(&self, speed: ReadSpeed) -> &Rc<ResponseBudget> {
        &self.0[speed as usize]
    }

    /// The memory of unsent responses, as far as it is within the budgets.
    pub(crate) fn covered_bytes(&self) -> usize {
        self.0.iter().map(|it| it.unsent_bytes().min(it.max_bytes())).sum()
    }
}
