//! What a load will write.

use std::collections::HashSet;

use millrace_client::error::Result;

use super::{Load, Mode, schedule::DEFAULT_DURATION_S, values};
use crate::{
    preflight::{Access, Preflight, is_letters},
    quantity::Rate,
    settings::first_broken,
    volume::Volume,
};

impl Load {
    /// Sets the rate in bytes of values per second.
    ///
    /// # Errors
    /// If the size of the values cannot be known beforehand.
    pub fn set_byte_rate(&mut self, bytes: u64) -> Result<()> {
        let is_pipe = self.payload_file.as_ref().is_some_and(|it| !it.is_file() && !it.is_dir());
        first_broken(&[(
            !is_pipe && !self.payload_monotonic,
            "a --rate in bytes needs --record-size, or a --payload-file that exists on disk",
        )])?;
        self.rate = Some(Rate::Bytes(bytes).records(self.mean_record_bytes()?));
        Ok(())
    }

    /// The mean size of a value. That of a pipe's values is not known before the load.
    fn mean_record_bytes(&self) -> Result<usize> {
        let Some(path) = self.payload_file.as_ref().filter(|it| it.is_file() || it.is_dir()) else {
            return Ok(if self.payload_monotonic { 8 } else { self.record_size });
        };
        let (_, parts) = values::of_file(self, path)?;
        Ok(parts.iter().map(ExactSizeIterator::len).sum::<usize>() / parts.len())
    }

    /// Checks the permissions and the topic of a load that produces.
    ///
    /// # Errors
    /// If the cluster cannot be reached, or a permission is missing.
    pub fn preflight(&self) -> Result<Preflight> {
        let (mut volume, bytes) = (Volume::default(), self.mean_record_bytes()?);
        let measured_s = self.records.map_or(self.duration.unwrap_or(DEFAULT_DURATION_S), |_| 0);
        let seconds = self.warmup as f64 + measured_s as f64;
        volume.add_records(self.records.unwrap_or(0) as f64, bytes);
        match self.rate {
            Some(rate) => volume.add_records(rate * seconds, bytes),
            None => volume.add_saturation(seconds),
        }
        let servers = &self.producer_config()?.0.client.bootstrap_servers;
        let (admin, reader) = (&self.producer_security()?, &self.consumer_security()?);
        let mut found = Preflight::new(&volume, servers);
        found.saturates = volume.is_unbounded();
        let file = self.payload_file.as_ref().filter(|it| it.is_file() || it.is_dir());
        let (text, parts) =
            file.map(|it| values::of_file(self, it)).transpose()?.unwrap_or_default();
        let of_file: HashSet<&[u8]> = parts.into_iter().map(|part| &text[part]).collect();
        let sends = |value: &[u8]| match &self.payload_file {
            _ if self.payload_monotonic => {
                !value.is_empty() && value.iter().all(u8::is_ascii_digit)
            }
            Some(_) => of_file.contains(value),
            None => is_letters(value, self.record_size),
        };
        found.check(&Access {
            servers,
            topics: std::slice::from_ref(&self.topic),
            is_temporary: false,
            admin,
            writer: Some(admin),
            reader: (self.mode == Mode::Both).then_some(reader),
            has_groups: false,
            sends: &sends,
        })?;
        Ok(found)
    }
}
