//! The transaction settings of a scenario.

use millrace_net::client::{error::Result, transaction::TransactionConfig};

use super::{Driver, Pacer, Scenario};
use crate::settings::{first_broken, setting};

impl Scenario {
    /// Whether the producers send in transactions.
    pub(crate) fn has_transactions(&self) -> bool {
        self.transaction_records > 0 || self.transaction_duration_ms > 0
    }

    /// The transaction settings among the producer properties.
    pub(crate) fn transactions(&self) -> Result<TransactionConfig> {
        let mut config = TransactionConfig::default();
        for property in &self.producer_property {
            let (name, value) = setting("--producer-property", property)?;
            config.set_if_known(name, value)?;
        }
        Ok(config)
    }

    pub(super) fn validate_transactions(&self) -> Result<()> {
        let has_id = self.transactions()?.transactional_id.is_some();
        if !has_id && !self.has_transactions() {
            return Ok(());
        }
        first_broken(&[
            (
                self.driver == Driver::Native,
                "only the native driver sends transactions; use --driver native",
            ),
            (
                self.has_transactions(),
                "transactional.id needs --transaction-records or --transaction-duration-ms",
            ),
            (
                self.producer("")?.idempotent(),
                "transactions need idempotence; use --acks all and --max-in-flight 5 or less",
            ),
            (self.pacer == Pacer::Sleep, "transactions need --pacer sleep"),
        ])
    }

    /// What the description of a load says about its transactions.
    pub(super) fn describe_transactions(&self) -> String {
        let (records, duration_ms) = (self.transaction_records, self.transaction_duration_ms);
        let unit = if records == 1 { "record" } else { "records" };
        match (records, duration_ms) {
            (0, 0) => String::new(),
            (_, 0) => format!(", transactions of {records} {unit}"),
            (0, _) => format!(", transactions of {duration_ms} ms"),
            _ => format!(", transactions of {records} {unit} or {duration_ms} ms"),
        }
    }
}
