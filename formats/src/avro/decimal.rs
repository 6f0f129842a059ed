//! The logical type `decimal` as exact text, such as `-12.50`.

use num_bigint::{BigInt, Sign};

use crate::Result;

/// Longer numbers are left as bytes, because converting them takes quadratic time.
const DIGITS_MAX: usize = 2_000;

/// `bytes` are big-endian two's complement. `None` if the number is too long.
pub(super) fn to_text(bytes: &[u8], scale: u32) -> Option<String> {
    let scale = usize::try_from(scale).ok().filter(|it| it.max(&bytes.len()) <= &DIGITS_MAX)?;
    let number = BigInt::from_signed_bytes_be(bytes);
    let digits = format!("{:0>1$}", number.magnitude().to_string(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if number.sign() == Sign::Minus { "-" } else { "" };
    Some(format!("{sign}{whole}{}{fraction}", if scale > 0 { "." } else { "" }))
}

/// The inverse of [`to_text`], for a fixed type with its `size`. It never rounds.
pub(super) fn to_bytes(
    text: &str,
    (precision, scale): (u32, u32),
    size: Option<usize>,
) -> Result<Vec<u8>> {
    let unfit = || {
        format!("{text:.40} is no decimal with {precision} digits, {scale} of them after the point")
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (is_negative, unsigned) =
        mantissa.strip_prefix('-').map_or((false, mantissa), |it| (true, it));
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let mut digits = format!("{whole}{fraction}");
    if digits.is_empty()
        || digits.len() > DIGITS_MAX
        || !digits.bytes().all(|it| it.is_ascii_digit())
    {
        return Err(unfit());
    }
    let exponent = i64::from(exponent.parse::<i16>().map_err(|_| unfit())?);
    let shift = i64::from(scale) + exponent - i64::try_from(fraction.len()).map_err(|_| unfit())?;
    let places = usize::try_from(shift.unsigned_abs()).ok().filter(|it| *it <= DIGITS_MAX);
    let places = places.ok_or_else(unfit)?;
    if shift >= 0 {
        digits.push_str(&"0".repeat(places));
    } else if digits.split_off(digits.len().saturating_sub(places)).bytes().any(|it| it != b'0') {
        return Err(unfit());
    }
    let number: BigInt = format!("0{digits}").parse().map_err(|_| unfit())?;
    let bytes = if is_negative { -number } else { number }.to_signed_bytes_be();
    let padding = size.unwrap_or(bytes.len()).checked_sub(bytes.len());
    let fits = digits.trim_start_matches('0').len() <= precision as usize;
    let padding = padding.filter(|it| fits && *it <= DIGITS_MAX).ok_or_else(unfit)?;
    Ok([vec![if bytes[0] < 0x80 { 0 } else { 0xff }; padding], bytes].concat())
}
