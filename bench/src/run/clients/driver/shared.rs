//! The native share consumer. Each subscription of a load is a temporary share group.

use millrace_client::{error::Result, share::ShareConsumer};

use super::{Consuming, native::POLL};
use crate::{
    queue,
    run::{
        clients::consumers::Arrival,
        clock::Clock,
        job::{Job, groups},
    },
};

/// A member of a subscription's group.
pub(crate) struct Member {
    consumer: ShareConsumer,
    run: u32,
}

impl Member {
    /// Connects it. Its first poll joins the group.
    pub(crate) fn connect(job: &Job, subscription: usize) -> Result<Self> {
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
            let arrival = Arrival::of(self.run, 0, record);
            arrivals.extend(arrival.map(|it| Arrival { delivered: clock.now(), ..it }));
        })?;
        Ok(())
    }
}
