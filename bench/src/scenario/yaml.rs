//! The top level of a YAML file, as names and values with their lines.
//!
//! Aliases of lists and mappings are never expanded, so memory is bounded by the file's size.

use std::{collections::BTreeMap, fmt::Display, rc::Rc};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};
use saphyr_parser::{Event, Parser, ScalarStyle};

const EXPECTED_PAIRS: &str = "expected lines of `name: value`, with a space after the colon";

/// A YAML file whose top level is a mapping.
#[derive(Debug)]
pub(super) struct Document {
    origin: String,
    entries: Vec<Entry>,
}

/// A name at the top level, and its value.
#[derive(Debug)]
pub(super) struct Entry {
    name: Rc<str>,
    line: usize,
    /// `None` for a list or a mapping, and empty for null.
    value: Option<Rc<str>>,
    /// The names and values of a mapping, alternating. Empty for anything else.
    members: Members,
}

/// The texts in a mapping. One that is a list or a mapping itself is `None`.
type Members = Vec<Option<Rc<str>>>;

/// A name or a value at the top level: its line, its text unless it is a list or a mapping, and the
/// members of a mapping.
type Node = (usize, Option<Rc<str>>, Option<Members>);

impl Entry {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The value, or what is wrong with it.
    pub(crate) fn text(&self) -> std::result::Result<&str, String> {
        self.value.as_deref().ok_or_else(|| "expected one value, not a list or a mapping".into())
    }

    /// The names and values of a mapping that has any, and only single values.
    pub(crate) fn pairs(&self) -> Option<Vec<(&str, &str)>> {
        let pairs = self.members.as_chunks().0.iter();
        let pairs = pairs.map(|[name, value]| Some((name.as_deref()?, value.as_deref()?)));
        pairs.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty())
    }
}

impl Document {
    /// Parses `text`; `origin` is its name, for errors.
    pub(crate) fn parse(origin: &str, text: &str) -> Result<Self> {
        let mut document = Self { origin: origin.to_owned(), entries: Vec::new() };
        let mut nodes = document.nodes(text)?.into_iter();
        let mut lines = BTreeMap::new();
        while let (Some((line, name, _)), Some((_, value, members))) = (nodes.next(), nodes.next())
        {
            let name = name.ok_or_else(|| document.error_at(line, EXPECTED_PAIRS))?;
            // Text from a web page may have a no-break space here, which YAML keeps.
            let name: Rc<str> = name.trim().into();
            if let Some(first) = lines.insert(name.clone(), line) {
                let cause = format!("{name} is already set in line {first}; remove one of them");
                return Err(document.error_at(line, cause));
            }
            document.entries.push(Entry {
                name,
                line,
                value,
                members: members.unwrap_or_default(),
            });
        }
        if document.entries.is_empty() {
            return Err(ClientError::invalid(document.about("the file has no settings")));
        }
        Ok(document)
    }

    /// The names and values of the top level, alternating.
    fn nodes(&self, text: &str) -> Result<Vec<Node>> {
        let (mut nodes, mut anchors, mut depth) = (Vec::<Node>::new(), BTreeMap::new(), 0_usize);
        for event in Parser::new_from_str(text) {
            let (event, span) = event.map_err(|error| {
                self.error_at(error.marker().line(), format!("invalid YAML: {}", error.info()))
            })?;
            let (line, level) = (span.start.line(), depth);
            let members = matches!(event, Event::MappingStart(..)).then(Vec::new);
            let value = match event {
                Event::MappingStart(..) if depth == 0 && !nodes.is_empty() => {
                    return Err(self.error_at(line, "a second YAML document; use one per file"));
                }
                Event::SequenceStart(..) if depth == 0 => {
                    return Err(self.error_at(line, EXPECTED_PAIRS));
                }
                Event::MappingStart(..) | Event::SequenceStart(..) => {
                    depth += 1;
                    None
                }
                Event::MappingEnd | Event::SequenceEnd => {
                    depth = depth.saturating_sub(1);
                    continue;
                }
                Event::Scalar(text, style, anchor, _) => {
                    let is_null = style == ScalarStyle::Plain && matches!(&*text, "~" | "null");
                    let text: Rc<str> = if is_null { "".into() } else { text.into() };
                    anchors.insert(anchor, text.clone());
                    Some(text)
                }
                Event::Alias(anchor) => anchors.get(&anchor).cloned(),
                _ => continue,
            };
            match level {
                0 if value.as_ref().is_some_and(|text| !text.is_empty()) => {
                    return Err(self.error_at(line, EXPECTED_PAIRS));
                }
                1 => nodes.push((line, value, members)),
                2 => nodes
                    .last_mut()
                    .and_then(|it| it.2.as_mut())
                    .into_iter()
                    .for_each(|it| it.push(value.clone())),
                _ => {}
            }
        }
        Ok(nodes)
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.name() == name)
    }

    /// One line about the whole file.
    pub(crate) fn about(&self, text: impl Display) -> String {
        escape_controls(&format!("{}: {text}", self.origin)).into_owned()
    }

    /// An error with the file, line and name of `entry`.
    pub(crate) fn error(&self, entry: &Entry, cause: impl Display) -> ClientError {
        self.error_at(entry.line, format!("{}: {cause}", entry.name))
    }

    fn error_at(&self, line: usize, cause: impl Display) -> ClientError {
        ClientError::invalid(escape_controls(&format!("{}:{line}: {cause}", self.origin)))
    }
}
