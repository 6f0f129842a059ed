//! The clients that can put a load on: ours in this process, others in one of their own.
//!
//! A driver tells when things happened to a record and reckons nothing, so that all are measured by
//! the same arithmetic. Each producer and consumer belongs to the thread that connected it.

mod foreign;
mod native;
mod own_records;
mod process;
mod settings;
mod shared;
mod transactional;

use std::sync::Arc;

use millrace_client::error::{ClientError, Result};

use super::{consumers::Arrival, producers::Share};
use crate::{
    partition_counts::PartitionCounts,
    records::Records,
    run::{
        application::Application,
        clock::Clock,
        job::{Job, layout::TopicPart},
    },
    scenario::Driver,
};

pub(crate) use process::{Process, Processes, build, unavailable};
pub(crate) use settings::producer_settings;

/// What a client of a load is made from.
#[derive(Clone, Copy)]
pub(crate) struct Equipment<'e> {
    pub(crate) job: &'e Job,
    pub(crate) records: &'e Arc<Records>,
    /// The process of another client library, or `None` for the native one.
    pub(crate) process: Option<&'e Process>,
    /// `None` in a load with stamps.
    pub(crate) application: Option<&'e Arc<Application>>,
    /// `None` unless a consumer must look for new partitions itself.
    pub(crate) partition_counts: Option<&'e Arc<PartitionCounts>>,
}

/// A producer that is connected.
pub(crate) trait Producing {
    /// What client it is, for the manifest.
    fn client(&self) -> String;
    /// Sends its share and waits for the fate of each record; fails when it takes no more.
    fn produce(&mut self, share: &mut Share<'_>) -> Result<()>;
}

/// A consumer that stands where the topic ended before the load.
pub(crate) trait Consuming {
    /// Adds the next records of the run to `arrivals`; none if none came for a tenth of a second.
    fn poll(&mut self, clock: Clock, arrivals: &mut Vec<Arrival>) -> Result<()>;
    /// Adds the records that it has consumed and no poll has returned. It is dropped next.
    fn leave(&mut self, _clock: Clock, _arrivals: &mut Vec<Arrival>) {}
    /// Takes part in its group's rebalances until the load `has_started`. A driver's process does
    /// that by itself.
    fn join(&mut self, _has_started: &dyn Fn() -> bool) -> Result<()> {
        Ok(())
    }
}

/// The cause, if `error` says that `driver` could not be built or started. A worker sends only the
/// text of an error.
pub(crate) fn why_unavailable(driver: Driver, error: &ClientError) -> Option<String> {
    Some(error.to_string().split_once(&format!("--driver {driver}: "))?.1.to_owned())
}

/// Connects producer `number`.
pub(crate) fn producer(with: Equipment<'_>, number: u32) -> Result<Box<dyn Producing>> {
    Ok(match with.process {
        Some(process) => Box::new(foreign::Client::producer(with, process, number)?),
        None if with.job.scenario.has_transactions() => {
            Box::new(transactional::producer(with, number)?)
        }
        None => Box::new(native::producer(with, number)?),
    })
}

/// Connects a consumer of these partitions from these offsets on.
pub(crate) fn consumer(
    with: Equipment<'_>,
    subscription: usize,
    parts: &[TopicPart],
) -> Result<Box<dyn Consuming>> {
    let job = with.job;
    Ok(match with.process {
        Some(process) => Box::new(foreign::Client::consumer(with, process, subscription, parts)?),
        None if job.scenario.is_queue() => Box::new(shared::Member::connect(job, subscription)?),
        None => Box::new(native::Reader::connect(with, subscription, parts)?),
    })
}
