//! Plans changes of client metrics subscriptions.

use super::{
    command::Refusal,
    plan::{check_lengths, invalid},
};
use crate::{
    config::{self, Change, ConfigError, MetricsSubscription, Overrides},
    limits::{METRICS_SUBSCRIPTION_NAME_BYTES_MAX, METRICS_SUBSCRIPTIONS_MAX},
    meta::{
        image::state::State,
        records::{levels::CLIENT_METRICS_LEVEL, record::Record},
    },
};

impl State {
    /// The records that apply `changes` to the subscription `name`.
    pub(super) fn plan_subscription(
        &self,
        name: &str,
        changes: &[Change],
    ) -> Result<Vec<Record>, Refusal> {
        let (image, none) = (self.image(), Overrides::new());
        let has_level = image.protocol_level() >= CLIENT_METRICS_LEVEL;
        if self.check_level(CLIENT_METRICS_LEVEL).is_err() {
            let message = "Client metrics can be collected once every node of the cluster runs a \
                           release that supports them.";
            return Err(Refusal::Unsupported(message.to_owned()));
        }
        if !(1..=METRICS_SUBSCRIPTION_NAME_BYTES_MAX).contains(&name.len()) {
            return Err(Refusal::InvalidRequest(format!(
                "A subscription's name must have 1 to {METRICS_SUBSCRIPTION_NAME_BYTES_MAX} bytes."
            )));
        }
        let before = image.metrics_subscription(name).map_or(&none, |it| it.settings());
        let after = config::apply_to_subscription(before, changes).map_err(refusal)?;
        check_lengths(&after)?;
        MetricsSubscription::parse(&after).map_err(refusal)?;
        if after == *before {
            return Ok(Vec::new());
        }
        if before.is_empty() && image.metrics_subscriptions().count() >= METRICS_SUBSCRIPTIONS_MAX {
            return Err(Refusal::InvalidRequest(format!(
                "At most {METRICS_SUBSCRIPTIONS_MAX} client metrics subscriptions can exist."
            )));
        }
        // The metadata stays readable for older releases until its first subscription.
        let mut records =
            Vec::from_iter((!has_level).then_some(Record::ProtocolLevel(CLIENT_METRICS_LEVEL)));
        records.push(Record::SubscriptionChanged { name: name.to_owned(), settings: after });
        Ok(records)
    }
}

/// Kafka calls a bad pattern an invalid setting, and the other faults an invalid request.
fn refusal(error: ConfigError) -> Refusal {
    match error.name() == "match" {
        true => invalid(error),
        false => Refusal::InvalidRequest(error.to_string()),
    }
}
