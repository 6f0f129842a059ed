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
    // These only say where the keys come from.
    let is_source =
        matches!(name.as_str(), "millrace.tier.credentials" | "millrace.tier.credentials.file");
    PARTS.iter().any(|part| name.contains(part)) && !is_source
        || LAST_WORDS.contains(&last_word) && !is_record_key
        || name.ends_with("oauthbearer.config")
        || name.ends_with("access.key.id")
}

/// `argument`, or [`HIDDEN`] if it names a secret setting anywhere. This is for quoting a malformed
/// argument, in which the value cannot be told from the name.
#[must_use]
pub fn hide_if_secret(argument: &str) -> &str {
    if argument.split(is_separator).any(is_secret) { HIDDEN } else { argument }
}

/// `text` without the user and password of any URL in it. A password may hold any character, so
/// everything up to the last `@` is hidden.
#[must_use]
pub fn hide_login(text: &str) -> String {
    let hidden = text.split_once("://").and_then(|(scheme, rest)| {
        let (_, address) = rest.rsplit_once('@')?;
        Some(format!("{scheme}://{HIDDEN}@{address}"))
    });
    hidden.unwrap_or_else(|| text.to_owned())
}

/// The value of a setting as a message or a report may show it.
#[must_use]
pub fn shown_value(setting_name: &str, value: &str) -> String {
    if is_secret(setting_name) { HIDDEN.to_owned() } else { hide_login(value) }
}

/// Splits `name=value`. `None` if there is no `=`, or if the first one is part of a secret, as in
/// `ssl.key.password:abc==`. Quote such an argument only through [`hide_if_secret`].
#[must_use]
pub fn split_setting(argument: &str) -> Option<(&str, &str)> {
    let (name, value) = argument.split_once('=')?;
    let holds_secret = name.trim().contains(is_separator) && hide_if_secret(name) == HIDDEN;
    (!holds_secret).then_some((name, value))
}

fn is_separator(letter: char) -> bool {
    !letter.is_ascii_alphanumeric() && !matches!(letter, '.' | '_' | '-')
}
