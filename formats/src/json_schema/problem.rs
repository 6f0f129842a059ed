//! The words for a rule that a record breaks, or that a new schema adds.

use super::{
    documents::BASE,
    rules::{Rule, Rules, Side},
    value::{ARRAY, DECIMAL, FRACTION, NUMBER, STRING, TYPE_NAMES, Types},
};

/// A clause about a place, whose `path` is made of steps such as `.name` and `[2]`.
pub(super) fn at(whole: &str, path: &str, clause: &str) -> String {
    match path.strip_prefix('.').unwrap_or(path) {
        "" if path.is_empty() => format!("{whole} {clause}"),
        path => format!("the field '{path}' {clause}"),
    }
}

pub(super) fn type_names(types: Types) -> String {
    if types == DECIMAL {
        return "integer with a point or an exponent, which draft 4 counts as a number".to_owned();
    }
    let number = if types & FRACTION == 0 { "integer" } else { "number" };
    let names = TYPE_NAMES.into_iter().filter(|it| it.1 & types != 0);
    let names = names.filter(|it| it.1 & NUMBER == 0 || it.0 == number);
    Vec::from_iter(names.map(|it| it.0)).join(" or ")
}

/// The keyword of a rule, with its value if that is short.
pub(super) fn keyword(rules: &Rules, rule: &Rule) -> String {
    match rule {
        Rule::All(_) => "allOf".to_owned(),
        Rule::AnyOf(_) => "anyOf".to_owned(),
        Rule::OneOf(_) => "oneOf".to_owned(),
        Rule::Not(_) => "not".to_owned(),
        Rule::If(_) => "if".to_owned(),
        Rule::Unevaluated(_) => "unevaluatedProperties or unevaluatedItems".to_owned(),
        Rule::Types(types) => format!("type {}", type_names(*types)),
        Rule::Values(values) if values.len() == 1 => format!("const {:.60}", values[0]),
        Rule::Values(_) => "enum".to_owned(),
        Rule::Bound(side, (number, is_exclusive)) => {
            let name = match (side, is_exclusive) {
                (Side::Lower, false) => "minimum",
                (Side::Lower, true) => "exclusiveMinimum",
                (Side::Upper, false) => "maximum",
                (Side::Upper, true) => "exclusiveMaximum",
            };
            format!("{name} {:.60}", side.signed(number).to_string())
        }
        Rule::MultipleOf(step) => format!("multipleOf {:.60}", step.to_string()),
        Rule::Size(side, types, size) => {
            let unit = match *types {
                STRING => "Length",
                ARRAY => "Items",
                _ => "Properties",
            };
            format!("{}{unit} {size}", if *side == Side::Lower { "min" } else { "max" })
        }
        Rule::Pattern(pattern) => format!("pattern {:.200}", rules.patterns[*pattern].text),
        Rule::Format(name) | Rule::Hint(name) => format!("format {name}"),
        Rule::Items(..) => "items".to_owned(),
        Rule::Contains(_) => "contains".to_owned(),
        Rule::Unique => "uniqueItems".to_owned(),
        Rule::Properties(_) => "properties".to_owned(),
        Rule::Required { .. } => "required".to_owned(),
        Rule::Names(_) => "propertyNames".to_owned(),
        Rule::Foreign(url) => format!("$ref {}", url.trim_start_matches(BASE)),
    }
}
