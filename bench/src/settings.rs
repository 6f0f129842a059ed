//! Settings as flags and scenario files take them.

use millrace_net::client::error::{ClientError, Result};

/// Splits `name=value`, given to `flag`.
pub(crate) fn setting<'t>(flag: &str, text: &'t str) -> Result<(&'t str, &'t str)> {
    text.split_once('=')
        .ok_or_else(|| ClientError::invalid(format!("{flag} {text}: expected name=value")))
}

/// Fails with the text of the first rule that does not hold.
pub(crate) fn first_broken(rules: &[(bool, &str)]) -> Result<()> {
    let broken = rules.iter().find(|(holds, _)| !holds);
    broken.map_or(Ok(()), |(_, text)| Err(ClientError::invalid(*text)))
}
