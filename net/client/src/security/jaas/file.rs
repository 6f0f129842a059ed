//! The JAAS file that `KAFKA_OPTS=-Djava.security.auth.login.config=FILE` names.

use std::{collections::BTreeMap, path::Path};

use millrace_base::{
    text::{self, FileKind, escape_controls},
    types::lean::LeanCollect,
};
use zeroize::Zeroizing;

use super::{LoginModule, Token, tokenize};
use crate::security::Result;

const PROPERTY: &str = "java.security.auth.login.config";

/// The sections of a file, by name. The default has none.
#[derive(Default)]
pub struct JaasFile {
    sections: BTreeMap<String, Vec<LoginModule>>,
    /// Java's options, for `${NAME}` in values.
    options: Zeroizing<String>,
}

/// The `KafkaClient` section of the file that Java's `options` name, as a value for
/// `sasl.jaas.config`. `None` if they name no file, or it has no such section.
pub fn client_entry(options: &str) -> Result<Option<String>> {
    let file = JaasFile::load(options)?;
    let module = file.sections.get("KafkaClient").and_then(|modules| modules.first());
    module.map(|it| file.entry(&it.class, it.options_with("").collect_map())).transpose()
}

impl JaasFile {
    /// The file that Java's `options` name.
    pub fn path(options: &str) -> Option<&str> {
        // A second equals sign tells Java to read no other file.
        let value = property(options, PROPERTY)?.trim_start_matches('=');
        Some(value.strip_prefix("file:").unwrap_or(value))
    }

    pub fn load(options: &str) -> Result<Self> {
        let Some(path) = Self::path(options) else { return Ok(Self::default()) };
        let text = text::read(Path::new(path), FileKind::Properties).map(Zeroizing::new);
        let text = text.map_err(|error| format!("the JAAS file of KAFKA_OPTS: {error}"))?;
        Self::parse(&text, options)
            .map_err(|why| format!("the JAAS file of KAFKA_OPTS: {}: {why}", escape_controls(path)))
    }

    pub(in crate::security) fn parse(text: &str, options: &str) -> Result<Self, &'static str> {
        const FORM: &str = "a section is not NAME { CLASS required name=\"value\" ...; };";
        let tokens = tokenize(text)?;
        let (mut sections, mut rest) = (BTreeMap::new(), &tokens[..]);
        while !rest.is_empty() {
            let end = rest.iter().position(|token| *token == Token::Close).ok_or(FORM)?;
            let (
                [Token::Text(name), Token::Open, entries @ ..],
                [Token::Close, Token::Semicolon, later @ ..],
            ) = rest.split_at(end)
            else {
                return Err(FORM);
            };
            let entries = entries.split_inclusive(|token| *token == Token::Semicolon);
            let modules = entries.map(LoginModule::from_tokens).collect::<Result<Vec<_>, _>>()?;
            if sections.insert(name.clone(), modules).is_some() {
                return Err("two sections have the same name");
            }
            rest = later;
        }
        sections.retain(|_, modules| !modules.is_empty());
        Ok(Self { sections, options: options.to_owned().into() })
    }

    /// What a listener's section has for the login module `class`, as a value for
    /// `sasl.jaas.config`. As in Kafka, the first value of an option counts, and the node's own
    /// `username` and `password` may be in another module.
    pub fn server_entry(&self, listener: &str, class: &str) -> Result<Option<String>> {
        let own = self.sections.get(&format!("{}.KafkaServer", listener.to_ascii_lowercase()));
        let Some(modules) = own.or(self.sections.get("KafkaServer")) else { return Ok(None) };
        let of_class = || modules.iter().filter(|module| module.class == class);
        if of_class().next().is_none() {
            return Ok(None);
        }
        let mut options: BTreeMap<_, _> =
            of_class().rev().flat_map(|module| module.options_with("")).collect_map();
        let login = of_class().chain(modules).find(|module| module.option("username").is_some());
        for name in ["username", "password"] {
            options.extend(login.and_then(|module| Some((name, module.option(name)?))));
        }
        self.entry(class, options).map(Some)
    }

    fn entry(&self, class: &str, options: BTreeMap<&str, &str>) -> Result<String> {
        let quoted = |text: &str| format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
        let option =
            |(name, value)| Ok(format!(" {}={}", quoted(name), quoted(&self.fill(value)?)));
        let options = options.into_iter().map(option).collect::<Result<String>>()?;
        Ok(format!("{} required{options};", quoted(class)))
    }

    /// Replaces each `${NAME}` as Java does. Left alone, it would be a password that is no secret.
    fn fill(&self, mut value: &str) -> Result<String> {
        const UNSET: &str = "the JAAS file has a ${NAME} for which KAFKA_OPTS has no -DNAME=VALUE";
        let mut filled = String::new();
        while let Some((before, rest)) = value.split_once("${")
            && let Some((name, after)) = rest.split_once('}')
        {
            filled.extend([before, property(&self.options, name).ok_or(UNSET)?]);
            value = after;
        }
        Ok(filled + value)
    }
}

/// The value of the last `-DNAME=VALUE`. Kafka's scripts split the options at white space.
pub(in crate::security) fn property<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    let value = |word: &'a str| word.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('=');
    options.split_whitespace().rev().find_map(value)
}
