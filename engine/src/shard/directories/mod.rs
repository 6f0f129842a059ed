//! Partition directories: which log directory holds one, and which topic it belongs to.

pub(super) mod identity;
pub(super) mod interrupted_moves;
pub(super) mod leftovers;
mod partition_list;
mod placement;
pub(super) mod set_aside;
pub(super) mod strays;
mod topic_marker;

use std::rc::Rc;

use self::{partition_list::PartitionList, set_aside::listing::Listings};
use crate::{
    io::Env,
    shard::{context::Context, partition::unopened::Unopened},
};

/// Finds, creates and renames the directories of one shard's partitions. It opens no log.
pub(super) struct Directories<E: Env> {
    context: Rc<Context<E>>,
    unopened: Rc<Unopened>,
    list: PartitionList<E>,
    listings: Listings,
}

impl<E: Env> Directories<E> {
    pub(super) fn new(context: Rc<Context<E>>, unopened: Rc<Unopened>) -> Self {
        let list = PartitionList::new(context.clone(), unopened.offline().clone());
        Self { context, unopened, list, listings: Listings::default() }
    }

    pub(super) fn list(&self) -> &PartitionList<E> {
        &self.list
    }
}
