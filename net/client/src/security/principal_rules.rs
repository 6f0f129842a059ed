//! `ssl.principal.mapping.rules`: from the subject of a certificate to the name of a user.

use regex::{Captures, Regex};

use super::Result;

/// Rules in order. The first one that matches the whole subject gives the name.
pub(super) struct PrincipalRules(Vec<Rule>);

enum Rule {
    Default,
    Replace { whole: Regex, pattern: Regex, replacement: String, case: fn(&str) -> String },
}

impl PrincipalRules {
    /// Parses a list of `DEFAULT` and `RULE:pattern/replacement/[LU]`.
    pub(super) fn parse(mut text: &str) -> Result<Self> {
        let mut rules = Vec::new();
        loop {
            text = text.trim_start_matches(|it: char| it == ',' || it.is_whitespace());
            if text.is_empty() {
                return Ok(Self(rules));
            }
            let wrong =
                |why| format!("ssl.principal.mapping.rules: rule {}: {why}", rules.len() + 1);
            rules.push(Rule::parse(&mut text).map_err(wrong)?);
        }
    }

    pub(super) fn user(&self, subject: &str) -> Result<String> {
        let name = self.0.iter().find_map(|rule| rule.apply(subject)).filter(|it| !it.is_empty());
        name.ok_or_else(|| format!("ssl.principal.mapping.rules gives no name for {subject:?}"))
    }
}

impl Rule {
    /// Takes one rule from the front of `text`.
    fn parse(text: &mut &str) -> Result<Self> {
        const SYNTAX: &str = "expected DEFAULT or RULE:pattern/replacement/[LU]";
        let last_field = |text| until(text, ',').unwrap_or((text, ""));
        let Some(rest) = text.strip_prefix("RULE:") else {
            let word;
            (word, *text) = last_field(text);
            return if word.trim() == "DEFAULT" { Ok(Self::Default) } else { Err(SYNTAX.into()) };
        };
        let (pattern, rest) = until(rest, '/').ok_or(SYNTAX)?;
        let (replacement, rest) = until(rest, '/').ok_or(SYNTAX)?;
        let flag;
        (flag, *text) = last_field(rest);
        let case: fn(&str) -> String = match flag.trim() {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(SYNTAX.into()),
        };
        let compile = |pattern: &str| {
            Regex::new(pattern).map_err(|it| it.to_string().lines().last().unwrap_or("").to_owned())
        };
        let (pattern, whole) = (compile(pattern)?, compile(&format!(r"\A(?:{pattern})\z"))?);
        Ok(Self::Replace { whole, pattern, replacement: replacement.to_owned(), case })
    }

    fn apply(&self, subject: &str) -> Option<String> {
        let Self::Replace { whole, pattern, replacement, case } = self else {
            return Some(subject.to_owned());
        };
        let expand = |groups: &Captures<'_>| expand(replacement, groups);
        whole.is_match(subject).then(|| case(&pattern.replace_all(subject, expand)))
    }
}

/// Splits at the first `separator` that no backslash escapes.
fn until(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|letter| {
        let is_end = letter == separator && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    })
}

/// Java's replacement syntax: `$12` is the longest number that names a group, `${name}` is a named
/// group, and a backslash escapes. A reference to no group stays text.
fn expand(replacement: &str, groups: &Captures<'_>) -> String {
    let (mut letters, mut name) = (replacement.chars(), String::new());
    while let Some(letter) = letters.next() {
        let rest = letters.as_str();
        let numbered =
            (1..=rest.bytes().take_while(u8::is_ascii_digit).count()).filter_map(|end| {
                let index = rest[..end].parse().ok().filter(|index| *index < groups.len())?;
                Some((groups.get(index), &rest[end..]))
            });
        let named = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let named = named.map(|(group, after)| (groups.name(group), after));
        match (letter, numbered.chain(named).next_back()) {
            ('\\', _) => name.extend(letters.next()),
            ('$', Some((group, after))) => {
                name.extend(group.map(|group| group.as_str()));
                letters = after.chars();
            }
            _ => name.push(letter),
        }
    }
    name
}
