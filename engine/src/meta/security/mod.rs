//! ACLs and SCRAM credentials in the metadata: their records, and the commands that change them.

pub(super) mod acls;
pub(super) mod scram;
#[cfg(test)]
mod tests;

use super::{
    command::{Outcome, Refusal},
    plan::{Plan, PlanOutcome},
    record::Record,
    replicated::encode_records,
    state::State,
};
use crate::limits::{SECURITY_CHANGES_BYTES_MAX, SECURITY_CHANGES_MAX};

/// The protocol level that has these records.
const LEVEL: u16 = 3;

impl State {
    /// The plan for `records`. A single node raises its level with the first of them, so a log
    /// without them stays readable for older releases.
    fn plan_security(&self, mut records: Vec<Record>, outcome: Outcome) -> Result<Plan, Refusal> {
        if records.len() > SECURITY_CHANGES_MAX
            || encode_records(&records).len() > SECURITY_CHANGES_BYTES_MAX
        {
            return Err(too_many_changes());
        }
        if self.image().protocol_level() < LEVEL && !records.is_empty() {
            if self.image().is_replicated() {
                let message = "ACLs and SCRAM credentials can be stored once every node of the \
                               cluster runs a release that supports them.";
                return Err(Refusal::Unsupported(message.to_owned()));
            }
            records.insert(0, Record::ProtocolLevel(LEVEL));
        }
        Ok(Plan { records, validate_only: false, answer: PlanOutcome::Known(outcome) })
    }
}

fn too_many_changes() -> Refusal {
    Refusal::TooMany(format!(
        "One request can change at most {SECURITY_CHANGES_MAX} ACLs or credentials, with \
         {SECURITY_CHANGES_BYTES_MAX} bytes in total."
    ))
}
