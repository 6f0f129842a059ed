//! The regular expressions of schemas, which are ECMAScript's.

use std::sync::OnceLock;

use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{
    Hir, Look,
    literal::{Extractor, Literal},
};
use regress::BudgetedMatch;

/// What `\s` matches, as the inside of a class.
const SPACES: &str = r"\t-\r\p{Zs}\x{2028}\x{2029}\x{feff}";

/// The bytes of a compiled pattern, which bound the time to compile it.
const COMPILED_MAX: usize = 1 << 20;

/// Backtracking can take exponential time, so one match gets only so many steps.
const BACKTRACKS_MAX: u64 = 1_000_000;
const BACKTRACKS_PER_BYTE: u64 = 16;

/// It is compiled at its first use, because a registration needs few of a schema's patterns.
pub(super) struct Pattern {
    pub(super) text: String,
    engine: OnceLock<Option<Engine>>,
    prefixes: OnceLock<Option<Vec<Literal>>>,
}

enum Engine {
    /// It needs linear time for any text, and also knows Java's flags, such as `(?i)`.
    Linear(Regex),
    /// It has look-around and back-references.
    Backtracking(Box<regress::Regex>),
}

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        Self { text: text.to_owned(), engine: OnceLock::new(), prefixes: OnceLock::new() }
    }

    /// `None` if it is no regular expression, or needs too many steps for `text`.
    pub(super) fn is_match(&self, text: &str) -> Option<bool> {
        match self.engine.get_or_init(|| compile(&self.text)).as_ref()? {
            Engine::Linear(regex) => Some(regex.is_match(text)),
            Engine::Backtracking(regex) => {
                let budget = BACKTRACKS_MAX + BACKTRACKS_PER_BYTE * text.len() as u64;
                match regex.find_from_budgeted(text, 0, budget) {
                    BudgetedMatch::BudgetExhausted => None,
                    outcome => Some(matches!(outcome, BudgetedMatch::Match(_))),
                }
            }
        }
    }

    /// Whether they demand different beginnings, so that no text matches both.
    pub(super) fn excludes(&self, other: &Self) -> bool {
        let differ = |one: &Literal, other: &Literal| {
            one.as_bytes().iter().zip(other.as_bytes()).any(|it| it.0 != it.1)
        };
        let both = self.prefixes().zip(other.prefixes());
        both.is_some_and(|(own, others)| {
            own.iter().all(|one| others.iter().all(|other| differ(one, other)))
        })
    }

    /// Every text that it matches begins with one of these.
    fn prefixes(&self) -> Option<&[Literal]> {
        let extract = || {
            let tree = regex_syntax::parse(&translate(&self.text)?).ok()?;
            tree.properties().look_set_prefix().contains(Look::Start).then_some(())?;
            Some(Extractor::new().limit_class(100).extract(&tree).literals()?.to_vec())
        };
        self.prefixes.get_or_init(extract).as_deref()
    }

    /// Its syntax tree without its look-arounds, which matches at least the same texts.
    pub(super) fn outline(&self) -> Option<Hir> {
        // A look-around becomes a group that is repeated zero times.
        let (mut text, mut groups) = (String::new(), Vec::new());
        let (mut rest, mut is_in_class) = (self.text.as_str(), false);
        while let Some(first) = rest.chars().next() {
            let look = ["(?=", "(?!", "(?<=", "(?<!"].into_iter().find(|it| rest.starts_with(it));
            let look = look.filter(|_| !is_in_class);
            let escaped = rest.strip_prefix('\\').and_then(|it| it.chars().next());
            let plain = first.len_utf8() + escaped.map_or(0, char::len_utf8);
            let token;
            (token, rest) = rest.split_at(look.map_or(plain, str::len));
            text.push_str(if look.is_some() { "(?:" } else { token });
            match first {
                '[' | ']' => is_in_class = first == '[',
                '(' if !is_in_class => groups.push(look.is_some()),
                ')' if !is_in_class => text.push_str(if groups.pop()? { "{0}" } else { "" }),
                _ => {}
            }
        }
        regex_syntax::parse(&translate(&text).unwrap_or(text)).ok()
    }
}

fn compile(text: &str) -> Option<Engine> {
    let build =
        |it: String| RegexBuilder::new(&it).crlf(true).size_limit(COMPILED_MAX).build().ok();
    translate(text).and_then(build).map(Engine::Linear).or_else(|| {
        // With the flag for Unicode, needless escapes such as `\_` are errors.
        let regex = regress::Regex::with_flags(text, "u").or_else(|_| regress::Regex::new(text));
        regex.ok().map(|it| Engine::Backtracking(Box::new(it)))
    })
}

/// The same in the syntax of `regex`, whose classes are Unicode's and have operators. `None` for
/// the rare forms that it would misread.
fn translate(text: &str) -> Option<String> {
    let (mut out, mut is_in_class) = (String::new(), false);
    let mut rest = text.chars().peekable();
    while let Some(character) = rest.next() {
        match (character, is_in_class) {
            ('\\', _) => match rest.next()? {
                'd' | 'D' | 'w' | 'W' | 's' | 'S' if is_in_class && out.ends_with('-') => {
                    return None;
                }
                'd' => out.push_str("[0-9]"),
                'D' => out.push_str("[^0-9]"),
                'w' => out.push_str("[0-9A-Za-z_]"),
                'W' => out.push_str("[^0-9A-Za-z_]"),
                's' => out.extend(["[", SPACES, "]"]),
                'S' => out.extend(["[^", SPACES, "]"]),
                'b' if !is_in_class => out.push_str(r"(?-u:\b)"),
                'b' | 'B' => return None,
                other @ ('<' | '>') => out.push(other),
                other => out.extend(['\\', other]),
            },
            ('[', false) => {
                is_in_class = true;
                out.push('[');
                out.extend(rest.next_if_eq(&'^'));
                rest.peek().filter(|it| **it != ']')?;
            }
            (']', true) => {
                is_in_class = false;
                out.push(']');
            }
            ('[' | '&' | '~', true) => out.extend(['\\', character]),
            ('-', true) if rest.peek() == Some(&'-') => return None,
            _ => out.push(character),
        }
    }
    Some(out)
}
