//! The transaction settings of a scenario.

use millrace_client::{error::Result, transaction::TransactionConfig};

use super::{
    choices::{Driver, Pacer},
    fields::Scenario,
};
use crate::settings::{first_broken, setting};

impl Scenario {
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
}
