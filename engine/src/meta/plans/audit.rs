//! Turns the audit log on, and keeps every broker from destroying its topic while it is on.

use super::command::Refusal;
use crate::{
    config::Overrides,
    meta::{
        image::{
            Topic,
            audit::{AUDIT_TOPIC, suits_audit_log},
            state::State,
        },
        records::{levels::AUDIT_LEVEL, record::Record},
    },
};

impl State {
    /// Refuses to do `what` to `topic` if it holds the schemas or the audit log.
    pub(super) fn protect(&self, topic: &Topic, what: &str) -> Result<(), Refusal> {
        self.protect_schemas(topic, what)?;
        match self.image().protects_audit_log_in(topic) {
            true => Err(protected(what)),
            false => Ok(()),
        }
    }

    /// Refuses to do `what` if the topic `name` could not hold the audit log afterwards.
    pub(super) fn keep_audit_log(
        &self,
        name: &str,
        (partitions, overrides): (usize, &Overrides),
        what: &str,
    ) -> Result<(), Refusal> {
        let image = self.image();
        let is_needed = name == AUDIT_TOPIC
            && image.is_auditing()
            && image.topic(name).is_none_or(|it| image.is_audit_log(it));
        match is_needed && !suits_audit_log(partitions, overrides) {
            true => Err(protected(what)),
            false => Ok(()),
        }
    }

    /// Checks that auditing can be turned on. Returns the record that raises the level for it.
    pub(super) fn plan_auditing(&self) -> Result<Option<Record>, Refusal> {
        let image = self.image();
        self.check_level(AUDIT_LEVEL).map_err(|why| {
            let text = "The audit log works once every node runs a release that has it.";
            Refusal::InvalidRequest(format!("{text} {why}"))
        })?;
        let other = match image.topic(AUDIT_TOPIC) {
            Some(topic) => (!image.is_audit_log(topic)).then(|| AUDIT_TOPIC.to_owned()),
            None => image.colliding(AUDIT_TOPIC).map(ToString::to_string),
        };
        if let Some(other) = other {
            return Err(Refusal::InvalidRequest(format!(
                "The audit log needs the name of the topic {other}, which is a mirror or has other \
                 partitions or settings. Save its records if you need them, and delete it."
            )));
        }
        Ok((!image.supports_audit_log()).then_some(Record::ProtocolLevel(AUDIT_LEVEL)))
    }
}

pub(super) fn protected(what: &str) -> Refusal {
    Refusal::InvalidRequest(format!(
        "Cannot {what} {AUDIT_TOPIC}, because it holds the audit log. To do it anyway, first run: \
         millrace configs alter --broker-defaults --add-config millrace.audit.enable=false"
    ))
}
