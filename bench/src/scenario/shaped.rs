//! The settings of a load whose batches and requests have a stated shape.

use millrace_client::error::{ClientError, Result};

use super::{
    choices::{Content, Driver, Mode},
    fields::Scenario,
};
use crate::settings::first_broken;

/// Kafka's default `socket.request.max.bytes`.
const REQUEST_BYTES_MAX: usize = 100 << 20;

impl Scenario {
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
}
