//! Which settings hold secrets.

/// What is shown in place of a secret, as in Kafka.
pub const HIDDEN: &str = "[hidden]";

/// Parts of a name that mark a secret, wherever they are.
const PARTS: [&str; 8] =
    ["password", "passwd", "passphrase", "secret", "jaas", "credential", "user.info", "apikey"];

/// Last words of a name that mark a secret.
const LAST_WORDS: [&str; 8] =
    ["key", "token", "pem", "pwd", "pass", "chain", "certificates", "authorization"];

/// Whether the value of the setting must stay out of logs and reports. It goes by the name alone,
/// so it covers Kafka's settings of type `password` under any prefix, librdkafka's, and vendors'.
#[must_use]
pub fn is_secret(setting_name: &str) -> bool {
    let name = setting_name.trim().to_ascii_lowercase().replace(['_', '-'], ".");
    let last_word = name.rsplit('.').next().unwrap_or_default();
    // `print.key`, `parse.key` and `null.key` are options of the console tools.
    let is_record_key = matches!(name.as_str(), "key" | "print.key" | "parse.key" | "null.key");
    PARTS.iter().any(|part| name.contains(part))
        || LAST_WORDS.contains(&last_word) && !is_record_key
        || name.ends_with("oauthbearer.config")
}

/// `argument`, or [`HIDDEN`] if it names a secret setting anywhere. This is for quoting a malformed
/// argument, in which the value cannot be told from the name.
#[must_use]
pub fn hide_if_secret(argument: &str) -> &str {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && !matches!(it, '.' | '_' | '-');
    if argument.split(is_separator).any(is_secret) { HIDDEN } else { argument }
}
