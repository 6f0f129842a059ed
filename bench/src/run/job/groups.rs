//! The temporary groups of a load: one consumer group or share group for each subscription.
//!
//! Invariant: only groups with this load's own random name are changed or deleted.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_client::{
    admin::Admin,
    error::{ClientError, Kind, Result},
    group::{Committed, Offsets},
};

use super::{Job, SetPosition};

/// How long the members may take to get their partitions, and the time between two checks.
const JOIN_LIMIT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The name of a subscription's group.
pub(crate) fn name(job: &Job, subscription: usize) -> String {
    format!("millrace-bench-{:08x}-{subscription}", job.run)
}

/// The names of all groups of `job`.
pub(crate) fn names(job: &Job) -> impl Iterator<Item = String> {
    let has_groups = job.scenario.is_queue() || job.scenario.joins_groups();
    (0..job.subscriptions()).filter(move |_| has_groups).map(|it| name(job, it))
}

fn starts(job: &Job) -> Offsets {
    let starts = job.topics.iter().flat_map(|topic| {
        let name = topic.name.as_str();
        topic.starts.iter().map(move |(index, at)| ((name.into(), *index), Committed::at(*at)))
    });
    starts.collect()
}

/// Creates the groups of `job`, if it has any, at the offsets where its records will begin.
pub(crate) fn create(admin: &mut Admin, job: &Job) -> Result<()> {
    let deadline = Instant::now() + JOIN_LIMIT;
    names(job).try_for_each(|group| {
        loop {
            let refused = if job.scenario.is_queue() {
                admin.alter_share_offsets(&group, &starts(job))?
            } else {
                admin.alter_group_offsets(&group, &starts(job))?
            };
            match refused.into_values().next() {
                // The coordinator may not have heard of a new topic yet.
                Some(error) if error.is_unknown_topic() && Instant::now() < deadline => {
                    thread::sleep(POLL_INTERVAL)
                }
                refusal => return refusal.map_or(Ok(()), Err),
            }
        }
    })
}

/// Waits until all members of each consumer group have their partitions, so that the load does not
/// measure the joins. `check` fails if the wait is to end.
pub(crate) fn await_members(
    admin: &mut Admin,
    job: &Job,
    check: &mut dyn FnMut() -> Result<()>,
) -> Result<()> {
    let members = job.consumers(SetPosition { number: 0, count: 1 }).filter(|it| it.0 == 0).count();
    let deadline = Instant::now() + JOIN_LIMIT;
    for group in names(job) {
        while settled_members(admin, job, &group)? != Some(members) {
            check()?;
            if Instant::now() >= deadline {
                let text =
                    format!("timed out waiting for {members} consumers to join group {group}");
                return Err(ClientError::new(Kind::TimedOut, text));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

/// The number of members of a consumer group, if they have all partitions of `job`.
pub(crate) fn settled_members(admin: &mut Admin, job: &Job, group: &str) -> Result<Option<usize>> {
    let group = admin.describe_group(group)?;
    let assigned: usize = group.members.iter().map(|it| it.partitions.len()).sum();
    Ok((group.state == "Stable" && assigned == job.partitions()).then_some(group.members.len()))
}

/// By how much the consumer groups have advanced their committed offsets, if there are any.
pub(crate) fn committed(admin: &mut Admin, job: &Job) -> Option<u64> {
    let starts = job.scenario.joins_groups().then(|| starts(job))?;
    let advanced = |group: String| {
        let offsets = admin.group_offsets(&group).ok()?;
        let each = starts.iter().filter_map(|(place, start)| {
            u64::try_from(offsets.get(place)?.offset - start.offset).ok()
        });
        Some(each.sum::<u64>())
    };
    names(job).map(advanced).sum()
}

/// Deletes the groups. One that stays changes no figure.
pub(crate) fn delete(admin: &mut Admin, job: &Job) {
    names(job).for_each(|group| drop(admin.delete_group(&group)));
}
