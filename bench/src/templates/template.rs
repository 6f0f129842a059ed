//! Text with placeholders. In JSON, each placeholder is escaped for the place where it stands.

use millrace_client::murmur2::murmur2;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::{
    Encoder,
    placeholder::{Draw, Placeholder},
    schemas::Step,
    syntax::{Names, Written, split},
    table::Table,
};
use crate::quantity::Parsed;

/// A string that no template has, as a value and as JSON writes it.
const MARK: [&str; 2] = ["\0mark", "\\u0000mark"];

/// A field for a date or a time takes one of these.
const TIMES: [&str; 2] = ["\"1970-01-01\"", "\"00:00\""];

/// What all templates of a load share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) names: Names,
    pub(crate) table: Table,
}

#[derive(Debug)]
struct Slot {
    placeholder: Placeholder,
    /// The hash of its name. Slots with the same name have the same value in a record.
    name: Option<u64>,
}

/// A template that is ready to give records.
#[derive(Debug)]
pub(crate) struct Template {
    /// The text before each slot, and after the last.
    texts: Vec<String>,
    slots: Vec<Slot>,
}

/// How a placeholder's text is written.
#[derive(Clone, Copy, PartialEq)]
enum Context {
    Plain,
    JsonString,
    JsonValue,
}

/// Whether `text` could be meant as JSON that needs escaping.
pub(crate) fn has_json_syntax(text: &str) -> Parsed<bool> {
    let (all, last) = split(text)?;
    let mut texts = all.iter().map(|it| it.before).chain([last]);
    Ok(text.trim_start().starts_with('"') || texts.any(|it| it.contains(['{', '['])))
}

/// The error has the line.
pub(crate) fn check_json(text: &str) -> Parsed<()> {
    serde_json::from_str::<IgnoredAny>(text).map(drop).map_err(|error| {
        let cause = error.to_string();
        let cause = cause.split(" at line ").next().unwrap_or_default();
        format!("line {}: the template does not give valid JSON: {cause}", error.line())
    })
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

    fn write(self, text: &str) -> Parsed<String> {
        self.escape(text).ok_or_else(|| {
            format!(
                "{text:.40} is not a JSON number such as 1234.5, so put the placeholder in quotes"
            )
        })
    }

    /// `text` as the JSON value that the field at `path` takes. It is null if it is empty, and
    /// otherwise as the template has it, with or without quotes, unless only the other way fits.
    fn write_for(self, text: &str, schema: &dyn Encoder, path: &[Step]) -> Parsed<String> {
        let string = Value::from(text).to_string();
        let bare = Self::JsonValue.escape(text);
        let mut spellings = [bare.as_ref(), Some(&string)];
        if self == Self::JsonString && !text.is_empty() {
            // A spreadsheet's number for a date has another start and unit than Avro's.
            let is_time = || TIMES.iter().any(|it| schema.takes(path, it) == Ok(true));
            spellings = [Some(&string), bare.as_ref().filter(|it| *it == "null" || !is_time())];
        }
        let mut refusal = None;
        for json in spellings.into_iter().flatten() {
            match schema.takes(path, json) {
                Ok(true) => return Ok(json.clone()),
                Err(why) if refusal.is_none() || *json != string => refusal = Some(why),
                _ => {}
            }
        }
        match refusal {
            Some(why) => Err(format!("does not fit the schema: {why}")),
            None if self == Self::JsonString => Ok(string),
            None => self.write(text),
        }
    }
}

impl Slot {
    /// Gives the choices, the cells or the format of a time the form that `write` gives them.
    fn fill(&mut self, table: &Table, write: impl Fn(&str) -> Parsed<String>) -> Parsed<()> {
        match &mut self.placeholder {
            Placeholder::Choice { texts, .. } => {
                for it in texts {
                    *it = write(it).map_err(|why| format!("the choice {why}"))?;
                }
            }
            Placeholder::Column { name, cells } => {
                for (line, cell) in table.column(name) {
                    let place = |why| format!("in line {line} of --csv-file, the {name} {why}");
                    cells.push(write(cell).map_err(place)?);
                }
            }
            Placeholder::FormattedTime(format) => *format = write(format)?,
            _ => {}
        }
        Ok(())
    }
}

/// The steps to the value that is [`MARK`].
fn find_mark(value: &Value) -> Option<Vec<Step>> {
    let within = |step: Step, inner| Some([vec![step], find_mark(inner)?].concat());
    match value {
        Value::Array(items) => items.iter().find_map(|it| within(None, it)),
        Value::Object(all) => all.iter().find_map(|(key, it)| within(Some(key.clone()), it)),
        _ => (value == MARK[0]).then(Vec::new),
    }
}

impl Template {
    /// Its columns have no cells yet, and nothing is escaped.
    fn parse(text: &str, names: &Names) -> Parsed<Self> {
        let (all, last) = split(text)?;
        let slot = |written: &Written<'_>| {
            let (name, inside) = names.resolve(written);
            let placeholder = Placeholder::parse(inside).map_err(|why| written.refusal(&why))?;
            Ok(Slot { placeholder, name: name.map(|it| murmur2(it.as_bytes()).into()) })
        };
        Ok(Self {
            texts: all.iter().map(|it| it.before).chain([last]).map(str::to_owned).collect(),
            slots: all.iter().map(slot).collect::<Parsed<_>>()?,
        })
    }

    /// The columns of the CSV file that `text` names.
    pub(crate) fn columns(text: &str, names: &Names) -> Parsed<Vec<String>> {
        let name = |slot: Slot| match slot.placeholder {
            Placeholder::Column { name, .. } => Some(name),
            _ => None,
        };
        Ok(Self::parse(text, names)?.slots.into_iter().filter_map(name).collect())
    }

    /// Text in which nothing is escaped.
    pub(crate) fn plain(text: &str, shared: &Shared) -> Parsed<Self> {
        let mut template = Self::parse(text, &shared.names)?;
        for slot in &mut template.slots {
            slot.fill(&shared.table, |it| Context::Plain.write(it))?;
        }
        Ok(template)
    }

    /// JSON, which `draw` is used to check. A template with a schema or with several lines loses
    /// its spaces, as a serializer would send it.
    pub(crate) fn json(
        text: &str,
        shared: &Shared,
        schema: Option<&dyn Encoder>,
        draw: &mut Draw,
    ) -> Parsed<Self> {
        let mut template = Self::parse(text, &shared.names)?;
        for (at, context) in template.scan(false).into_iter().enumerate() {
            if context == Context::JsonValue
                && template.slots.get(at).is_some_and(|it| it.placeholder.is_string())
            {
                template.texts[at].push('"');
                template.texts[at + 1].insert(0, '"');
            }
        }
        let contexts = template.scan(false);
        let fields = (0..template.slots.len())
            .map(|at| schema.and_then(|it| Some((it, template.path_of(at, &contexts)?))));
        for (at, field) in Vec::from_iter(fields).into_iter().enumerate() {
            let context = contexts[at];
            let Some((schema, path)) = field else {
                template.slots[at].fill(&shared.table, |it| context.write(it))?;
                continue;
            };
            template.slots[at].fill(&shared.table, |it| context.write_for(it, schema, &path))?;
            if context == Context::JsonString {
                template.texts[at].pop();
                template.texts[at + 1].remove(0);
            }
        }
        let mut sample = String::new();
        template.push(draw, &mut sample);
        check_json(&sample)?;
        template.scan(schema.is_some() || text.contains('\n'));
        Ok(template)
    }

    /// The context after each text. It removes the spaces outside strings if it `is_compact`.
    fn scan(&mut self, is_compact: bool) -> Vec<Context> {
        let mut is_string = false;
        let scan = |text: &mut String| {
            let mut is_escaped = false;
            text.retain(|letter| {
                is_string ^= letter == '"' && !is_escaped;
                is_escaped = letter == '\\' && !is_escaped;
                !is_compact || is_string || !letter.is_whitespace()
            });
            if is_string { Context::JsonString } else { Context::JsonValue }
        };
        self.texts.iter_mut().map(scan).collect()
    }

    /// Where the record has the slot `wanted`, if that is a choice or a cell, and a whole value.
    fn path_of(&self, wanted: usize, contexts: &[Context]) -> Option<Vec<Step>> {
        use Placeholder::{Choice, Column};
        matches!(self.slots[wanted].placeholder, Choice { .. } | Column { .. }).then_some(())?;
        let mut sample = self.texts[0].clone();
        for (at, text) in self.texts[1..].iter().enumerate() {
            let quote = if contexts[at] == Context::JsonValue { "\"" } else { "" };
            sample.extend(if at == wanted { [quote, MARK[1], quote] } else { ["", "1", ""] });
            sample.push_str(text);
        }
        find_mark(&serde_json::from_str(&sample).ok()?)
    }

    pub(crate) fn has_id(&self) -> bool {
        self.slots.iter().any(|it| matches!(it.placeholder, Placeholder::Id))
    }

    /// How many records a check needs to meet every choice and every row.
    pub(crate) fn cases(&self) -> usize {
        self.slots.iter().map(|it| it.placeholder.cases()).max().unwrap_or(1)
    }

    pub(crate) fn push(&self, draw: &mut Draw, out: &mut String) {
        out.push_str(&self.texts[0]);
        for (Slot { placeholder, name }, text) in self.slots.iter().zip(&self.texts[1..]) {
            match name {
                Some(name) => placeholder.push(&mut draw.named(*name), out),
                None => placeholder.push(draw, out),
            }
            out.push_str(text);
        }
    }
}
