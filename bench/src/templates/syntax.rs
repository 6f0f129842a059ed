//! Splits a template at its placeholders, and resolves the names that they share.

use std::collections::BTreeMap;

use super::placeholder::KINDS;
use crate::quantity::Parsed;

/// A placeholder as it is written.
pub(crate) struct Written<'t> {
    /// The text between it and the one before.
    pub(crate) before: &'t str,
    /// What stands between its braces.
    pub(crate) inside: &'t str,
    pub(crate) line: usize,
}

impl<'t> Written<'t> {
    /// The name and the placeholder of `{{user = number 1 100}}`.
    pub(crate) fn definition(&self) -> Option<(&'t str, &'t str)> {
        let (name, rest) = self.inside.split_once('=')?;
        let name = name.trim();
        let is_word = name.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '-' | '.'));
        (is_word && !name.is_empty() && !KINDS.contains(&name)).then(|| (name, rest.trim()))
    }

    pub(crate) fn refusal(&self, cause: &str) -> String {
        format!("line {}: {{{{{:.40}}}}}: {cause}", self.line, self.inside)
    }
}

/// The placeholders of `text`, and what follows the last one.
pub(crate) fn split(text: &str) -> Parsed<(Vec<Written<'_>>, &str)> {
    let mut all = Vec::new();
    let mut rest = text;
    let mut line = 1;
    while let Some(first) = rest.find("{{") {
        // Of three braces, the first opens a JSON object.
        let (before, open) = rest.split_at(first + usize::from(rest[first..].starts_with("{{{")));
        line += before.matches('\n').count();
        let (inside, after) = close(&open[2..])
            .ok_or_else(|| format!("line {line}: a placeholder lacks its closing braces"))?;
        all.push(Written { before, inside, line });
        line += inside.matches('\n').count();
        rest = after;
    }
    Ok((all, rest))
}

/// Splits `text` at the braces that close a placeholder. A choice may have braces of its own.
fn close(text: &str) -> Option<(&str, &str)> {
    let mut depth = 0_usize;
    for (at, brace) in text.match_indices(['{', '}']) {
        if depth == 0 && text[at..].starts_with("}}") {
            return Some((&text[..at], &text[at + 2..]));
        }
        depth = if brace == "{" { depth + 1 } else { depth.saturating_sub(1) };
    }
    None
}

/// The placeholder of each name, from all templates of a load.
#[derive(Debug, Default)]
pub(crate) struct Names(BTreeMap<String, String>);

impl Names {
    /// Adds the names that `text` defines.
    pub(crate) fn add(&mut self, text: &str) -> Parsed<()> {
        for written in split(text)?.0 {
            let Some((name, placeholder)) = written.definition() else { continue };
            if self.0.insert(name.into(), placeholder.into()).is_some_and(|it| it != placeholder) {
                return Err(written.refusal(&format!(
                    "{name} is defined already; write {{{{{name}}}}} for the same value, or choose \
                     another name"
                )));
            }
        }
        Ok(())
    }

    /// The name that `written` defines or uses, and its placeholder.
    pub(crate) fn resolve<'a>(&'a self, written: &Written<'a>) -> (Option<&'a str>, &'a str) {
        let used = || self.0.get_key_value(written.inside.trim()).map(|it| (&**it.0, &**it.1));
        written.definition().or_else(used).map_or((None, written.inside), |it| (Some(it.0), it.1))
    }
}
