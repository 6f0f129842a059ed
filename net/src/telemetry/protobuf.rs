//! Reads the fields of a Protocol Buffers message in place.
//!
//! A generated decoder would build a tree of up to a hundred times the size of a client's payload.

use millrace_engine::fields::Fields;

/// A field's value, by its wire type.
pub(super) enum Field<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32,
}

/// Gives `visit` each field with its number. Returns `None` if the message is malformed, or if
/// `visit` does.
pub(super) fn each_field<'a>(
    message: &'a [u8],
    mut visit: impl FnMut(u64, Field<'a>) -> Option<()>,
) -> Option<()> {
    let mut fields = Fields::new(message);
    while !fields.rest().is_empty() {
        let tag = varint(&mut fields)?;
        let field = match tag & 7 {
            0 => Field::Varint(varint(&mut fields)?),
            1 => Field::Fixed64(u64::from_le_bytes(fields.bytes(8)?.try_into().ok()?)),
            2 => {
                let length = usize::try_from(varint(&mut fields)?).ok()?;
                Field::Bytes(fields.bytes(length)?)
            }
            5 => fields.bytes(4).map(|_| Field::Fixed32)?,
            _ => return None,
        };
        visit(tag >> 3, field)?;
    }
    Some(())
}

/// As [`each_field`], for the embedded messages with the field number `wanted`.
pub(super) fn each_message<'a>(
    message: &'a [u8],
    wanted: u64,
    mut visit: impl FnMut(&'a [u8]) -> Option<()>,
) -> Option<()> {
    each_field(message, |number, field| match field {
        Field::Bytes(bytes) if number == wanted => visit(bytes),
        _ => Some(()),
    })
}

fn varint(fields: &mut Fields<'_>) -> Option<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *fields.bytes(1)?.first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}
