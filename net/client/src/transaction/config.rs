//! The settings that a transactional producer has in addition to those of every producer.

use crate::{
    config::{ProducerConfig, number},
    error::{ClientError, Result},
};

/// The transaction settings of a producer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionConfig {
    /// `transactional.id`: names the producer across restarts.
    pub transactional_id: Option<String>,
    /// `transaction.timeout.ms`: the coordinator aborts a transaction that is open for longer.
    pub transaction_timeout_ms: i32,
    /// The highest version of the transaction protocol to use: 1, or by default 2. It has no
    /// setting in Kafka.
    pub max_protocol_version: i16,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self { transactional_id: None, transaction_timeout_ms: 60_000, max_protocol_version: 2 }
    }
}

impl TransactionConfig {
    /// Returns the default settings with the given `transactional.id`.
    #[must_use]
    pub fn new(transactional_id: impl Into<String>) -> Self {
        Self { transactional_id: Some(transactional_id.into()), ..Self::default() }
    }

    /// Sets a setting by its Kafka name. Returns `Ok(false)` if it is not a transaction setting.
    ///
    /// # Errors
    /// `Invalid` if the value has the wrong type.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        match name {
            "transactional.id" => self.transactional_id = Some(value.to_owned()),
            "transaction.timeout.ms" => self.transaction_timeout_ms = number(name, value)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns the ID, after checking that `producer` can use it and enabling its idempotence.
    pub(super) fn id_for(&self, producer: &mut ProducerConfig) -> Result<&str> {
        let id = self.transactional_id.as_deref().filter(|id| !id.is_empty());
        let id = id.ok_or_else(|| ClientError::invalid("transactions need a transactional.id"))?;
        if producer.enable_idempotence == Some(false) {
            return Err(ClientError::invalid("transactional.id requires enable.idempotence=true"));
        }
        if let Some(needed) = producer.idempotence_obstacle() {
            return Err(ClientError::invalid(format!("transactional.id requires {needed}")));
        }
        producer.enable_idempotence = Some(true);
        producer.validate().map(|()| id)
    }
}
