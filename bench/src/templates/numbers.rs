//! The random numbers of a template, and how a number is written.

use std::fmt::Write;

use crate::random::Random;

/// The widest number, which is that of 128 bits.
const WIDTH_MAX: usize = 39;

/// A format as in `printf`: `%06d`, `%x` or `%08X`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Digits {
    width: usize,
    letter: char,
}

/// The bounds are multiplied by ten for each decimal.
#[derive(Debug)]
pub(crate) struct Range {
    least: i64,
    most: i64,
    decimals: usize,
    /// The exponent of a Zipf distribution, in which the least number is the most frequent.
    skew: f64,
    pub(crate) digits: Option<Digits>,
}

impl Digits {
    /// Takes the last of `words` if it is a format. `None` if that is malformed.
    pub(crate) fn split<'w>(words: &'w [&'w str]) -> Option<(&'w [&'w str], Option<Self>)> {
        let Some(format) = words.last().and_then(|it| it.strip_prefix('%')) else {
            return Some((words, None));
        };
        let width = match format.strip_suffix(['d', 'x', 'X'])? {
            "" => 0,
            width => width.strip_prefix('0')?.parse().ok().filter(|it| *it <= WIDTH_MAX)?,
        };
        Some((&words[..words.len() - 1], Some(Self { width, letter: format.chars().last()? })))
    }

    pub(crate) fn push(digits: Option<Self>, number: i128, out: &mut String) {
        let sign = if number < 0 { "-" } else { "" };
        let size = number.unsigned_abs();
        let _a_string_takes_all = match digits {
            None => write!(out, "{number}"),
            Some(Self { width, letter: 'd' }) => write!(out, "{number:0width$}"),
            Some(Self { width, letter: 'x' }) => write!(out, "{sign}{size:0width$x}"),
            Some(Self { width, .. }) => write!(out, "{sign}{size:0width$X}"),
        };
    }
}

impl Range {
    /// Two bounds, of which the one with more decimals decides how many the numbers have. A skew
    /// and a format may follow.
    pub(crate) fn parse(words: &[&str]) -> Option<Self> {
        let (words, digits) = Digits::split(words)?;
        let (bounds, skew) = match *words {
            [least, most] => ([least, most], 0.0),
            [least, most, "skew", skew] => ([least, most], skew.parse().ok()?),
            _ => return None,
        };
        let [least, most] = bounds.map(|it| it.split_once('.').unwrap_or((it, "")));
        let decimals = least.1.len().max(most.1.len());
        let scaled = |(whole, fraction): (&str, &str)| {
            format!("{whole}{fraction:0<decimals$}").parse::<i64>().ok()
        };
        let decimals_max = if digits.is_some() { 0 } else { 18 };
        (decimals <= decimals_max && (0.0..=10.0).contains(&skew)).then_some(())?;
        let range = Self { least: scaled(least)?, most: scaled(most)?, decimals, skew, digits };
        (range.least <= range.most).then_some(range)
    }

    /// The distance between the bounds.
    pub(crate) fn span(&self) -> u64 {
        self.most.abs_diff(self.least)
    }

    /// A random distance from the least number.
    pub(crate) fn draw(&self, random: &mut Random) -> u64 {
        if self.skew > 0.0 {
            return zipf(self.span() as f64 + 1.0, self.skew, random).min(self.span());
        }
        let scaled = u128::from(random.bits()) * (u128::from(self.span()) + 1);
        u64::try_from(scaled >> 64).unwrap_or(0)
    }

    /// Appends the number that is so far `above` the least.
    pub(crate) fn push(&self, above: u64, out: &mut String) {
        let scaled = i128::from(self.least) + i128::from(above);
        if self.decimals == 0 {
            return Digits::push(self.digits, scaled, out);
        }
        out.push_str(if scaled < 0 { "-" } else { "" });
        let _a_string_takes_all = write!(out, "{:01$}", scaled.unsigned_abs(), self.decimals + 1);
        out.insert(out.len() - self.decimals, '.');
    }
}

/// A number `k` below `count`, with a share that is proportional to `(k + 1)` to the power of
/// `-skew`. It draws from the curve above these steps until it hits them, so it needs no table.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is from 0 to 2^64")]
fn zipf(count: f64, skew: f64, random: &mut Random) -> u64 {
    let power = 1.0 - skew;
    let is_harmonic = power.abs() < 1e-6;
    let total = if is_harmonic { 1.0 + count.ln() } else { (count.powf(power) - skew) / power };
    loop {
        let area = random.share() * total;
        if area <= 1.0 {
            return 0;
        }
        let at = match is_harmonic {
            true => (area - 1.0).exp(),
            false => area.mul_add(power, skew).powf(power.recip()),
        };
        if random.share() <= (at / (at.floor() + 1.0)).powf(skew) {
            return at as u64;
        }
    }
}
