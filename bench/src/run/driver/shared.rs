//! The native share consumer. Each subscription of a load is a temporary share group.

use millrace_net::client::{
    admin::Admin,
    error::Result,
    group::{Committed, Offsets},
    share::ShareConsumer,
};

use super::{Arrival, Consuming, native::POLL};
use crate::{
    payload::Stamp,
    queue,
    run::job::{Clock, Job},
};

fn group(job: &Job, subscription: usize) -> String {
    format!("millrace-bench-{:08x}-{subscription}", job.run)
}

fn groups(job: &Job) -> impl Iterator<Item = String> {
    (0..job.subscriptions()).filter(|_| job.scenario.is_queue()).map(|it| group(job, it))
}

/// Creates the share groups of `job`, if it has any, at the offsets where its records will begin.
pub fn create_groups(admin: &mut Admin, job: &Job) -> Result<()> {
    groups(job).try_for_each(|group| {
        let starts = job.topics.iter().flat_map(|topic| {
            let name = topic.name.as_str();
            topic.starts.iter().map(move |(index, at)| ((name.into(), *index), Committed::at(*at)))
        });
        let refused = admin.alter_share_offsets(&group, &Offsets::from_iter(starts))?;
        refused.into_values().next().map_or(Ok(()), Err)
    })
}

/// Deletes those groups. One that stays changes no figure.
pub fn delete_groups(admin: &mut Admin, job: &Job) {
    groups(job).for_each(|group| drop(admin.delete_group(&group)));
}

/// A member of a subscription's group.
pub struct Member {
    consumer: ShareConsumer,
    run: u32,
}

impl Member {
    /// Connects it. Its first poll joins the group.
    pub fn connect(job: &Job, subscription: usize) -> Result<Self> {
        let properties = &job.scenario.consumer_property;
        let config = queue::config(&job.servers, &group(job, subscription), properties)?;
        let security = job.scenario.consumer_security().build()?;
        let topics = Vec::from_iter(job.topics.iter().map(|it| it.name.as_str()));
        let consumer = ShareConsumer::connect_secured(config, &topics, &security)?;
        Ok(Self { consumer, run: job.run })
    }
}

impl Consuming for Member {
    fn poll(&mut self, clock: Clock, arrivals: &mut Vec<Arrival>) -> Result<()> {
        queue::accept_next(&mut self.consumer, POLL, &mut |record| {
            let value = record.value.unwrap_or_default();
            arrivals.extend(Stamp::read(self.run, value).map(|stamp| Arrival {
                topic: 0,
                partition: record.partition,
                stamp,
                key: record.key.and_then(|key| key.try_into().ok()).map(u64::from_be_bytes),
                bytes: value.len(),
                readable: None,
                delivered: clock.now(),
            }));
        })?;
        Ok(())
    }
}
