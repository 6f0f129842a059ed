//! The syntax of `sasl.jaas.config`, which is `CLASS FLAG name=value ...;`, and of Java's JAAS
//! file, which has sections of such entries.
//!
//! Errors never quote the text, because any part of a malformed entry may be a password.

mod file;

use std::{collections::BTreeMap, iter::Peekable, str::Chars};

use zeroize::Zeroizing;

pub(super) use self::file::property as java_property;
pub use self::file::{JaasFile, client_entry};
use super::Result;

/// One login module with its options.
#[derive(Default)]
pub struct LoginModule {
    class: String,
    options: BTreeMap<String, Zeroizing<String>>,
}

#[derive(PartialEq)]
enum Token {
    Text(String),
    Equals,
    Semicolon,
    Open,
    Close,
}

impl LoginModule {
    /// Parses exactly one entry.
    pub fn parse(text: &str) -> Result<Self> {
        tokenize(text).and_then(|tokens| Self::from_tokens(&tokens)).map_err(|reason| {
            format!("sasl.jaas.config: {reason}; write CLASS required name=\"value\" ...;")
        })
    }

    fn from_tokens(tokens: &[Token]) -> Result<Self, &'static str> {
        let [Token::Text(class), Token::Text(flag), rest @ ..] = tokens else {
            return Err("the login module or its control flag is missing");
        };
        let flags = ["required", "requisite", "sufficient", "optional"];
        if !flags.iter().any(|known| known.eq_ignore_ascii_case(flag)) {
            return Err("the control flag is invalid");
        }
        let [options @ .., Token::Semicolon] = rest else {
            return Err("the entry does not end with a semicolon");
        };
        if options.contains(&Token::Semicolon) {
            return Err("there is more than one login module");
        }
        let options = options.chunks(3).map(|option| match option {
            [Token::Text(name), Token::Equals, Token::Text(value)] => {
                Ok((name.clone(), value.clone().into()))
            }
            _ => Err("an option is not name=value"),
        });
        Ok(Self { class: class.clone(), options: options.collect::<Result<_, _>>()? })
    }

    /// The name of the Java class.
    pub(crate) fn class(&self) -> &str {
        &self.class
    }

    /// The value of an option.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(|value| value.as_str())
    }

    /// The options whose names start with `prefix`, without it.
    pub fn options_with<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let options = self.options.iter();
        options.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }
}

fn tokenize(text: &str) -> Result<Vec<Token>, &'static str> {
    let is_word = |it: &char| it.is_alphanumeric() || "._-$*".contains(*it);
    let (mut letters, mut tokens) = (text.chars().peekable(), Vec::new());
    while let Some(letter) = letters.next() {
        match letter {
            '=' => tokens.push(Token::Equals),
            ';' => tokens.push(Token::Semicolon),
            '{' => tokens.push(Token::Open),
            '}' => tokens.push(Token::Close),
            '"' | '\'' => tokens.push(Token::Text(quoted(&mut letters, letter)?)),
            '/' if letters.next_if_eq(&'/').is_some() => {
                letters.find(|it| *it == '\n');
            }
            '/' if letters.next_if_eq(&'*').is_some() => {
                while letters.any(|it| it == '*') && letters.next_if_eq(&'/').is_none() {}
            }
            _ if letter.is_whitespace() => {}
            _ if is_word(&letter) => {
                let rest = std::iter::from_fn(|| letters.next_if(is_word));
                tokens.push(Token::Text([letter].into_iter().chain(rest).collect()));
            }
            _ => return Err("a name or value with special characters is not in quotes"),
        }
    }
    Ok(tokens)
}

/// The rest of a string, with the escapes of Java's `StreamTokenizer`.
fn quoted(letters: &mut Peekable<Chars<'_>>, quote: char) -> Result<String, &'static str> {
    const UNCLOSED: &str = "a quote is not closed";
    let mut text = String::new();
    loop {
        text.push(match letters.next().ok_or(UNCLOSED)? {
            letter if letter == quote => return Ok(text),
            '\\' => match letters.next().ok_or(UNCLOSED)? {
                first @ '0'..='7' => {
                    let more = std::iter::from_fn(|| letters.next_if(|it| it.is_digit(8)));
                    let digits = [first].into_iter().chain(more.take(1 + usize::from(first < '4')));
                    let code = digits.filter_map(|it| it.to_digit(8)).fold(0, |a, b| a * 8 + b);
                    char::from_u32(code).unwrap_or_default()
                }
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'v' => '\x0b',
                other => other,
            },
            letter => letter,
        });
    }
}
