//! Plans changes to client quotas.

use super::command::Refusal;
use crate::{
    limits,
    meta::{image::state::State, records::record::Record},
    quota::{Alteration, Quotas},
};

impl State {
    /// Returns a record for each entity whose quotas change.
    pub(super) fn plan_quotas(&self, alterations: &[Alteration]) -> Result<Vec<Record>, Refusal> {
        assert!(
            alterations.len() <= limits::QUOTA_ALTERATIONS_MAX,
            "they are one frame of the log"
        );
        let mut after = Quotas::clone(self.image().quotas());
        let mut records = Vec::new();
        for Alteration { entity, changes } in alterations {
            let before = after.of(entity.as_deref());
            let mut values = before;
            changes.iter().for_each(|(key, value)| values.set(*key, *value));
            if values != before {
                after.set(entity, values);
                records.push(Record::QuotasChanged { entity: entity.clone(), values });
            }
        }
        let most = self.broker().metadata_limits().quotas;
        if after.len() > most.max(self.image().quotas().len()) {
            return Err(Refusal::InvalidRequest(format!(
                "Quotas can be set for at most {most} users, client IDs and IP addresses. Raise \
                 millrace.max.quotas."
            )));
        }
        let names = after.iter().flat_map(|it| it.0.parts()).filter_map(|it| it.1.text());
        let most = limits::QUOTA_TOTAL_BYTES_MAX;
        if names.map(str::len).sum::<usize>() > most {
            let message = format!("The names with quotas can have at most {most} bytes in total.");
            return Err(Refusal::InvalidRequest(message));
        }
        Ok(records)
    }
}
