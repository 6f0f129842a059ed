//! A schema's text as Confluent's registry prints it, which is with Jackson and `BigDecimal`.

use std::collections::HashMap;

use crate::{
    Result, Source,
    json_text::{self, Piece},
};

/// The keys of every object are sorted. Arrays keep their order, also `required` and `enum`.
pub(crate) fn normalize(source: &Source) -> Result<String> {
    print(&source.text, true)
}

/// Confluent has one form for JSON Schema, and gives it for any `format`.
pub(crate) fn formatted(source: &Source) -> Result<String> {
    print(&source.text, false)
}

fn print(text: &str, sorts: bool) -> Result<String> {
    json_text::fold(text, &|piece: Piece<'_, String>| {
        Ok(match piece {
            Piece::Word(word @ ("null" | "true" | "false")) => word.to_owned(),
            Piece::Word(word) => {
                number(word).ok_or_else(|| format!("the exponent of {word:.60} is out of range"))?
            }
            Piece::String(text) => quoted(&text),
            Piece::Array(items) => format!("[{}]", items.join(",")),
            Piece::Object(mut members) => {
                if sorts {
                    members.sort_by(|one, other| one.0.encode_utf16().cmp(other.0.encode_utf16()));
                }
                // A repeated key has its first place and its last value.
                let mut last: HashMap<_, _> = members.iter().map(|it| (&it.0, &it.1)).collect();
                let printed = members
                    .iter()
                    .filter_map(|(key, _)| Some(format!("{}:{}", quoted(key), last.remove(key)?)));
                format!("{{{}}}", Vec::from_iter(printed).join(","))
            }
        })
    })
}

/// Unlike `serde_json`, Jackson writes the digits of an escape in capitals.
fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for character in text.chars() {
        match (character, "\"\\\u{8}\t\n\u{c}\r".find(character)) {
            (_, Some(at)) => out.extend(["\\", &"\"\\btnfr"[at..=at]]),
            (..' ', _) => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out + "\""
}

/// `BigDecimal.toString`, which keeps trailing zeros and has no negative zero.
fn number(word: &str) -> Option<String> {
    let (mantissa, exponent) = word.split_once(['e', 'E']).unwrap_or((word, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let digits = Some(all.trim_start_matches(['-', '0'])).filter(|it| !it.is_empty());
    let sign = if word.starts_with('-') && digits.is_some() { "-" } else { "" };
    let digits = digits.unwrap_or("0");
    let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent.parse::<i32>().ok()?);
    let power = i64::try_from(digits.len()).ok()? - 1 - scale;
    let (digits, point, suffix) = match usize::try_from(scale) {
        Ok(places) if power >= -6 => {
            let padded = "0".repeat((places + 1).saturating_sub(digits.len())) + digits;
            let point = padded.len() - places;
            (padded, point, String::new())
        }
        _ => (digits.to_owned(), 1, format!("E{power:+}")),
    };
    let (whole, fraction) = digits.split_at(point);
    Some(format!("{sign}{whole}{}{fraction}{suffix}", if fraction.is_empty() { "" } else { "." }))
}
