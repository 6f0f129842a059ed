//! The native share consumer. Each subscription of a load is a temporary share group.

use millrace_net::client::{error::Result, share::ShareConsumer};

use super::{Arrival, Consuming, native::POLL};
use crate::{
    payload::Stamp,
    queue,
    run::{
        groups,
        job::{Clock, Job},
    },
};

/// A member of a subscription's group.
pub struct Member {
    consumer: ShareConsumer,
    run: u32,
}

impl Member {
    /// Connects it. Its first poll joins the group.
    pub fn connect(job: &Job, subscription: usize) -> Result<Self> {
        let properties = &job.scenario.consumer_property;
        let config = queue::config(&job.servers, &groups::name(job, subscription), properties)?;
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
            arrivals.extend(Stamp::find(self.run, record).map(|stamp| Arrival {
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
