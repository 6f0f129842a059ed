//! What takes long and is done apart from the group that wants it.
//!
//! The question is owned and never changes, so that any thread can answer it while the group goes
//! on. The answer may come late, or when the group has changed or is gone: what it is worth then is
//! the group's to say.

pub(super) mod assign;
pub(super) mod search;

use self::{
    assign::{Assign, Assigned},
    search::{Found, Search},
};

/// Work for a thread that keeps nobody waiting.
#[derive(Clone, Debug)]
pub enum Work {
    /// The partitions of a group's topics are to be shared out.
    Assign(Assign),
    /// Regular expressions are to be looked up among the topics.
    Search(Search),
}

/// What came of a [`Work`].
#[derive(Clone, Debug)]
pub enum Done {
    /// Of [`Work::Assign`].
    Assigned(Assigned),
    /// Of [`Work::Search`].
    Found(Found),
}

impl Work {
    /// Does it: where that keeps nobody waiting.
    #[must_use]
    pub fn run(self) -> Done {
        match self {
            Self::Assign(assign) => Done::Assigned(assign.run()),
            Self::Search(search) => Done::Found(search.run()),
        }
    }
}

impl Done {
    /// The group that wanted it.
    pub(crate) fn group(&self) -> &str {
        match self {
            Self::Assigned(assigned) => &assigned.group,
            Self::Found(found) => &found.group,
        }
    }
}
