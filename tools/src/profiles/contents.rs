//! The contents of the profile file, and their TOML text.

use std::collections::BTreeMap;

use millrace_engine::text::is_secret;
use toml::{Table, Value};

use super::profile::Profile;
use crate::failure::{Failure, Outcome};

const HEADER: &str = "# Connection profiles. `millrace profiles` rewrites this file, without your \
                      comments.\n";

/// All profiles, and the name of the current one.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    current: Option<String>,
    profiles: BTreeMap<String, Profile>,
}

impl Contents {
    /// The error is one line. It never quotes the text, which holds secrets.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let table: Table = text.parse().map_err(|error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = 1 + before.filter(|byte| *byte == b'\n').count();
            let start = text.lines().nth(line - 1).and_then(|it| it.split(['"', '\'']).next());
            match start.is_some_and(|it| it.contains('\u{a0}')) {
                true => format!("line {line}: a non-breaking space; replace it with a plain one"),
                false => format!("line {line}: not valid TOML: {}", error.message()),
            }
        })?;
        let mut contents = Self::default();
        for (key, value) in table {
            match (key.as_str(), value) {
                ("current", Value::String(name)) => contents.current = Some(name),
                ("profiles", Value::Table(profiles)) => {
                    for (name, settings) in profiles {
                        contents.insert(profile(&name, settings)?);
                    }
                }
                _ => {
                    return Err(format!(
                        "unexpected {key}; expected current = \"NAME\" or [profiles.NAME]"
                    ));
                }
            }
        }
        Ok(contents)
    }

    pub(crate) fn text(&self) -> String {
        let profiles = self.profiles.values().map(|profile| {
            let settings = profile.settings().map(|(name, it)| (name.to_owned(), it.into()));
            (profile.name().to_owned(), Value::Table(settings.collect()))
        });
        let mut table = Table::new();
        table.extend(self.current().map(|name| ("current".to_owned(), name.into())));
        table.insert("profiles".to_owned(), Value::Table(profiles.collect()));
        format!("{HEADER}{table}")
    }

    pub(crate) fn current(&self) -> Option<&str> {
        self.current.as_deref()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Profile> {
        self.profiles.values()
    }

    pub(crate) fn get(&self, name: &str) -> Outcome<&Profile> {
        self.profiles.get(name).ok_or_else(|| {
            let names: Vec<_> = self.all().map(Profile::name).collect();
            let advice = match names.is_empty() {
                true => "create it with `millrace profiles create`".to_owned(),
                false => format!("the profiles are {}", names.join(", ")),
            };
            Failure::line(format!("profile '{name}' does not exist; {advice}"))
        })
    }

    pub(crate) fn insert(&mut self, profile: Profile) {
        self.profiles.insert(profile.name().to_owned(), profile);
    }

    pub(crate) fn set_current(&mut self, name: Option<&str>) -> Outcome {
        name.map(|name| self.get(name)).transpose()?;
        self.current = name.map(str::to_owned);
        Ok(())
    }

    /// Returns whether it was the current profile.
    pub(crate) fn remove(&mut self, name: &str) -> Outcome<bool> {
        self.get(name)?;
        self.profiles.remove(name);
        Ok(self.current.take_if(|current| current == name).is_some())
    }
}

fn profile(name: &str, value: Value) -> Result<Profile, String> {
    let Value::Table(table) = value else {
        return Err(format!("profiles.{name} must be a table, such as [profiles.NAME]"));
    };
    let mut settings = BTreeMap::new();
    flatten("", table, &mut settings).map_err(|cause| format!("profile {name}: {cause}"))?;
    Profile::new(name, settings)
}

/// TOML reads a name with dots and without quotes as nested tables.
fn flatten(prefix: &str, table: Table, into: &mut BTreeMap<String, String>) -> Result<(), String> {
    for (key, value) in table {
        let name = format!("{prefix}{key}");
        let text = match value {
            Value::Table(inner) => {
                flatten(&format!("{name}."), inner, into)?;
                continue;
            }
            // As in a properties file, space around a value does not belong to it.
            Value::String(text) => Some(text.trim().to_owned()),
            // A password such as 1_000 or 0x10 would change.
            _ if is_secret(&name) => None,
            Value::Integer(number) => Some(number.to_string()),
            Value::Boolean(flag) => Some(flag.to_string()),
            Value::Array(items) => {
                items.iter().map(Value::as_str).collect::<Option<Vec<_>>>().map(|it| it.join(","))
            }
            _ => None,
        };
        let text = text.ok_or_else(|| format!("put the value of {name} in quotes"))?;
        if into.insert(name.clone(), text).is_some() {
            return Err(format!("{name} is set twice"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "[profiles.a]\nbootstrap.servers = ['h:1', 'h:2']\n\
                         security.protocol = 'SASL_SSL'\n";

    #[test]
    fn what_is_written_reads_back() {
        let text = format!("{START}request.timeout.ms = 5\nsasl.password = \"\\\"\\\\'\\r\\n#é\"");
        let mut contents = Contents::parse(&text).expect("valid");
        let profile = contents.get("a").expect("parsed");
        assert_eq!(profile.servers(), "h:1,h:2");
        assert_eq!(profile.security().get("sasl.password"), Some("\"\\'\r\n#é"));
        let settings = [("bootstrap.servers".to_owned(), "h:3".to_owned())];
        contents.insert(Profile::new("eu.prod", settings.into()).expect("valid"));
        contents.set_current(Some("eu.prod")).expect("it exists");
        assert_eq!(Contents::parse(&contents.text()), Ok(contents));
        assert_eq!(Contents::parse(&Contents::default().text()), Ok(Contents::default()));
    }

    #[test]
    fn an_error_names_the_cause_and_no_secret() {
        for (line, cause) in [
            ("sasl.password = hunter2", "line 4: "),
            ("sasl.password = \"hunter2", "line 4: "),
            ("sasl.password = \"hunter2\\q\"", "line 4: "),
            ("sasl.password\u{a0}= 'hunter2'", "line 4: a non-breaking space"),
            ("sasl.password = 20_000", "put the value of sasl.password in quotes"),
            ("'security.protocol' = 'SSL'", "security.protocol is set twice"),
            ("password = 'hunter2'", "password is not a connection setting"),
            ("current = 'a'", "current is not a connection setting"),
            ("[profile.b]", "unexpected profile"),
            ("[profiles.b]", "profile b: bootstrap.servers: no bootstrap server is set"),
            ("[profiles.b]\nbootstrap.servers = 'a:hunter2@h'", "cannot hold a login"),
        ] {
            let error = Contents::parse(&format!("{START}{line}")).expect_err(line);
            assert!(error.contains(cause) && !error.contains("hunter2"), "{line}: {error}");
        }
    }
}
