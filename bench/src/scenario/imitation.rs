//! The client whose batching the native driver imitates, and that client's names for settings.

use std::time::Duration;

use millrace_base::text::{escape_controls, split_setting};
use millrace_client::{
    error::{ClientError, Result},
    partitioner::Strategy,
    producer::Batching,
};

use super::{
    choices::{BatchAs, Driver},
    fields::{PRODUCER_FIELDS, Scenario},
};
use crate::{compression, settings::lacking};

/// The settings of librdkafka that [`Batching`] holds.
const BATCH_RECORDS: &str = "batch.num.messages";
const QUEUED_RECORDS: &str = "queue.buffering.max.messages";
const STICKY_MS: &str = "sticky.partitioning.linger.ms";

impl Scenario {
    /// The rules of the native producer. Fails if a setting of them is no number.
    pub(crate) fn batching(&self) -> Result<Batching> {
        if self.client() == BatchAs::Java {
            return Ok(Batching::Java);
        }
        let number = |name: &str| {
            let mut settings = self.producer_property.iter().filter_map(|it| split_setting(it));
            let parsed = settings.rfind(|it| it.0 == name).map(|(_, value)| {
                let text = format!("{name}={}: expected an integer", escape_controls(value));
                value.parse::<u32>().map_err(|_| ClientError::invalid(text))
            });
            parsed.transpose()
        };
        Ok(Batching::Librdkafka {
            batch_records: number(BATCH_RECORDS)?.unwrap_or(10_000) as usize,
            queued_records: number(QUEUED_RECORDS)?.unwrap_or(0) as usize,
            sticky: Duration::from_millis(number(STICKY_MS)?.map_or(2 * self.linger_ms, u64::from)),
        })
    }

    /// How the load's client places records, unless a setting says otherwise.
    pub(crate) fn default_partitioner(&self) -> Strategy {
        match self.client() {
            BatchAs::Java => Strategy::Sticky,
            BatchAs::Librdkafka => Strategy::ConsistentRandom,
        }
    }

    /// The producer properties under the native client's names, without those of [`Batching`].
    pub(super) fn native_properties(&self) -> Vec<String> {
        if (self.driver, self.batch_as) != (Driver::Native, BatchAs::Librdkafka) {
            return self.producer_property.clone();
        }
        let level = format!("compression.{}.level", self.compression_type.to_ascii_lowercase());
        let translated = |property: &String| {
            let Some((name, value)) = split_setting(property) else {
                return Some(property.clone());
            };
            let name = match (name, value.parse::<u32>()) {
                (BATCH_RECORDS | QUEUED_RECORDS | STICKY_MS, _) => return None,
                ("queue.buffering.max.kbytes", Ok(kib)) => {
                    return Some(format!("buffer.memory={}", u64::from(kib) << 10));
                }
                ("compression.level", Ok(1..)) if compression::is_level(&level) => &level,
                ("message.max.bytes", _) => "max.request.size",
                ("message.send.max.retries", _) => "retries",
                ("message.timeout.ms", _) => "delivery.timeout.ms",
                _ => PRODUCER_FIELDS.iter().find(|it| it.1 == name).map_or(name, |it| it.0),
            };
            Some(format!("{name}={value}"))
        };
        self.producer_property.iter().filter_map(translated).collect()
    }

    /// A notice for each setting that has no effect because the native client lacks it.
    pub(super) fn lacking_settings(&self) -> Vec<String> {
        match self.driver {
            Driver::Native => {
                let can_change_driver = !self.has_own_records() && !self.is_shaped();
                lacking(&self.native_properties(), &self.consumer_property, can_change_driver)
            }
            _ => Vec::new(),
        }
    }
}
