//! From the bytes that an editor or a spreadsheet saved to UTF-8 with LF line ends.

use std::mem;

use super::{FileKind, TextError};

/// The text of a file's `bytes`, which are UTF-8, or UTF-16 with a byte order mark. CRLF and CR
/// become LF, so line numbers stay as an editor shows them.
///
/// A properties file may also be Latin-1, as in Java, and only it may be empty.
pub fn decode(bytes: &[u8], kind: FileKind) -> Result<String, TextError> {
    kind.check_size(bytes.len() as u64)?;
    let is_properties = kind == FileKind::Properties;
    let refused = |line, cause| TextError::new(line, format!("{cause}; save the file as UTF-8"));
    let line_at =
        |at: usize| plain(bytes[..at].iter().copied().map(char::from)).split('\n').count();
    let not_utf16 = |_| refused(None, "not valid UTF-16");
    let text = match (bytes, str::from_utf8(bytes)) {
        ([0xff, 0xfe, ..], _) => plain(String::from_utf16le(bytes).map_err(not_utf16)?.chars()),
        ([0xfe, 0xff, ..], _) => plain(String::from_utf16be(bytes).map_err(not_utf16)?.chars()),
        (_, Ok(text)) => plain(text.chars()),
        (_, Err(_)) if is_properties && !has_utf8_setting(bytes) => {
            plain(bytes.iter().copied().map(char::from))
        }
        (_, Err(error)) => return Err(refused(Some(line_at(error.valid_up_to())), "not UTF-8")),
    };
    if let Some(at) = text.split('\n').position(|line| line.contains('\0')) {
        let cause = "a NUL byte, as in binary data, UTF-32, or UTF-16 without a byte order mark";
        return Err(refused(Some(at + 1), cause));
    }
    if !is_properties && text.trim().is_empty() {
        return Err(TextError::new(None, "the file is empty"));
    }
    Ok(text)
}

/// Whether reading a properties file as Latin-1 would garble a line that is no comment.
fn has_utf8_setting(bytes: &[u8]) -> bool {
    let lines = bytes.split(|byte| matches!(byte, b'\r' | b'\n'));
    lines.filter(|line| !matches!(line.trim_ascii_start(), [b'#' | b'!', ..])).any(|line| {
        line.starts_with("\u{feff}".as_bytes()) || !line.is_ascii() && str::from_utf8(line).is_ok()
    })
}

/// The text with LF line ends and without byte order marks, of which files that were joined with
/// `cat` have several.
fn plain(characters: impl Iterator<Item = char>) -> String {
    // A buffer that grew would leave copies of a key in freed memory.
    let mut text = String::with_capacity(characters.size_hint().1.unwrap_or_default());
    let mut previous = '\n';
    for character in characters {
        match (mem::replace(&mut previous, character), character) {
            ('\r', '\n') | ('\r' | '\n', '\u{feff}') => {}
            (_, '\r') => text.push('\n'),
            _ => text.push(character),
        }
    }
    text
}
