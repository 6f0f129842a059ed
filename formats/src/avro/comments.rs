//! The comments that Java allows in an `.avsc` file, which JSON does not have.

/// `text` with spaces in place of its comments, so that errors name the right line and column.
pub(super) fn without_comments(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find(['"', '/']) {
        plain.push_str(&rest[..start]);
        rest = &rest[start..];
        let comment = comment_length(rest);
        let token;
        (token, rest) = rest.split_at(comment.unwrap_or_else(|| token_length(rest)));
        match comment {
            Some(_) => plain.extend(token.chars().map(|it| if it == '\n' { it } else { ' ' })),
            None => plain.push_str(token),
        }
    }
    plain + rest
}

/// `None` unless `text` starts with a complete comment.
fn comment_length(text: &str) -> Option<usize> {
    match text.strip_prefix("/*") {
        Some(inside) => inside.find("*/").map(|end| end + 4),
        None => text.starts_with("//").then(|| text.find(['\r', '\n']).unwrap_or(text.len())),
    }
}

/// The length of the string that starts `text`. After a stray slash nothing is valid anyway.
fn token_length(text: &str) -> usize {
    let mut is_escaped = false;
    let ends = |byte: u8| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    };
    let end = text.strip_prefix('"').and_then(|it| it.bytes().position(ends));
    end.map_or(text.len(), |at| at + 2)
}
