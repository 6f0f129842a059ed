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

/// A notice for each of the properties that only another client has.
pub(crate) fn lacking(producer: &[String], consumer: &[String]) -> Vec<String> {
    let [producer, consumer] =
        [producer, consumer].map(|list| list.iter().filter_map(|it| split_setting(it)));
    let notice = |(name, _)| {
        let owner = owner_of(name)?;
        Some(format!(
            "{name} has no effect, because the native client lacks it; `bench run --driver \
             {owner}` applies it"
        ))
    };
    producer.chain(consumer.filter(|it| consumer_lacks(it.0))).filter_map(notice).collect()
}
