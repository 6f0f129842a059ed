//! The settings of a load whose batches and requests have a stated shape.

use millrace_net::client::error::{ClientError, Result};

use super::{Content, Driver, Mode, Scenario};
use crate::settings::first_broken;

/// Kafka's default `socket.request.max.bytes`.
const REQUEST_BYTES_MAX: usize = 100 << 20;

impl Scenario {
    /// Whether the clients send copies of one batch, with many connections on each thread.
    pub(crate) fn is_shaped(&self) -> bool {
        self.batch_records > 0
    }

    pub(super) fn validate_shape(&self) -> Result<()> {
        if !self.is_shaped() {
            return first_broken(&[(
                self.write_limit_bytes == 0,
                "--write-limit needs --batch-records",
            )]);
        }
        let records = self.batch_records.saturating_mul(self.request_batches) as usize;
        first_broken(&[
            (self.mode == Mode::Saturate, "--batch-records needs --mode saturate"),
            (self.driver == Driver::Native, "--batch-records needs --driver native"),
            (self.request_batches > 0, "--request-batches must be at least 1"),
            (
                records.saturating_mul(self.record_size_bytes) < REQUEST_BYTES_MAX,
                "a request must be under 100 MiB; lower --batch-records or --request-batches",
            ),
        ])?;
        let unsupported = [
            (self.acks == "0", "--acks 0"),
            (self.keys > 0, "--keys"),
            (!self.header.is_empty(), "--header"),
            (!self.compression_type.eq_ignore_ascii_case("none"), "compression"),
            (!self.record_sizes.is_empty(), "--record-sizes"),
            (self.has_samples() || self.payload == Content::Json, "JSON or your own values"),
            (self.topics > 1, "several topics"),
            (self.has_transactions(), "transactions"),
            (self.joins_groups() || self.is_queue(), "groups"),
            (self.consumer_delay_s > 0 || self.consumer_work_us > 0, "late or slow consumers"),
            (!self.faults.is_empty(), "faults"),
        ];
        unsupported.iter().find(|it| it.0).map_or(Ok(()), |(_, what)| {
            Err(ClientError::invalid(format!(
                "shaped batches (--batch-records) do not work with {what}; remove one of the two"
            )))
        })
    }

    /// The line for people, if the scenario has named loads or shaped batches.
    pub(super) fn describe_shaped(&self) -> Option<String> {
        let load = match &self.selected_loads().ok()?[..] {
            [] => self.is_shaped().then(|| self.describe_shape())?,
            [name] => format!("the load {name}"),
            names => format!("the loads {}", names.join(", ")),
        };
        Some(format!(
            "{load}, at maximum throughput for {} s after {} s of warm-up, acks={}",
            self.shown("duration_s", self.duration_s),
            self.warmup_s,
            self.shown("acks", &self.acks),
        ))
    }

    /// The clients and their requests.
    pub(crate) fn describe_shape(&self) -> String {
        format!(
            "{}, {} in flight, {} {} per request, {} of {} B per batch, {}, {}",
            self.counted("producers", self.producers, "producer"),
            self.counted(
                "max_in_flight",
                u32::try_from(self.max_in_flight).unwrap_or(u32::MAX),
                "request"
            ),
            self.shown("request_batches", self.request_batches),
            if self.request_batches == 1 { "batch" } else { "batches" },
            self.counted("batch_records", self.batch_records, "record"),
            self.shown("record_size_bytes", self.record_size_bytes),
            self.counted("partitions", self.partitions.unsigned_abs(), "partition"),
            self.counted(
                "consumers",
                self.consumers.saturating_mul(self.subscriptions),
                "consumer"
            ),
        )
    }
}
