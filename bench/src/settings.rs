//! Settings as flags and scenario files take them.

use millrace_base::text::{hide_if_secret, hide_login, split_setting};
use millrace_client::{
    config::ConsumerConfig,
    error::{ClientError, Result},
    other_clients::owner_of,
};

/// Splits `name=value`, given to `flag`.
pub(crate) fn setting<'t>(flag: &str, text: &'t str) -> Result<(&'t str, &'t str)> {
    split_setting(text).ok_or_else(|| {
        let shown = hide_login(hide_if_secret(text));
        ClientError::invalid(format!("{flag} {shown}: expected name=value"))
    })
}

/// Fails with the text of the first rule that does not hold.
pub(crate) fn first_broken(rules: &[(bool, &str)]) -> Result<()> {
    let broken = rules.iter().find(|(holds, _)| !holds);
    broken.map_or(Ok(()), |(_, text)| Err(ClientError::invalid(*text)))
}

/// Whether a native consumer ignores `name`, which is a setting of another client.
pub(crate) fn consumer_lacks(name: &str) -> bool {
    owner_of(name).is_some() && ConsumerConfig::new("").set_if_known(name, "") == Ok(false)
}

/// A notice for each of the properties that only another client has. It recommends that client's
/// driver if the load `can_change_driver`.
pub(crate) fn lacking(
    producer: &[String],
    consumer: &[String],
    can_change_driver: bool,
) -> Vec<String> {
    let [producer, consumer] =
        [producer, consumer].map(|list| list.iter().filter_map(|it| split_setting(it)));
    let notice = |(name, _)| {
        let advice = format!("; `bench run --driver {}` applies it", owner_of(name)?);
        let advice = if can_change_driver { advice.as_str() } else { "" };
        Some(format!("{name} has no effect, because the native client lacks it{advice}"))
    };
    producer.chain(consumer.filter(|it| consumer_lacks(it.0))).filter_map(notice).collect()
}
