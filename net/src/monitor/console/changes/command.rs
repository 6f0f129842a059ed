//! A `millrace` command, as a line that a shell reads back exactly.

use std::fmt::Display;

/// The words after `millrace`. The frame adds the options that say how to connect.
/// The second field is a line for its standard input.
pub(super) struct Command(Vec<String>, Option<String>);

impl Command {
    /// `words` are fixed, such as `topics delete`.
    pub(super) fn new(words: &str) -> Self {
        Self(words.split(' ').map(str::to_owned).collect(), None)
    }

    /// Adds `--NAME`.
    pub(super) fn flag(mut self, name: &str) -> Self {
        self.0.push(format!("--{name}"));
        self
    }

    /// Adds `--NAME VALUE`, in a form that never makes the value an option.
    pub(super) fn option(mut self, name: &str, value: impl Display) -> Self {
        match value.to_string() {
            value if value.starts_with('-') => self.0.push(format!("--{name}={value}")),
            value => self.0.extend([format!("--{name}"), value]),
        }
        self
    }

    /// Pipes `line` into it.
    pub(super) fn reading(self, line: &str) -> Self {
        Self(self.0, Some(line.to_owned()))
    }

    /// `None` if a word has a NUL, which no argument can hold.
    pub(super) fn line(&self) -> Option<String> {
        let words: Option<Vec<_>> = self.0.iter().map(|it| quoted(it)).collect();
        let pipe = match &self.1 {
            Some(input) => format!("printf '%s\\n' {} | ", quoted(input)?),
            None => String::new(),
        };
        Some(format!("{pipe}millrace {}", words?.join(" ")))
    }
}

/// A terminal acts on a pasted control character even inside quotes, and a page cannot show one.
/// So a word with such a character, or with another invisible one, has its bytes spelled out.
fn quoted(word: &str) -> Option<String> {
    let plain = shlex::try_quote(word).ok()?;
    if !word.contains(|it: char| it.is_control() || !it.is_ascii() && it.escape_debug().len() > 1) {
        return Some(plain.into_owned());
    }
    Some(format!("$'{}'", word.as_bytes().escape_ascii()))
}
