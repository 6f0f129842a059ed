//! The rules of a schedule of events.

use millrace_client::error::Result;

use super::{choices::Mode, fault::Fault, fields::Scenario};
use crate::settings::first_broken;

impl Scenario {
    pub(super) fn validate_faults(&self) -> Result<()> {
        if self.faults.is_empty() {
            return Ok(());
        }
        let mut properties = self.producer_property.iter();
        first_broken(&[
            (self.mode == Mode::Paced, "faults need a load on a fixed schedule; use --mode paced"),
            (self.keys > 0, "faults need records with keys; add --keys 1000"),
            (
                !properties.any(|it| it.trim_start().starts_with("partitioner")),
                "faults need the default partitioner; remove the partitioner setting",
            ),
            (
                self.topic.is_empty() || !self.has_activities(),
                "events change only the benchmark's temporary topics; remove --topic",
            ),
        ])?;
        for (index, fault) in self.faults.iter().enumerate() {
            if let Some(cause) = self.conflict(fault, &self.faults[..index]) {
                return Err(fault.error(&cause));
            }
        }
        Ok(())
    }

    fn conflict(&self, fault: &Fault, earlier: &[Fault]) -> Option<String> {
        if fault.at < self.warmup() {
            return Some(format!(
                "times count from the start of the warm-up, which lasts {} s; schedule the fault \
                 later or lower --warmup",
                self.warmup_s
            ));
        }
        if fault.end() >= self.end() {
            return Some(format!(
                "the load ends at {} s, before this fault is over; raise --duration, or pass an \
                 earlier schedule with --faults",
                self.end().as_secs()
            ));
        }
        let are_faults = |it: &&Fault| it.activity().is_none() && fault.activity().is_none();
        if let Some(previous) = earlier.iter().rfind(are_faults).filter(|it| fault.at < it.end()) {
            return Some(format!(
                "it starts before \"{previous}\" is over; list the faults in order, without overlap"
            ));
        }
        let previous = earlier.last().filter(|it| fault.at < it.at)?;
        Some(format!("it starts before \"{previous}\"; list the events in order"))
    }
}
