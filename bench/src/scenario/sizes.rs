//! The sizes of generated values: one size, or weighted ranges such as `200:70,1k-4k:25,64k:5`.

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};

use super::{choices::Content, fields::Scenario};
use crate::{
    payload::MIN_BYTES,
    quantity::{self, Parsed},
    random::Random,
};

/// The length of the shortest JSON document that is generated.
pub(crate) const JSON_BYTES_MIN: usize = 32;

/// The most bytes of values that a distribution may need to have its rarest size once.
const ROUND_BYTES_MAX: usize = 128 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
struct Class {
    least: usize,
    most: usize,
    weight: usize,
}

/// A distribution of sizes, with at least one class.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sizes(Vec<Class>);

fn class(text: &str) -> Parsed<Class> {
    let (range, weight) = text.split_once(':').unwrap_or((text, "1"));
    let (least, most) = range.split_once('-').unwrap_or((range, range));
    let (least, most) = (quantity::bytes(least)?, quantity::bytes(most)?);
    let weight =
        weight.trim().trim_end_matches('%').parse().ok().filter(|it| (1..=1_000_000).contains(it));
    let weight = weight.ok_or("expected a whole weight from 1 to 1000000 after the colon")?;
    if least > most || most > 1 << 30 {
        return Err("expected the smaller size first, and at most 1 GiB".to_owned());
    }
    Ok(Class { least, most, weight })
}

impl Sizes {
    /// Those of `scenario`; fails if they are malformed or too small for its payload.
    pub(crate) fn of(scenario: &Scenario) -> Result<Self> {
        let (text, size) = (&scenario.record_sizes, scenario.record_size_bytes);
        let refused = |cause: &str| {
            let flag = if text.is_empty() {
                format!("--record-size {size}")
            } else {
                format!("--record-sizes {text}")
            };
            ClientError::invalid(escape_controls(&format!("{flag}: {cause}")))
        };
        let sizes = match text.as_str() {
            "" => Self(vec![Class { least: size, most: size, weight: 1 }]),
            text => {
                Self(text.split(',').map(class).collect::<Parsed<_>>().map_err(|it| refused(&it))?)
            }
        };
        let least = if scenario.payload == Content::Json { JSON_BYTES_MIN } else { MIN_BYTES };
        if sizes.0.iter().any(|it| it.least < least) {
            return Err(refused(&format!(
                "a value of this --payload needs at least {least} bytes"
            )));
        }
        if !text.is_empty() && sizes.round().saturating_mul(sizes.mean()) > ROUND_BYTES_MAX {
            return Err(refused(
                "the rarest size is too rare for values this large; raise its weight",
            ));
        }
        Ok(sizes)
    }

    fn weight(&self) -> usize {
        self.0.iter().map(|it| it.weight).sum()
    }

    /// The number of values among which the rarest class occurs once.
    fn round(&self) -> usize {
        self.weight().div_ceil(self.0.iter().map(|it| it.weight).min().unwrap_or(1))
    }

    pub(crate) fn mean(&self) -> usize {
        let weighted = self.0.iter().map(|it| it.least.midpoint(it.most).saturating_mul(it.weight));
        weighted.fold(0, usize::saturating_add) / self.weight()
    }

    pub(crate) fn largest(&self) -> usize {
        self.0.iter().map(|it| it.most).max().unwrap_or(0)
    }

    /// The lengths of values of about `bytes` together, in random order. Each class gets its exact
    /// share, and its values are spread evenly over its range.
    pub(crate) fn draw(&self, bytes: usize, random: &mut Random) -> Vec<usize> {
        let count = bytes.div_ceil(self.mean()).next_multiple_of(self.round());
        let mut lengths = Vec::with_capacity(count);
        for Class { least, most, weight } in &self.0 {
            let own = (count * weight).div_ceil(self.weight());
            lengths
                .extend((0..own).map(|at| least + (most - least + 1) * (2 * at + 1) / (2 * own)));
        }
        for at in 1..lengths.len() {
            lengths.swap(at, random.below(at + 1));
        }
        lengths
    }
}

impl Scenario {
    pub(super) fn mean_record_bytes(&self) -> usize {
        Sizes::of(self)
            .ok()
            .filter(|_| !self.has_samples())
            .map_or(self.record_size_bytes, |it| it.mean())
    }
}
