//! Settings as flags and scenario files take them.

use millrace_engine::text::{hide_if_secret, hide_login, split_setting};
use millrace_net::client::error::{ClientError, Result};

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
