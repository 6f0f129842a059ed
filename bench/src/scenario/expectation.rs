//! What `--expect` asks of each reply, such as `field:status=OK` or `!header:error`.

use regex::bytes::Regex;

use super::{
    json_field::Wrappers,
    place::{Path, Place},
};
use crate::quantity::Parsed;

const FORMS: &str = "expected PLACE=TEXT, PLACE!=TEXT, PLACE~REGEX, PLACE or !PLACE, where PLACE \
    is key, value, header:NAME or field:PATH";

#[derive(Debug)]
pub(crate) struct Expectation {
    /// As it was typed.
    pub(crate) text: String,
    /// The place as it was typed.
    pub(crate) name: String,
    /// The whole value is a field without a path.
    pub(crate) place: Place,
    pub(crate) rule: Rule,
}

/// Every rule but `Absent` needs the place to exist, so that a wrong path passes no reply.
#[derive(Debug)]
pub(crate) enum Rule {
    Present,
    Absent,
    /// These have each way to write the text.
    Equals(Vec<String>),
    Differs(Vec<String>),
    Matches(Regex),
    /// It has what the request has in this place, or both lack it.
    Repeats(Place),
}

fn place(text: &str) -> Parsed<Place> {
    match text {
        "value" => Ok(Place::Field(Path::default())),
        _ if text.is_empty() || text.contains(['<', '>', '!']) => Err(FORMS.to_owned()),
        _ => Place::parse(text).map_err(|_| FORMS.to_owned()),
    }
}

/// `text`, and a JSON number or string also as a field with it is read.
fn spellings(text: &str) -> Vec<String> {
    let mut read = String::new();
    let is_json = Path::default().read(text.as_bytes(), Wrappers::None, &mut read) == Some(true);
    [text.to_owned()].into_iter().chain(is_json.then_some(read)).collect()
}

fn pattern(text: &str) -> Parsed<Regex> {
    if text.is_empty() {
        return Err("expected a regular expression after ~".to_owned());
    }
    Regex::new(text).map_err(|error| {
        let cause = error.to_string();
        let cause = cause.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("the regular expression is invalid: {cause}")
    })
}

fn equality(text: &str, is_negated: bool) -> Parsed<Rule> {
    let placeholder = text.strip_prefix("{{").and_then(|it| it.strip_suffix("}}"));
    let of_request = placeholder.and_then(|it| it.trim().strip_prefix("request "));
    Ok(match (of_request, is_negated) {
        (Some(name), false) => Rule::Repeats(place(name.trim())?),
        _ if text.contains("{{") => {
            return Err("the only placeholder is {{request PLACE}}, alone after =".to_owned());
        }
        (_, false) if text == "null" => Rule::Absent,
        (_, false) => Rule::Equals(spellings(text)),
        (_, true) => Rule::Differs(spellings(text)),
    })
}

impl Expectation {
    pub(crate) fn parse(text: &str) -> Parsed<Self> {
        let (before, rest) = text.split_at(text.find(['=', '~']).unwrap_or(text.len()));
        let before = before.trim();
        let (name, rule) = if let Some(regex) = rest.strip_prefix('~') {
            (before, Rule::Matches(pattern(regex.trim())?))
        } else if rest.starts_with("=~") {
            return Err("write ~ alone before a regular expression".to_owned());
        } else if let Some(wanted) = rest.strip_prefix("==").or(rest.strip_prefix('=')) {
            let negated = before.strip_suffix('!');
            (negated.unwrap_or(before), equality(wanted.trim(), negated.is_some())?)
        } else {
            before.strip_prefix('!').map_or((before, Rule::Present), |it| (it, Rule::Absent))
        };
        let name = name.trim();
        Ok(Self { text: text.to_owned(), name: name.to_owned(), place: place(name)?, rule })
    }
}
