//! The settings of a share consumer, under Kafka's names and with its defaults.

use crate::{
    config::{ClientConfig, boolean, known, number},
    error::{ClientError, Result},
};

/// Settings of a [`ShareConsumer`](super::ShareConsumer).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShareConfig {
    /// How to reach the cluster.
    pub client: ClientConfig,
    /// `group.id`.
    pub group_id: String,
    /// `fetch.min.bytes`: the broker responds as soon as this much data is available.
    pub fetch_min_bytes: i32,
    /// `fetch.max.wait.ms`: how long a broker waits for `fetch.min.bytes`.
    pub fetch_max_wait_ms: i32,
    /// `fetch.max.bytes`: the size limit of a response. A larger first batch is still returned.
    pub fetch_max_bytes: i32,
    /// `max.poll.records`: how many records a fetch asks each broker for.
    pub max_poll_records: i32,
    /// `share.acquire.mode=record_limit`: that count is not rounded up to whole batches, and one
    /// broker is asked at a time.
    pub limits_records: bool,
    /// `check.crcs`: verify each batch before its records are returned.
    pub check_crcs: bool,
    /// Keeps a record in the queue if this consumer releases it at the delivery limit, or lets its
    /// lock expire. Kafka, and Millrace before 0.4.0, ignore this.
    pub spares_last_attempts: bool,
}

impl ShareConfig {
    /// Returns the default settings for a member of `group_id`.
    #[must_use]
    pub fn new(bootstrap_servers: impl Into<String>, group_id: impl Into<String>) -> Self {
        Self {
            client: ClientConfig::new(bootstrap_servers),
            group_id: group_id.into(),
            fetch_min_bytes: 1,
            fetch_max_wait_ms: 500,
            fetch_max_bytes: 50 << 20,
            max_poll_records: 500,
            limits_records: false,
            check_crcs: true,
            spares_last_attempts: false,
        }
    }

    /// Sets one setting by Kafka's name.
    ///
    /// # Errors
    /// `Invalid` if the name is unknown or the value is not of its type.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        known(self.set_if_known(name, value)?, name)
    }

    /// Sets one setting by Kafka's name. `Ok(false)` if this client has none of that name.
    ///
    /// # Errors
    /// `Invalid` if the value is not of the setting's type, or the setting belongs to the group.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        let invalid = |advice: &str| Err(ClientError::invalid(format!("{name}={value}: {advice}")));
        match (name, value.to_ascii_lowercase().as_str()) {
            ("group.id", _) => value.clone_into(&mut self.group_id),
            ("fetch.min.bytes", _) => self.fetch_min_bytes = number(name, value)?,
            ("fetch.max.wait.ms", _) => self.fetch_max_wait_ms = number(name, value)?,
            ("fetch.max.bytes", _) => self.fetch_max_bytes = number(name, value)?,
            ("max.poll.records", _) => self.max_poll_records = number(name, value)?,
            ("check.crcs", _) => self.check_crcs = boolean(name, value)?,
            ("share.acquire.mode", "record_limit") => self.limits_records = true,
            ("share.acquire.mode", "batch_optimized") => self.limits_records = false,
            ("share.acquire.mode", _) => {
                return invalid("expected batch_optimized or record_limit");
            }
            ("share.acknowledgement.mode", "explicit") => {}
            ("share.acknowledgement.mode", _) => return invalid("this client needs explicit"),
            ("auto.offset.reset" | "isolation.level", _) => {
                return invalid(&format!("for a share group, set share.{name} on the group"));
            }
            _ => return self.client.set_if_known(name, value),
        }
        Ok(true)
    }
}
