//! Settings as Kafka's scripts take them: `name=value`, and files of them.

use std::path::Path;

use millrace_engine::{
    config::{Property, parse_properties},
    text::{self, FileKind, escape_controls, hide_if_secret, split_setting},
};
use millrace_net::{
    client::{
        error::ClientError,
        security::{PROTOCOL, SecuritySettings},
    },
    security::jaas,
};

use crate::failure::{Failure, Outcome};

/// Splits `name=value`, given to `flag`; a value may be empty and may hold `=`.
pub(crate) fn parse(flag: &str, setting: &str) -> Outcome<(String, String)> {
    match split_setting(setting) {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Failure::line(format!("{flag} {}: expected name=value", hide_if_secret(setting)))),
    }
}

/// The text of the file at `path`, which `flag` was given.
pub(crate) fn read_text(flag: &str, path: &Path, kind: FileKind) -> Outcome<String> {
    text::read(path, kind).map_err(|error| match error.io_kind() {
        Some(_) => Failure::line(format!("cannot read the {flag} file {error}")),
        None => Failure::line(error.to_string()),
    })
}

/// Name and text of the file of settings at `path`, which `flag` was given. Kafka takes an empty
/// one, so that is only a warning.
pub(crate) fn read(flag: &str, path: &Path) -> Outcome<(String, String)> {
    let name = escape_controls(&path.to_string_lossy()).into_owned();
    let text = read_text(flag, path, FileKind::Properties)?;
    // `/dev/null` is how scripts say "no settings".
    if text.trim().is_empty() && path.is_file() {
        millrace_engine::notice!("millrace: {name}: the {flag} file is empty");
    }
    Ok((name, text))
}

/// Name and settings of the file at `path`, which `flag` was given.
pub(crate) fn properties(flag: &str, path: &Path) -> Outcome<(String, Vec<Property>)> {
    let (file, text) = read(flag, path)?;
    let properties = parse_properties(&text)
        .map_err(|(line, reason)| Failure::line(format!("{file}:{line}: {reason}")))?;
    Ok((file, properties))
}

/// The settings of the file that `flag` was given, if it was, each as `name=value`.
pub(crate) fn listed(flag: &str, path: Option<&Path>) -> Outcome<Vec<String>> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let (_, properties) = properties(flag, path)?;
    Ok(properties.iter().map(|it| format!("{}={}", it.name, it.value)).collect())
}

/// Gives the settings of the file behind `--command-config`, if there is one, to `set`, which says
/// whether the client has one of that name. The others are named in one line and passed over, as in
/// Kafka: such a file is shared by clients of all kinds. Returns the file's security settings,
/// which `set` does not get.
pub(crate) fn apply_file(
    path: Option<&Path>,
    mut set: impl FnMut(&str, &str) -> Result<bool, ClientError>,
) -> Outcome<SecuritySettings> {
    let mut security = SecuritySettings::default();
    let Some(path) = path else { return Ok(security) };
    let (file, properties) = properties("--command-config", path)?;
    let mut unknown = Vec::new();
    for property in &properties {
        let at = |error| Failure::line(format!("{file}:{}: {error}", property.line));
        // As in Kafka, space behind a value does not belong to it.
        let (name, value) = (&property.name, property.value.trim());
        if !security.set_if_known(name, value) && !set(name, value).map_err(at)? {
            unknown.push(escape_controls(property.printable_name()));
        }
    }
    if !unknown.is_empty() {
        let names = unknown.join(", ");
        millrace_engine::notice!(
            "millrace: {file}: ignoring settings unknown to this client: {names}"
        );
    }
    add_jaas_file(&mut security);
    Ok(security)
}

/// As in Kafka, a SASL client without a login takes that of the JAAS file in `KAFKA_OPTS`.
fn add_jaas_file(security: &mut SecuritySettings) {
    let has_sasl = security.get(PROTOCOL).is_some_and(|it| it.to_uppercase().starts_with("SASL"));
    if !has_sasl || security.get("sasl.jaas.config").or(security.get("sasl.username")).is_some() {
        return;
    }
    match jaas::client_entry(&std::env::var("KAFKA_OPTS").unwrap_or_default()) {
        Ok(entry) => entry.iter().for_each(|it| _ = security.set_if_known("sasl.jaas.config", it)),
        Err(why) => millrace_engine::notice!("millrace: ignoring {why}"),
    }
}

/// Gives the `name=value` arguments of `flag` to `set`, or adds them to `security`. A security
/// setting without a protocol is an error in an argument, and a warning in a file.
pub(crate) fn apply_arguments(
    flag: &str,
    arguments: &[String],
    security: &mut SecuritySettings,
    mut set: impl FnMut(&str, &str) -> Result<(), ClientError>,
) -> Outcome {
    let mut names_security = false;
    for argument in arguments {
        let (name, value) = parse(flag, argument)?;
        if security.set_if_known(&name, &value) {
            names_security = true;
        } else {
            set(&name, &value)?;
        }
    }
    if names_security {
        security.check_protocol()?;
    }
    warn_if_unused(security);
    Ok(())
}

/// Warns if a file has security settings but no protocol.
pub(crate) fn warn_if_unused(security: &SecuritySettings) {
    if let Err(error) = security.check_protocol() {
        millrace_engine::notice!("millrace: {}", escape_controls(&error.to_string()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_be_empty_or_hold_an_equals_sign() {
        assert_eq!(parse("--config", "a=").expect("empty"), ("a".to_owned(), String::new()));
        assert_eq!(parse("--config", "a=b=c").expect("two"), ("a".to_owned(), "b=c".to_owned()));
        assert!(parse("--config", "a").is_err());
        assert!(parse("--config", "=b").is_err());
    }
}
