//! The users of `storage format --add-scram`, in the syntax of `kafka-storage.sh`. No error quotes
//! its input, because any part of a malformed one may be a password.

use std::{collections::BTreeMap, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_engine::{
    meta::{CredentialChange, ScramCredential, ScramMechanism},
    text::{self, FileKind},
};
use millrace_net::security::scram::{credential, new_salt, salted_password};

pub(super) const FORM: &str = "SCRAM-SHA-256=[name=NAME,password=PASSWORD]";

const KEYS: [&str; 5] = ["name", "password", "iterations", "salt", "saltedpassword"];

/// The users of the arguments and of the file's lines. As in Kafka, the last of a user's passwords
/// for one mechanism counts.
pub(super) fn users(
    arguments: &[String],
    file: Option<&Path>,
) -> Result<Vec<CredentialChange>, String> {
    let mut users: Vec<CredentialChange> = Vec::new();
    for new in read(arguments, file)? {
        users.retain(|old| (&old.user, old.mechanism) != (&new.user, new.mechanism));
        users.push(new);
    }
    Ok(users)
}

fn read(arguments: &[String], file: Option<&Path>) -> Result<Vec<CredentialChange>, String> {
    let parsed = arguments.iter().map(|it| parse(it).map_err(|why| format!("--add-scram: {why}")));
    let mut users = parsed.collect::<Result<Vec<_>, _>>()?;
    let Some(path) = file else { return Ok(users) };
    let lines = text::read(path, FileKind::Properties).map_err(|error| error.to_string())?;
    for (number, line) in (1..).zip(lines.lines().map(str::trim)) {
        if !line.is_empty() && !line.starts_with('#') {
            users.push(parse(line).map_err(|why| format!("{}:{number}: {why}", path.display()))?);
        }
    }
    if users.len() == arguments.len() {
        return Err(format!("{} has no user; write lines like {FORM}", path.display()));
    }
    Ok(users)
}

fn parse(text: &str) -> Result<CredentialChange, String> {
    let parts = text.strip_suffix(']').and_then(|text| text.split_once("=["));
    let (mechanism, list) = parts.ok_or_else(|| format!("expected {FORM}"))?;
    let mechanism = ScramMechanism::ALL.into_iter().find(|it| it.name() == mechanism);
    let mechanism = mechanism.ok_or("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")?;
    let fields = fields(list)?;
    let user = (*fields.get("name").ok_or("name is missing")?).to_owned();
    let (least, most) = ScramCredential::ITERATIONS.into_inner();
    let iterations = fields.get("iterations").map_or(Some(least), |it| it.parse().ok());
    let iterations = iterations.filter(|it| ScramCredential::ITERATIONS.contains(it));
    let iterations = iterations.ok_or(format!("iterations must be from {least} to {most}"))?;
    let bytes = |key: &str| {
        let decoded = fields.get(key).map(|text| STANDARD.decode(text)).transpose();
        decoded.map_err(|_| format!("{key} is not Base64"))
    };
    let (salted, salt) = match (fields.get("password"), bytes("saltedpassword")?, bytes("salt")?) {
        (Some(password), None, salt) => {
            let salt = salt.unwrap_or_else(new_salt);
            (salted_password(mechanism, password, &salt, iterations), salt)
        }
        (None, Some(salted), Some(salt)) => (salted, salt),
        _ => return Err("give either password, or salt and saltedpassword".to_owned()),
    };
    let credential = Some(credential(mechanism, &salted, &salt, iterations));
    let change = CredentialChange { user, mechanism, credential };
    change.check().map(|()| change)
}

/// The values of a list like `a=1,b="2,3"`.
fn fields(mut list: &str) -> Result<BTreeMap<&str, &str>, String> {
    let mut fields = BTreeMap::new();
    while !list.is_empty() {
        let pair = list.trim_start().split_once('=').filter(|(key, _)| KEYS.contains(key));
        let (key, rest) = pair.ok_or_else(|| {
            format!("the keys are {}; put a value with a comma in double quotes", KEYS.join(", "))
        })?;
        let quoted = rest.strip_prefix('"').and_then(|inner| {
            inner.split_once("\",").or_else(|| Some((inner.strip_suffix('"')?, "")))
        });
        let (value, rest) = quoted.or_else(|| rest.split_once(',')).unwrap_or((rest, ""));
        if value.is_empty() || fields.insert(key, value).is_some() {
            return Err(format!("{key} needs exactly one value"));
        }
        list = rest;
    }
    Ok(fields)
}
