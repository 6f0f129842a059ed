//! From the bytes that an editor or a spreadsheet saved to UTF-8 with LF line ends.

use super::{FileKind, TextError};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The text of a file's `bytes`, which are UTF-8 or UTF-16, with or without a byte order mark.
/// CRLF and CR become LF, so line numbers stay as an editor shows them.
///
/// In a properties file, a line that is not UTF-8 is read as Latin-1, as Java does. Any other kind
/// of file is refused if it has such a line, or if it holds only white space.
pub fn decode(bytes: &[u8], kind: FileKind) -> Result<String, TextError> {
    kind.check_size(bytes.len() as u64)?;
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(TextError::new(None, "the file is UTF-32; save it as UTF-8"));
        }
        // Without a byte order mark, the zero half of an ASCII character gives UTF-16 away.
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => from_utf16(bytes, u16::from_le_bytes, kind),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => from_utf16(bytes, u16::from_be_bytes, kind),
        _ => from_lines(bytes, kind),
    }?;
    if kind != FileKind::Properties && text.trim().is_empty() {
        return Err(TextError::new(None, "the file is empty"));
    }
    Ok(text)
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16, kind: FileKind) -> Result<String, TextError> {
    let invalid = |before: &str| {
        let line = lines(before.as_bytes()).count();
        TextError::new(Some(line), "not valid UTF-16; save the file as UTF-8")
    };
    let (pairs, odd_byte) = bytes.as_chunks();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| invalid(&text))?);
    }
    if !odd_byte.is_empty() {
        return Err(invalid(&text));
    }
    from_lines(text.as_bytes(), kind)
}

/// Decodes each line by itself, so that a Latin-1 comment cannot change a UTF-8 value.
fn from_lines(bytes: &[u8], kind: FileKind) -> Result<String, TextError> {
    let is_properties = kind == FileKind::Properties;
    let mut text = String::with_capacity(bytes.len());
    for (number, line) in (1..).zip(lines(bytes)) {
        let refused = |cause| Err(TextError::new(Some(number), cause));
        // Files that were joined with `cat` have a mark at the start of each part.
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
        let is_comment = is_properties && matches!(line.trim_ascii_start(), [b'#' | b'!', ..]);
        if !is_comment && line.contains(&0) {
            return refused("a NUL byte, so this is not a text file; save the file as UTF-8");
        }
        if number > 1 {
            text.push('\n');
        }
        match str::from_utf8(line) {
            Ok(line) => text.push_str(line),
            Err(_) if is_properties => text.extend(line.iter().copied().map(char::from)),
            Err(_) => return refused("not UTF-8; save the file as UTF-8"),
        }
    }
    Ok(text)
}

/// Splits at LF, CRLF and CR. The part after the last line end is a line too, even if it is empty.
fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(bytes);
    std::iter::from_fn(move || {
        let all = rest?;
        let end = all.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
        let (line, after) = all.split_at(end.unwrap_or(all.len()));
        rest = after.strip_prefix(b"\r\n").or_else(|| after.get(1..));
        Some(line)
    })
}
