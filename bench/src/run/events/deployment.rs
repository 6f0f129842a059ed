//! A rolling deployment of the load's consumers. Each one leaves when its successor has joined, so
//! that its group is never empty.

use std::sync::{Mutex, PoisonError};

use millrace_client::admin::Admin;

use super::{Step, Work, task::Task};
use crate::run::{
    clients::client_set::{ClientSet, Replacement},
    job::{Job, SetPosition, groups},
};

/// What a deployment asks of the client sets, which belong to the thread that watches the load.
#[derive(Default)]
pub(super) struct Orders {
    /// Each with the number of its consumer, counted through all client sets.
    pending: Mutex<Vec<(usize, Replacement)>>,
    failure: Mutex<Option<String>>,
}

impl Orders {
    pub(super) fn carry_out(&self, job: &Job, client_sets: &mut [Box<dyn ClientSet>]) {
        let count = client_sets.len();
        let pending =
            std::mem::take(&mut *self.pending.lock().unwrap_or_else(PoisonError::into_inner));
        for (consumer, step) in pending {
            let mut places = (0..count).flat_map(|number| {
                let own = job.consumers(SetPosition { number, count });
                own.enumerate().map(move |(index, _)| (number, index))
            });
            let (set, index) = places.nth(consumer).expect("each consumer is in one client set");
            if let Err(error) = client_sets[set].replace_consumer(index, step) {
                *self.failure.lock().unwrap_or_else(PoisonError::into_inner) =
                    Some(error.to_string());
            }
        }
    }
}

pub(super) fn deploy(task: &Task<'_>, orders: &Orders) -> Step<Work> {
    let count = task.job.consumers(SetPosition { number: 0, count: 1 }).count();
    let mut admin = task.reader()?;
    let mut await_members = |wanted| {
        task.wait_for(&format!("{wanted} consumers to have their partitions"), || {
            match orders.failure.lock().unwrap_or_else(PoisonError::into_inner).take() {
                Some(cause) => Err(cause.into()),
                None => Ok(settled_members(&mut admin, task.job)? == Some(wanted)),
            }
        })
    };
    await_members(count)?;
    for consumer in 0..count {
        for (step, members) in [(Replacement::StartNew, count + 1), (Replacement::StopOld, count)] {
            orders.pending.lock().unwrap_or_else(PoisonError::into_inner).push((consumer, step));
            await_members(members)?;
        }
    }
    let text = format!("replaced {count} consumer{}", if count == 1 { "" } else { "s" });
    Ok(Work::new(count as u64, text))
}

/// The members of all groups, unless one is rebalancing.
fn settled_members(admin: &mut Admin, job: &Job) -> Step<Option<usize>> {
    let each = groups::names(job).map(|group| groups::settled_members(admin, job, &group));
    Ok(each.sum::<Result<_, _>>()?)
}
