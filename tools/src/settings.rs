//! Settings as Kafka's scripts take them: `name=value`, and files of them.

use std::{fs, path::Path};

use millrace_engine::config::{Property, parse_properties};
use millrace_net::client::error::ClientError;

use crate::failure::{Failure, Outcome};

/// Splits `name=value`, given to `flag`; a value may be empty and may hold `=`.
pub fn parse(flag: &str, setting: &str) -> Outcome<(String, String)> {
    match setting.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Failure::line(format!("{flag} {setting}: expected name=value"))),
    }
}

/// Name and text of the file of settings at `path`, which `flag` was given.
pub fn read(flag: &str, path: &Path) -> Outcome<(String, String)> {
    let name = path.display().to_string();
    let bytes = fs::read(path)
        .map_err(|error| Failure::line(format!("cannot read the {flag} file {name}: {error}")))?;
    let text = text_of(bytes).map_err(|line| {
        Failure::line(format!("{name}:{line}: invalid UTF-8; save the file as UTF-8"))
    })?;
    Ok((name, text))
}

/// The settings of the file that `flag` was given, if it was, each as `name=value`.
pub fn listed(flag: &str, path: Option<&Path>) -> Outcome<Vec<String>> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let (file, text) = read(flag, path)?;
    let properties = parse_properties(&text)
        .map_err(|(line, reason)| Failure::line(format!("{file}:{line}: {reason}")))?;
    Ok(properties.iter().map(|it| format!("{}={}", it.name, it.value)).collect())
}

/// The text of a file; the error is the number of the line that is not UTF-8.
fn text_of(bytes: Vec<u8>) -> Result<String, usize> {
    String::from_utf8(bytes).map_err(|error| {
        let good = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        1 + good.iter().filter(|byte| **byte == b'\n').count()
    })
}

/// Gives the settings of the file behind `--command-config`, if there is one, to `set`, which says
/// whether the client has one of that name. The others are named in one line and passed over, as in
/// Kafka: such a file is shared by clients of all kinds.
pub fn apply_file(
    path: Option<&Path>,
    mut set: impl FnMut(&str, &str) -> Result<bool, ClientError>,
) -> Outcome {
    let Some(path) = path else { return Ok(()) };
    let (file, text) = read("--command-config", path)?;
    let at = |line: usize, reason: &str| Failure::line(format!("{file}:{line}: {reason}"));
    let properties = parse_properties(&text).map_err(|(line, reason)| at(line, &reason))?;
    let mut unknown = Vec::new();
    for Property { line, name, value } in properties {
        // As in Kafka, space behind a value does not belong to it.
        if !set(&name, value.trim()).map_err(|error| at(line, &error.to_string()))? {
            unknown.push(name);
        }
    }
    if !unknown.is_empty() {
        let names = unknown.join(", ");
        millrace_engine::notice!(
            "millrace: {file}: ignoring settings unknown to this client: {names}"
        );
    }
    Ok(())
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
