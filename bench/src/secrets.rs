//! Hides passwords and other secrets in a text, and writes the files that hold them.

use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use millrace_base::text::{HIDDEN, hide_login, is_secret};

/// The names without a dot that a target may set: the flags of `millrace serve` that take a value.
const SERVE_FLAGS: [&str; 9] = [
    "advertise",
    "config",
    "cpu-list",
    "data-dir",
    "listen",
    "listeners",
    "override",
    "set",
    "shards",
];

/// Writes a file of settings. If it is new, only this user can read it.
pub(crate) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

/// `text` without the value of a secret `name=value` in it. A secret may hold any character, so
/// everything after its name is hidden.
pub(crate) fn hidden(text: &str) -> String {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let mut signs = text.match_indices('=').map(|(at, _)| at);
    let secret = signs.find(|at| {
        let name = text[..*at].trim_end().rsplit(|it| !is_in_name(it)).next().unwrap_or_default();
        // A flag such as --secret-file names a file.
        !name.starts_with("--") && is_secret(name)
    });
    secret.map_or_else(|| hide_login(text), |at| format!("{}={HIDDEN}", &text[..at]))
}

/// A target of `--targets` with each of its settings [`hidden`].
pub(crate) fn hidden_in_target(target: &str) -> String {
    target_parts(target).iter().map(|part| hidden(part)).collect::<Vec<_>>().join("+")
}

/// Splits a target at each `+`. After a secret, text that is no setting is the rest of that secret.
pub(crate) fn target_parts(target: &str) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    for piece in target.split('+') {
        match parts.last_mut() {
            Some(last) if starts_a_secret(last) && !is_setting(piece) => {
                last.push('+');
                last.push_str(piece);
            }
            _ => parts.push(piece.to_owned()),
        }
    }
    parts
}

fn starts_a_secret(part: &str) -> bool {
    part.split_once('=').is_some_and(|(name, value)| is_secret(name) || value.contains("://"))
}

fn is_setting(piece: &str) -> bool {
    let is_plain = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '.' | '_' | '-');
    piece.split_once('=').is_some_and(|(name, _)| {
        SERVE_FLAGS.contains(&name)
            || matches!(name, "heap" | "version")
            || name.contains('.') && name.chars().all(is_plain)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_secrets_are_hidden() {
        for (text, shown) in [
            ("ssl.key.password=a=b c", "ssl.key.password=[hidden]"),
            ("--topic-config=a.secret = x", "--topic-config=a.secret =[hidden]"),
            ("sasl.jaas.config=Login user=\"a\";", "sasl.jaas.config=[hidden]"),
            ("--prometheus=http://me:p@ss@host/", "--prometheus=http://[hidden]@host/"),
            ("--secret-file=path", "--secret-file=path"),
            ("--vary=linger.ms=0,5", "--vary=linger.ms=0,5"),
        ] {
            assert_eq!(hidden(text), shown);
        }
        assert_eq!(hidden_in_target("kafka+a.password=x+b.c=1"), "kafka+a.password=[hidden]+b.c=1");
    }
}
