//! Text with placeholders. In JSON, each placeholder is escaped for the place where it stands.

use serde::de::IgnoredAny;
use serde_json::Value;

use super::{
    placeholder::{Draw, Placeholder},
    table::Table,
};
use crate::quantity::Parsed;

#[derive(Debug)]
enum Part {
    Text(String),
    Placeholder(Placeholder),
}

/// A template that is ready to give records.
#[derive(Debug)]
pub(crate) struct Template(Vec<Part>);

/// How a placeholder's text is written.
#[derive(Clone, Copy, PartialEq)]
enum Context {
    Plain,
    JsonString,
    JsonValue,
}

/// The parts of `text` as they are written.
fn parts(text: &str) -> Parsed<Vec<Part>> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.find("{{") {
        // Of three braces, the first opens a JSON object.
        let open = first + usize::from(rest[first..].starts_with("{{{"));
        let line = || text[..text.len() - rest.len() + open].matches('\n').count() + 1;
        let (inside, after) = close(&rest[open + 2..])
            .ok_or_else(|| format!("line {}: a placeholder lacks its closing braces", line()))?;
        let placeholder = Placeholder::parse(inside)
            .map_err(|why| format!("line {}: {{{{{inside:.40}}}}}: {why}", line()))?;
        parts.extend([Part::Text(rest[..open].to_owned()), Part::Placeholder(placeholder)]);
        rest = after;
    }
    parts.push(Part::Text(rest.to_owned()));
    Ok(parts)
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

/// The columns of the CSV file that `text` names.
pub(crate) fn columns(text: &str) -> Parsed<Vec<String>> {
    let name = |part| match part {
        Part::Placeholder(Placeholder::Column { name, .. }) => Some(name),
        _ => None,
    };
    Ok(parts(text)?.into_iter().filter_map(name).collect())
}

impl Context {
    fn escape(self, text: &str) -> Option<String> {
        let word = text.to_ascii_lowercase();
        match self {
            Self::Plain => Some(text.to_owned()),
            Self::JsonString => {
                let quoted = Value::from(text).to_string();
                Some(quoted[1..quoted.len() - 1].to_owned())
            }
            Self::JsonValue if text.is_empty() => Some("null".to_owned()),
            // A spreadsheet writes these in capitals.
            Self::JsonValue if matches!(&*word, "true" | "false" | "null") => Some(word),
            Self::JsonValue => serde_json::from_str::<IgnoredAny>(text).ok().map(|_| text.into()),
        }
    }

    /// Escapes the choices of `placeholder`, or gives it its cells.
    fn fill(self, placeholder: &mut Placeholder, table: &Table) -> Parsed<()> {
        const ADVICE: &str =
            "is not a JSON number such as 1234.5, so put the placeholder in quotes";
        match placeholder {
            Placeholder::Choice(all) => {
                for it in all {
                    *it = self.escape(it).ok_or_else(|| format!("the choice {it:.40} {ADVICE}"))?;
                }
            }
            Placeholder::Column { name, cells } => {
                for (line, cell) in table.column(name) {
                    cells.push(self.escape(cell).ok_or_else(|| {
                        format!("in line {line} of --csv-file, the {name} {cell:.40} {ADVICE}")
                    })?);
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Template {
    /// Text in which nothing is escaped.
    pub(crate) fn plain(text: &str, table: &Table) -> Parsed<Self> {
        let mut parts = parts(text)?;
        for part in &mut parts {
            if let Part::Placeholder(it) = part {
                Context::Plain.fill(it, table)?;
            }
        }
        Ok(Self(parts))
    }

    /// JSON, which `draw` is used to check. A template of several lines loses its indentation, as a
    /// serializer would send it.
    pub(crate) fn json(text: &str, table: &Table, draw: &mut Draw) -> Parsed<Self> {
        let written = Self::json_as(text, table, false)?;
        let mut sample = String::new();
        written.push(draw, &mut sample);
        serde_json::from_str::<IgnoredAny>(&sample).map_err(|error| {
            let cause = error.to_string();
            let cause = cause.split(" at line ").next().unwrap_or_default();
            format!("line {}: the template does not give valid JSON: {cause}", error.line())
        })?;
        if text.contains('\n') { Self::json_as(text, table, true) } else { Ok(written) }
    }

    fn json_as(text: &str, table: &Table, is_compact: bool) -> Parsed<Self> {
        let mut done = Vec::new();
        let mut context = Context::JsonValue;
        for part in parts(text)? {
            match part {
                Part::Text(mut text) => {
                    let mut is_escaped = false;
                    text.retain(|letter| {
                        if letter == '"' && !is_escaped {
                            let is_open = context == Context::JsonString;
                            context =
                                if is_open { Context::JsonValue } else { Context::JsonString };
                        }
                        is_escaped = letter == '\\' && !is_escaped;
                        !(is_compact && context == Context::JsonValue && letter.is_whitespace())
                    });
                    done.push(Part::Text(text));
                }
                Part::Placeholder(mut it) => {
                    context.fill(&mut it, table)?;
                    let needs_quotes = context == Context::JsonValue && it.is_string();
                    let quote = || needs_quotes.then(|| Part::Text("\"".to_owned()));
                    done.extend(
                        [quote(), Some(Part::Placeholder(it)), quote()].into_iter().flatten(),
                    );
                }
            }
        }
        Ok(Self(done))
    }

    /// JSON if `text` starts as an object, or is a valid array or string. Otherwise plain text.
    pub(crate) fn guessed(text: &str, table: &Table, draw: &mut Draw) -> Parsed<Self> {
        let starts_object = |it: &[u8]| it.starts_with(b"{") && !it.starts_with(b"{{");
        match text.trim_start().as_bytes() {
            start if starts_object(start) => Self::json(text, table, draw),
            [b'[', rest @ ..] if starts_object(rest.trim_ascii_start()) => {
                Self::json(text, table, draw)
            }
            [b'[' | b'"', ..] => {
                Self::json(text, table, draw).or_else(|_| Self::plain(text, table))
            }
            _ => Self::plain(text, table),
        }
    }

    pub(crate) fn has_id(&self) -> bool {
        self.0.iter().any(|it| matches!(it, Part::Placeholder(Placeholder::Id)))
    }

    /// How many records a check needs to meet every choice and every row.
    pub(crate) fn cases(&self) -> usize {
        let cases = |part: &Part| if let Part::Placeholder(it) = part { it.cases() } else { 1 };
        self.0.iter().map(cases).max().unwrap_or(1)
    }

    pub(crate) fn push(&self, draw: &mut Draw, out: &mut String) {
        for part in &self.0 {
            match part {
                Part::Text(text) => out.push_str(text),
                Part::Placeholder(it) => it.push(draw, out),
            }
        }
    }
}
