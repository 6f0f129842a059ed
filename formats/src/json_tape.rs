//! A JSON record as a flat list of its values, for encoders. Unlike a tree, it copies nothing,
//! needs one allocation, and keeps each number as it was written.

use std::borrow::Cow;

use crate::{Result, json_text, without_mark};

struct Token<'t> {
    /// The whole value.
    text: &'t str,
    /// The tokens of the value, including this one. A key is a token too.
    length: usize,
    has_escapes: bool,
}

pub(crate) struct Tape<'t>(Vec<Token<'t>>);

/// One value of a tape, which has at least one token.
#[derive(Clone, Copy)]
pub(crate) struct Json<'t>(&'t [Token<'t>]);

/// The items of an array, or the keys and values of an object in turn.
#[derive(Clone)]
pub(crate) struct Items<'t>(&'t [Token<'t>]);

/// The keys and values of an object.
#[derive(Clone)]
pub(crate) struct Members<'t>(Items<'t>);

impl<'t> Tape<'t> {
    pub(crate) fn parse(text: &'t str) -> Result<Self> {
        json_text::check(text)?;
        let text = without_mark(text);
        let bytes = text.as_bytes();
        let mut tokens: Vec<Token<'t>> = Vec::with_capacity(256.min(bytes.len()));
        // The token and the first byte of each array and object that is not closed yet.
        let mut open = Vec::new();
        let mut at = 0;
        while let Some(&byte) = bytes.get(at) {
            let start = at;
            let mut has_escapes = false;
            at += 1;
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | b',' | b':' => continue,
                b'{' | b'[' => open.push((tokens.len(), start)),
                b'}' | b']' => {
                    let (token, start) = open.pop().ok_or("this is not JSON")?;
                    let length = tokens.len() - token;
                    tokens[token] = Token { text: &text[start..at], length, has_escapes };
                    continue;
                }
                b'"' => loop {
                    let next = bytes[at..].iter().position(|it| matches!(it, b'"' | b'\\'));
                    at += next.ok_or("this is not JSON")? + 1;
                    if bytes[at - 1] == b'"' {
                        break;
                    }
                    has_escapes = true;
                    at += 1;
                },
                _ => {
                    let is_inside = |it: &&u8| !matches!(it, 0..=b' ' | b',' | b']' | b'}');
                    at += bytes[at..].iter().take_while(is_inside).count();
                }
            }
            tokens.push(Token { text: &text[start..at], length: 1, has_escapes });
        }
        Ok(Self(tokens))
    }

    pub(crate) fn root(&self) -> Json<'_> {
        Json(&self.0)
    }
}

impl<'t> Json<'t> {
    /// As it was written.
    pub(crate) fn text(self) -> &'t str {
        self.0[0].text
    }

    fn first_byte(self) -> u8 {
        self.text().as_bytes()[0]
    }

    pub(crate) fn is_null(self) -> bool {
        self.first_byte() == b'n'
    }

    pub(crate) fn number(self) -> Option<&'t str> {
        matches!(self.first_byte(), b'-' | b'0'..=b'9').then(|| self.text())
    }

    /// Also `None` for a string with half of a surrogate pair.
    pub(crate) fn string(self) -> Option<Cow<'t, str>> {
        let Token { text, has_escapes, .. } = self.0[0];
        match has_escapes {
            true => serde_json::from_str(text).ok().map(Cow::Owned),
            false => (self.first_byte() == b'"').then(|| text[1..text.len() - 1].into()),
        }
    }

    pub(crate) fn is_string(self, wanted: &str) -> bool {
        self.string().is_some_and(|it| it == wanted)
    }

    pub(crate) fn items(self) -> Option<Items<'t>> {
        (self.first_byte() == b'[').then(|| Items(&self.0[1..]))
    }

    pub(crate) fn members(self) -> Option<Members<'t>> {
        (self.first_byte() == b'{').then(|| Members(Items(&self.0[1..])))
    }
}

impl<'t> Iterator for Items<'t> {
    type Item = Json<'t>;

    fn next(&mut self) -> Option<Json<'t>> {
        let (value, rest) = self.0.split_at(self.0.first()?.length);
        self.0 = rest;
        Some(Json(value))
    }
}

impl<'t> Iterator for Members<'t> {
    type Item = (Json<'t>, Json<'t>);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().zip(self.0.next())
    }
}
