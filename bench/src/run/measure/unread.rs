//! Tells records that are lost from those that a stalled or failed consumer has not reached.
//!
//! A missing record is unread if the topic has it intact, and its subscription has not passed it.
//! If the topic cannot be read, no record is known to be lost. Either makes a load invalid.

use std::sync::Arc;

use millrace_client::{
    admin::OffsetSpec, config::IsolationLevel, consumer::RecordView, error::Result,
};

use super::watch::Told;
use crate::{
    delivery::Ledger,
    hosts::interrupted,
    records::Cache,
    run::{
        clients::consumers::{Arrival, Read},
        job::Job,
        measurement::Measurement,
    },
    security, topic,
};

/// The offsets between two checks for a signal.
const CHECK_INTERVAL: i64 = 4_096;

/// Fills in which of the missing records of `load` are only unread.
pub(crate) fn find(job: &Job, load: &mut Measurement, told: Told<'_>) {
    let acknowledged = &load.acks.ledger;
    let is_complete = |read: &Read| acknowledged.missing_in(&read.received.ledger, &[]) == 0;
    if load.is_unchecked || load.read.iter().all(is_complete) {
        return;
    }
    load.search_error = search(job, &mut load.read, told).err().map(|it| it.to_string());
}

fn search(job: &Job, subscriptions: &mut [Read], told: Told<'_>) -> Result<()> {
    let scenario = &job.scenario;
    let mut admin = security::admin(&job.servers, &scenario.consumer_security().build()?)?;
    let records = Cache::default().records(scenario, &job.samples)?;
    for topic in &job.topics {
        let name = Arc::from(topic.name.as_str());
        // A partition that was added during the load has only newer records.
        let described = admin.metadata(Some(&[&topic.name]))?.topics.remove(&topic.name);
        let all = described.into_iter().flat_map(|it| it.partitions).map(|it| (it.partition, 0));
        let added = all.filter(|it| topic.starts.iter().all(|old| old.0 != it.0));
        for (partition, start) in topic.starts.iter().copied().chain(added) {
            let mut offset = |spec| -> Result<i64> {
                let found = topic::offsets(&mut admin, &name, &[partition], spec)?;
                Ok(found.first().map_or(start, |it| it.1))
            };
            let offsets = offset(OffsetSpec::Earliest)?.max(start)..offset(OffsetSpec::Latest)?;
            let (first, mut tails) = (offsets.start, vec![Ledger::default(); subscriptions.len()]);
            let visit = |_: &_, record: &RecordView<'_>| {
                if (record.offset - first) % CHECK_INTERVAL == 0 && !told(scenario.end(), 0) {
                    return Err(interrupted());
                }
                let arrival = Arrival::of(job.run, topic.number, record);
                let intact = arrival.filter(|it| it.is_intact(scenario, &records));
                let Some(Arrival { stamp, .. }) = intact else { return Ok(()) };
                for (read, tail) in subscriptions.iter().zip(&mut tails) {
                    if !read.received.ledger.contains(stamp) {
                        // Only the first record of a shaped batch has a stamp.
                        tail.insert_many(stamp, scenario.batch_records.max(1));
                    } else if !scenario.is_queue() {
                        // Only a queue may deliver a record that it has passed.
                        *tail = Ledger::default();
                    }
                }
                Ok(())
            };
            admin.read_records(
                (&name, partition),
                offsets,
                IsolationLevel::ReadUncommitted,
                visit,
            )?;
            for (read, tail) in subscriptions.iter_mut().zip(&tails) {
                read.unread.merge(tail);
            }
        }
    }
    Ok(())
}
