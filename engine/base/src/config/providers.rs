//! Kafka's config providers (KIP-421): `${NAME:PATH:KEY}` in a value stands for a setting of
//! another file, the content of a file, or an environment variable.
//!
//! Only settings given at startup are resolved, so a client cannot make the broker read a file.

use std::path::{Component, Path, PathBuf};

use super::{definition::split_list, properties, source::Written};
use crate::text::{self, FileKind};

const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The providers that `config.providers` names.
pub(super) struct Providers<'a> {
    names: Vec<String>,
    settings: &'a [Written],
    variables: &'a [(String, String)],
}

/// One `${provider:path:key}` or `${provider:key}`.
struct Reference<'a> {
    provider: &'a str,
    path: &'a str,
    key: &'a str,
}

impl<'a> Providers<'a> {
    pub(super) fn new(settings: &'a [Written], variables: &'a [(String, String)]) -> Self {
        let list = settings.iter().find(|it| it.name == "config.providers");
        Self { names: list.map(|it| split_list(&it.text)).unwrap_or_default(), settings, variables }
    }

    /// Whether the setting `name` is the class or a parameter of one of the providers.
    pub(super) fn is_configured_by(&self, name: &str) -> bool {
        let Some(rest) = name.strip_prefix("config.providers.") else { return false };
        let mut options = self.names.iter().filter_map(|it| rest.strip_prefix(it.as_str()));
        options
            .any(|it| matches!(it, ".class" | ".param.allowed.paths" | ".param.allowlist.pattern"))
    }

    /// Whether `text` refers to one of the providers.
    pub(super) fn are_used_in(&self, text: &str) -> bool {
        self.first_reference(text).is_some()
    }

    /// `text` with its references replaced. As in Kafka, a replacement is not resolved again.
    pub(super) fn resolve(&self, mut text: &str) -> Result<String, String> {
        let mut resolved = String::new();
        while let Some((before, reference, after)) = self.first_reference(text) {
            resolved.push_str(before);
            resolved.push_str(&self.look_up(&reference)?);
            text = after;
        }
        Ok(resolved + text)
    }

    /// The first reference to one of the providers, with the text before and after it.
    fn first_reference<'t>(&self, text: &'t str) -> Option<(&'t str, Reference<'t>, &'t str)> {
        let mut rest = text;
        loop {
            let (_, opened) = rest.split_once("${")?;
            let (inside, after) = opened.split_once('}')?;
            if let Some((provider, place)) = inside.split_once(':')
                && self.names.iter().any(|name| name == provider)
            {
                let (path, key) = place.split_once(':').unwrap_or(("", place));
                let before = text.get(..text.len() - opened.len() - "${".len())?;
                return Some((before, Reference { provider, path, key }, after));
            }
            rest = after;
        }
    }

    fn option(&self, provider: &str, option: &str) -> Option<&'a str> {
        let name = format!("config.providers.{provider}.{option}");
        self.settings.iter().find(|it| it.name == name).map(|it| it.text.trim())
    }

    fn look_up(&self, reference: &Reference<'_>) -> Result<String, String> {
        let Reference { provider, key, .. } = *reference;
        let class = self.option(provider, "class");
        let class = class.ok_or_else(|| format!("set config.providers.{provider}.class"))?;
        match class.strip_prefix(PACKAGE) {
            Some("FileConfigProvider") => setting_in_file(&self.allowed_path(reference)?, key),
            Some("DirectoryConfigProvider") => file_content(&self.allowed_path(reference)?, key),
            Some("EnvVarConfigProvider") => self.variable(reference),
            _ => Err(format!(
                "the config provider {class} is not supported; use FileConfigProvider, \
                 DirectoryConfigProvider or EnvVarConfigProvider with the prefix {PACKAGE}"
            )),
        }
    }

    fn allowed_path(&self, reference: &Reference<'_>) -> Result<PathBuf, String> {
        let Reference { provider, path, .. } = *reference;
        if path.is_empty() {
            return Err(format!("expected ${{{provider}:PATH:KEY}}"));
        }
        let allowed = split_list(self.option(provider, "param.allowed.paths").unwrap_or_default());
        if allowed.is_empty() {
            return Ok(path.into());
        }
        let normal = without_parent_steps(path);
        let mut roots = allowed.iter().map(|it| without_parent_steps(it));
        if roots.any(|root| root.is_absolute() && normal.starts_with(root)) {
            return Ok(normal);
        }
        Err(format!("{path} is outside config.providers.{provider}.param.allowed.paths"))
    }

    fn variable(&self, reference: &Reference<'_>) -> Result<String, String> {
        let Reference { provider, path, key } = *reference;
        if !path.is_empty() {
            return Err(format!("expected ${{{provider}:VARIABLE}}"));
        }
        if let Some(pattern) = self.option(provider, "param.allowlist.pattern") {
            let setting = format!("config.providers.{provider}.param.allowlist.pattern");
            let allowed = regex::Regex::new(&format!("^(?:{pattern})$"))
                .map_err(|_| format!("{setting} is not a supported regular expression"))?;
            if !allowed.is_match(key) {
                return Err(format!("{key} does not match {setting}"));
            }
        }
        let value = self.variables.iter().find(|(name, _)| name == key);
        let missing = || format!("the environment variable {key} is not set");
        value.map(|(_, value)| value.clone()).ok_or_else(missing)
    }
}

fn setting_in_file(path: &Path, key: &str) -> Result<String, String> {
    let file = path.display();
    let text = text::read(path, FileKind::Properties).map_err(|error| error.to_string())?;
    let all = properties::parse(&text).map_err(|(line, why)| format!("{file}:{line}: {why}"))?;
    let found = all.into_iter().rfind(|it| it.name == key);
    found.map(|it| it.value).ok_or_else(|| format!("{file} has no setting {key}"))
}

fn file_content(directory: &Path, name: &str) -> Result<String, String> {
    if Path::new(name).file_name().is_none_or(|it| it != name) {
        return Err(format!("{name} is not the name of a file in {}", directory.display()));
    }
    text::read(&directory.join(name), FileKind::Properties).map_err(|error| error.to_string())
}

/// Removes each `..` together with the name before it, so that it cannot leave an allowed path.
fn without_parent_steps(path: &str) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in Path::new(path).components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}
