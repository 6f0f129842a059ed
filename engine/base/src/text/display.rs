//! Users' text in terminals, logs and spreadsheets, where it must not act as a command.

use std::borrow::Cow;

/// Whether a terminal or a log viewer acts on `character`: a control character, a line or paragraph
/// separator, or an override of the writing direction.
#[must_use]
pub fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `text` with each [control character](is_control) written as an escape, such as `\n` or `\u{1b}`.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_control(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

/// `text` as a CSV cell that a spreadsheet shows as text. Quoting is left to the CSV writer.
///
/// Text that could be a formula, holds a control character or starts with an apostrophe gets an
/// apostrophe in front, and its backslashes and control characters are escaped. All other text,
/// including a negative number, is unchanged. [`csv_cell_text`] is the exact inverse.
#[must_use]
pub fn csv_cell(text: &str) -> Cow<'_, str> {
    let is_number = text.parse::<f64>().is_ok_and(f64::is_finite);
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && !is_number;
    if is_formula || text.starts_with('\'') || text.contains(is_control) {
        Cow::Owned(format!("'{}", escape_controls(&text.replace('\\', "\\\\"))))
    } else {
        Cow::Borrowed(text)
    }
}

/// The text that [`csv_cell`] made `cell` from. A cell that it cannot have made is unchanged.
#[must_use]
pub fn csv_cell_text(cell: &str) -> Cow<'_, str> {
    let text = cell.strip_prefix('\'').and_then(unescape).filter(|text| csv_cell(text) == cell);
    text.map_or(Cow::Borrowed(cell), Cow::Owned)
}

fn unescape(mut rest: &str) -> Option<String> {
    let mut text = String::with_capacity(rest.len());
    while let Some((plain, escape)) = rest.split_once('\\') {
        let (character, after) = match escape.split_at_checked(1)? {
            ("\\", after) => ('\\', after),
            ("n", after) => ('\n', after),
            ("r", after) => ('\r', after),
            ("t", after) => ('\t', after),
            ("u", after) => {
                let (digits, after) = after.strip_prefix('{')?.split_once('}')?;
                (char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, after)
            }
            _ => return None,
        };
        text.push_str(plain);
        text.push(character);
        rest = after;
    }
    Some(text + rest)
}
