//! Connections for load generators, which send and read copies of one batch.
//!
//! Nothing is encoded or decoded for each record, and one thread drives many connections with
//! [`wait_readable`]. Nothing is retried either: after any error, a connection is unusable.

mod consumer;
mod producer;
mod template;

use std::collections::BTreeMap;

pub use consumer::ShapedConsumer;
pub use millrace_base::io::net::wait_readable;
use millrace_base::io::probe::descriptors;
pub use producer::ShapedProducer;
pub use template::{Tag, Template};

use super::{
    config::ClientConfig,
    error::{Result, no_leader},
    links::Links,
    security::ClientSecurity,
};

/// The leaders of one topic, to which connections are opened.
#[derive(Debug)]
pub struct Leaders {
    links: Links,
    topic: String,
    /// By node ID.
    partitions: BTreeMap<i32, Vec<i32>>,
}

impl Leaders {
    /// Waits until each partition has a leader. Also raises the process's limit on open files.
    ///
    /// # Errors
    /// If that takes longer than `default.api.timeout.ms`, or access is denied.
    pub fn find(config: &ClientConfig, security: &ClientSecurity, topic: &str) -> Result<Self> {
        let _connecting_reports_a_shortage = descriptors(0);
        let mut links = Links::secured(config.clone(), security);
        let deadline = links.deadline();
        let partitions = links.retry(deadline, |links| {
            links.refresh(Some(&[topic]), false, deadline)?;
            let info = links.cluster().topics.get(topic).ok_or_else(|| no_leader(topic, 0))?;
            info.failure().map_or(Ok(()), Err)?;
            let mut partitions = BTreeMap::<_, Vec<_>>::new();
            for it in &info.partitions {
                if it.leader < 0 {
                    return Err(no_leader(topic, it.partition));
                }
                partitions.entry(it.leader).or_default().push(it.partition);
            }
            if partitions.is_empty() { Err(no_leader(topic, 0)) } else { Ok(partitions) }
        })?;
        Ok(Self { links, topic: topic.to_owned(), partitions })
    }
}
