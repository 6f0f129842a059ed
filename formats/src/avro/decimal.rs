//! The logical type `decimal` as exact text, such as `-12.50`.

use std::iter;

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

/// The inverse of [`to_text`] for a JSON number, and for a fixed type with its `size`. It never
/// rounds.
pub(super) fn to_bytes(
    text: &str,
    (precision, scale): (u32, u32),
    size: Option<usize>,
) -> Result<Vec<u8>> {
    let unfit = || {
        format!("{text:.40} is no decimal with {precision} digits, {scale} of them after the point")
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix('-').unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = whole.bytes().chain(fraction.bytes()).skip_while(|it| *it == b'0');
    let exponent = i64::from(exponent.parse::<i16>().map_err(|_| unfit())?);
    let shift = i64::from(scale) + exponent - i64::try_from(fraction.len()).map_err(|_| unfit())?;
    let places = usize::try_from(shift.unsigned_abs()).map_err(|_| unfit())?;
    let count = match digits.clone().count() {
        0 => 0,
        count if shift >= 0 => count + places,
        count => count.saturating_sub(places),
    };
    if count > DIGITS_MAX.min(precision as usize) || digits.clone().skip(count).any(|it| it != b'0')
    {
        return Err(unfit());
    }
    // The lowest byte comes first, and the highest one stays free for the sign.
    let mut bytes = vec![0_u8; count / 2 + 2];
    for digit in digits.chain(iter::repeat(b'0')).take(count) {
        let mut carry = digit - b'0';
        for byte in &mut bytes {
            [*byte, carry] = (u16::from(*byte) * 10 + u16::from(carry)).to_le_bytes();
        }
    }
    if mantissa.starts_with('-') {
        let mut carry = true;
        for byte in &mut bytes {
            (*byte, carry) = (!*byte).overflowing_add(carry.into());
        }
    }
    let sign = bytes[bytes.len() - 1];
    while matches!(bytes[..], [.., below, last] if last == sign && (below ^ sign) < 0x80) {
        bytes.pop();
    }
    let size = size.unwrap_or(bytes.len());
    if !(bytes.len()..=DIGITS_MAX).contains(&size) {
        return Err(unfit());
    }
    bytes.resize(size, sign);
    bytes.reverse();
    Ok(bytes)
}
