//! What the rules of a schema mean for commands that run none of them.

use serde_json::Value;

use super::registry::{items, text_of};

/// The rules that apply when a record is written.
pub(super) struct Rules(Vec<Rule>);

struct Rule {
    /// Its name and its type, for a message.
    title: String,
    /// Whether it changes a record, and does not only check it.
    transforms: bool,
    /// Whether it works on the encoded record, and not on its fields.
    is_encoding: bool,
    encrypts: bool,
}

impl Rules {
    /// `schema` and its `references` are as the registry serves them.
    pub(super) fn of(schema: &Value, references: &[Value]) -> Self {
        // A tag is in the metadata or in the text. Only a plain one has one spelling there.
        let is_used = |tag: &Value| {
            let tag = tag.as_str().unwrap_or_default();
            let has_it = |it: &Value| {
                text_of(it, "schema").contains(tag) || it["metadata"].to_string().contains(tag)
            };
            !tag.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-.".contains(&it))
                || references.iter().chain([schema]).any(has_it)
        };
        let mut rules = Vec::new();
        for (list, is_encoding) in [("domainRules", false), ("encodingRules", true)] {
            for rule in items(&schema["ruleSet"][list]) {
                let (kind, tags) = (text_of(rule, "type"), items(&rule["tags"]));
                let selects_nothing = ["ENCRYPT", "CEL_FIELD"].contains(&kind)
                    && !tags.is_empty()
                    && !tags.iter().any(is_used);
                if rule["disabled"] != true && rule["mode"] != "READ" && !selects_nothing {
                    rules.push(Rule {
                        title: format!("the rule {:?} of the type {kind:?}", text_of(rule, "name")),
                        transforms: rule["kind"] != "CONDITION",
                        is_encoding,
                        encrypts: kind.to_ascii_uppercase().starts_with("ENCRYPT"),
                    });
                }
            }
        }
        Self(rules)
    }

    /// Why no record may be written.
    pub(super) fn against_writing(&self) -> Option<String> {
        let rule = self.0.iter().filter(|it| it.transforms).max_by_key(|it| it.encrypts)?;
        let effect = if rule.encrypts { "encrypts data" } else { "changes records" };
        Some(format!(
            "{} {effect}, and this command runs no rules; nothing was written; use a serializer \
             of Confluent's",
            rule.title
        ))
    }

    /// What written records may violate.
    pub(super) fn unchecked(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|it| !it.transforms).map(|it| it.title.as_str())
    }

    /// Why no record can be decoded.
    pub(super) fn against_reading(&self) -> Option<String> {
        let rule = self.0.iter().find(|it| it.transforms && it.is_encoding)?;
        Some(format!("{} has encoded the whole record, and this command runs no rules", rule.title))
    }

    /// Why decoded fields are not those that the application has written.
    pub(super) fn caveat(&self) -> Option<String> {
        let rule = self.0.iter().find(|it| it.encrypts)?;
        Some(format!("{} encrypts fields, which are printed as they are stored", rule.title))
    }
}
