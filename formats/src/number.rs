//! JSON numbers with all their digits.

use std::{cmp::Ordering, fmt, ops::Neg, str::FromStr};

use num_bigint::BigUint;

/// The most zeros that are written out in place of an exponent.
const ZEROS_MAX: usize = 30;

/// `digits` times ten to the power of `exponent`. Equal numbers have equal fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Number {
    is_negative: bool,
    /// Without leading and trailing zeros, so zero has none.
    digits: String,
    exponent: i64,
}

impl Number {
    /// `None` if `text` is no JSON number, or its exponent needs more than 32 bits.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole.trim_start_matches('-'), fraction].concat();
        all.bytes().all(|it| it.is_ascii_digit()).then_some(())?;
        let without_zeros = all.trim_end_matches('0');
        if without_zeros.is_empty() {
            return Some(Self::default());
        }
        let zeros = i64::try_from(all.len() - without_zeros.len()).ok()?;
        let shift = zeros - i64::try_from(fraction.len()).ok()?;
        Some(Self {
            is_negative: text.starts_with('-'),
            digits: without_zeros.trim_start_matches('0').to_owned(),
            exponent: i64::from(exponent.parse::<i32>().ok()?) + shift,
        })
    }

    pub(crate) fn one() -> Self {
        Self { digits: "1".to_owned(), ..Self::default() }
    }

    pub(crate) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    /// The nearest `T`. `None` if `T` is an integer type that cannot hold it.
    pub(crate) fn to<T: FromStr>(&self) -> Option<T> {
        self.to_string().parse().ok()
    }

    /// Itself if it is an integer, and else the integer that has its digits.
    pub(crate) fn without_point(&self) -> Self {
        Self { exponent: self.exponent.max(0), ..self.clone() }
    }

    /// `None` if the product's exponent needs more than 32 bits.
    pub(crate) fn times(&self, other: &Self) -> Option<Self> {
        let [one, two] = [self, other].map(|it| it.digits.parse::<BigUint>().unwrap_or_default());
        let sign = if self.is_negative == other.is_negative { "" } else { "-" };
        Self::parse(&format!("{sign}{}e{}", one * two, self.exponent + other.exponent))
    }

    pub(crate) fn is_multiple_of(&self, step: &Self) -> bool {
        let [own, divisor] = [self, step].map(|it| it.digits.parse::<BigUint>().ok());
        let shift = u64::try_from(self.exponent - step.exponent).ok();
        let Some(((own, divisor), shift)) = own.zip(divisor).zip(shift) else {
            return self.digits.is_empty();
        };
        let scale = BigUint::from(10_u8).modpow(&BigUint::from(shift), &divisor);
        own * scale % divisor == BigUint::ZERO
    }

    /// It orders numbers by their distance from zero.
    fn magnitude(&self) -> Option<(i64, &str)> {
        let length = i64::try_from(self.digits.len()).ok().filter(|it| *it > 0)?;
        Some((self.exponent + length, &self.digits))
    }
}

impl Neg for Number {
    type Output = Self;

    fn neg(self) -> Self {
        Self { is_negative: !self.is_negative && !self.digits.is_empty(), ..self }
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = self.magnitude().cmp(&other.magnitude());
        let order = if self.is_negative { order.reverse() } else { order };
        other.is_negative.cmp(&self.is_negative).then(order)
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// One spelling for each number, which is valid JSON.
impl fmt::Display for Number {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { digits, exponent, .. } = self;
        let sign = if self.is_negative { "-" } else { "" };
        match usize::try_from(exponent.unsigned_abs()).ok().filter(|it| *it <= ZEROS_MAX) {
            _ if digits.is_empty() => out.write_str("0"),
            Some(zeros) if self.is_integer() => write!(out, "{sign}{digits}{}", "0".repeat(zeros)),
            Some(places) => {
                let padded = format!("{digits:0>width$}", width = places + 1);
                let (whole, fraction) = padded.split_at(padded.len() - places);
                write!(out, "{sign}{whole}.{fraction}")
            }
            None => write!(out, "{sign}{digits}e{exponent}"),
        }
    }
}
