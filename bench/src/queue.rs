//! Loads whose consumers form a share group, and accept every record.

use std::time::Duration;

use millrace_client::{
    consumer::RecordView,
    error::Result,
    security::ClientSecurity,
    share::{Acknowledgement, ShareConfig, ShareConsumer},
};

use crate::settings::{consumer_lacks, setting};

/// The consumer property that asks for a share group. Only the benchmark has it.
const PROPERTY: &str = "group.protocol=share";

/// Whether the consumer `properties` ask for a share group.
pub(crate) fn is_wanted(properties: &[String]) -> bool {
    properties.iter().any(|it| it == PROPERTY)
}

/// The settings of a member of `group`.
pub(crate) fn config(servers: &str, group: &str, properties: &[String]) -> Result<ShareConfig> {
    let mut config = ShareConfig::new(servers, group);
    "millrace-bench".clone_into(&mut config.client.client_id);
    for property in properties.iter().filter(|it| *it != PROPERTY) {
        let (name, value) = setting("--consumer-property", property)?;
        if name != "group.id" && !ClientSecurity::is_setting(name) && !consumer_lacks(name) {
            config.set(name, value)?;
        }
    }
    Ok(config)
}

/// Visits and accepts the records of one poll, and returns their count.
pub(crate) fn accept_next(
    consumer: &mut ShareConsumer,
    timeout: Duration,
    visit: &mut dyn FnMut(&RecordView<'_>),
) -> Result<usize> {
    let mut deliveries = Vec::new();
    consumer.poll_each(timeout, &mut |record, delivery| {
        visit(record);
        deliveries.push(delivery);
    })?;
    deliveries.iter().for_each(|it| consumer.acknowledge(it, Acknowledgement::Accept));
    Ok(deliveries.len())
}
