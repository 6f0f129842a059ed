//! Holds replies against the rules of `--expect`. A reply that passes causes no allocation here.
//!
//! What a reply must repeat of its request is kept as a digest until the request's timeout.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};

use super::contents::Contents;
use crate::{
    result::ErrorExample,
    scenario::{Expectation, Lookup, Path, Place, Rule, Scenario, Wrappers},
    templates::{Identity, Record, Templates},
};

/// The most characters that an example quotes of a value or a field.
const QUOTED_MAX: usize = 200;

/// One of so many records must have a place that the replies are to repeat.
const TRIED_RECORDS: u64 = 100;

/// Why a reply is an error.
#[derive(Clone, Copy)]
pub(super) enum Fault<'c> {
    Topic,
    Rule(&'c Expectation),
}

#[derive(Debug)]
pub(super) struct Checks {
    all: Vec<Expectation>,
    has_key_schema: bool,
    has_schema: bool,
}

fn digest(text: Option<&[u8]>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

/// The start of `bytes` as one line of text.
fn quoted(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * QUOTED_MAX + 1)]);
    let more = if text.chars().nth(QUOTED_MAX).is_some() { "…" } else { "" };
    escape_controls(&format!("{text:.QUOTED_MAX$}{more}")).into_owned()
}

impl Checks {
    /// Fails if a rule names a place that the requests lack, because it would compare nothing.
    pub(super) fn new(load: &Scenario, templates: &Templates) -> Result<Self> {
        let checks = Self {
            all: load.expectations()?,
            has_key_schema: load.has_key_schema(),
            has_schema: load.has_schema(),
        };
        let mut record = Record::default();
        let mut scratch = String::new();
        for (rule, place) in checks.repeated() {
            let has_place = |index| {
                templates.make(Identity::new(0), index, &mut record).is_ok()
                    && checks.of_request(place, (templates, &record), &mut scratch).is_some()
            };
            if !(0..TRIED_RECORDS).any(has_place) {
                let text = format!("--expect {}: no template gives the request that", rule.text);
                return Err(ClientError::invalid(escape_controls(&text)));
            }
        }
        Ok(checks)
    }

    fn repeated(&self) -> impl Iterator<Item = (&Expectation, &Place)> {
        self.all.iter().filter_map(|it| match &it.rule {
            Rule::Repeats(place) => Some((it, place)),
            _ => None,
        })
    }

    /// The fields that are read of each reply: those of the rules, and the one to match by.
    pub(super) fn lookups(&self, matched: &Place) -> Vec<Lookup> {
        let of_rules = self.all.iter().map(|it| (&it.place, Wrappers::None));
        let lookup = |(place, wrappers): (&Place, Wrappers)| match place {
            Place::Field(path) if !path.is_whole() => Some(path.lookup(wrappers)),
            _ => None,
        };
        of_rules.chain([(matched, Wrappers::Any)]).filter_map(lookup).collect()
    }

    /// How many digests each request has.
    pub(super) fn digests(&self) -> usize {
        self.repeated().count()
    }

    fn of_request<'o>(
        &self,
        place: &Place,
        (templates, record): (&Templates, &'o Record),
        out: &'o mut String,
    ) -> Option<&'o [u8]> {
        let text = templates.part_with(place, record)?.as_bytes();
        let is_found = match place {
            Place::Key if self.has_key_schema => Path::default().read(text, Wrappers::OfAvro, out),
            Place::Field(path) if self.has_schema => path.read(text, Wrappers::OfAvro, out),
            Place::Field(path) if !path.is_whole() => path.read(text, Wrappers::None, out),
            _ => return Some(text),
        };
        is_found?.then_some(out.as_bytes())
    }

    /// Replaces `digests` with those of a request.
    pub(super) fn digest(
        &self,
        request: (&Templates, &Record),
        scratch: &mut String,
        digests: &mut Vec<u64>,
    ) {
        digests.clear();
        digests.extend(self.repeated().map(|it| digest(self.of_request(it.1, request, scratch))));
    }

    /// The first rule that `reply` breaks. `digests` are those of its request.
    pub(super) fn fault(
        &self,
        reply: &Contents<'_>,
        digests: &[u64],
        scratch: &mut String,
    ) -> Option<Fault<'_>> {
        let mut digests = digests.iter().copied();
        let is_broken = |it: &&Expectation| {
            let Ok(found) = reply.at(&it.place, scratch) else { return true };
            let is_among = |texts: &[String]| texts.iter().any(|it| found == Some(it.as_bytes()));
            !match &it.rule {
                Rule::Present => found.is_some(),
                Rule::Absent => found.is_none(),
                Rule::Equals(texts) => is_among(texts),
                Rule::Differs(texts) => found.is_some() && !is_among(texts),
                Rule::Matches(pattern) => found.is_some_and(|it| pattern.is_match(it)),
                Rule::Repeats(_) => digests.next() == Some(digest(found)),
            }
        };
        self.all.iter().find(is_broken).map(Fault::Rule)
    }
}

impl<'c> Fault<'c> {
    /// The rule, or nothing for a reply in an error topic.
    pub(super) fn rule(self) -> Option<&'c str> {
        if let Self::Rule(it) = self { Some(&it.text) } else { None }
    }

    pub(super) fn example(self, reply: &Contents<'_>) -> ErrorExample {
        let cause = match self {
            Self::Topic => "it is in an error topic".to_owned(),
            Self::Rule(it) => match reply.at(&it.place, &mut String::new()) {
                Ok(Some(found)) => format!("{} is \"{}\"", it.name, quoted(found)),
                Ok(None) => format!("{} is missing", it.name),
                Err(cause) => cause,
            },
        };
        ErrorExample {
            topic: reply.record.topic.to_owned(),
            partition: reply.record.partition,
            offset: reply.record.offset,
            rule: self.rule().map(str::to_owned),
            cause,
            value: reply.shown_value().map(quoted),
        }
    }
}
