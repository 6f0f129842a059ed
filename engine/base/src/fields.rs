//! Reads fields from the front of a slice of untrusted bytes. Each format builds on this reader,
//! and adds its own layout and errors.
//!
//! No method panics or allocates. A method returns `None` if the input is too short or malformed.
//! It may have consumed a length by then.
//!
//! The module is public only for `millrace-net`. It is not part of the supported API.

/// The bytes that have not been read yet. Integers are big endian.
pub struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Starts at the first of `bytes`.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Returns the unread bytes without consuming them.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.0
    }

    /// Reads `count` bytes.
    pub fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    /// Reads `count` bytes of UTF-8.
    pub fn text(&mut self, count: usize) -> Option<&'a str> {
        std::str::from_utf8(self.bytes(count)?).ok()
    }

    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (field, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*field)
    }

    pub fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_be_bytes)
    }

    /// Reads two bytes as an unsigned integer.
    pub fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    /// Reads two bytes as a signed integer.
    pub fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    /// Reads four bytes as an unsigned integer.
    pub fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    /// Reads four bytes as a signed integer.
    pub fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads Kafka's UNSIGNED_VARINT. It has at most five bytes, so the result has up to 35 bits.
    pub fn unsigned_varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..u32::BITS).step_by(7) {
            let byte = self.u8()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// Reads Kafka's STRING: a length of two bytes, then UTF-8.
    pub fn string(&mut self) -> Option<&'a str> {
        self.nullable_string()?
    }

    /// Reads Kafka's NULLABLE_STRING. The inner `None` is null, which has the length -1.
    pub fn nullable_string(&mut self) -> Option<Option<&'a str>> {
        match self.i16()? {
            -1 => Some(None),
            length => self.text(usize::try_from(length).ok()?).map(Some),
        }
    }

    /// Reads Kafka's NULLABLE_BYTES. The inner `None` is null, which has the length -1.
    pub fn nullable_bytes(&mut self) -> Option<Option<&'a [u8]>> {
        match self.i32()? {
            -1 => Some(None),
            length => self.bytes(usize::try_from(length).ok()?).map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_that_is_too_long_consumes_nothing() {
        let mut fields = Fields::new(&[1, 2, 3]);
        assert_eq!((fields.u32(), fields.bytes(4), fields.bytes(usize::MAX)), (None, None, None));
        assert_eq!((fields.u16(), fields.rest()), (Some(0x0102), &[3][..]));
    }

    #[test]
    fn only_the_length_minus_one_is_null() {
        assert_eq!(Fields::new(b"\0\x01ab").string(), Some("a"));
        assert_eq!(Fields::new(b"\xff\xff").nullable_string(), Some(None));
        assert_eq!(Fields::new(b"\xff\xff").string(), None);
        for malformed in [&b"\xff\xfe"[..], b"\0\x02a", b"\0\x01\xff", b"\0"] {
            assert_eq!(Fields::new(malformed).nullable_string(), None, "{malformed:?}");
        }
        assert_eq!(Fields::new(b"\0\0\0\x01ab").nullable_bytes(), Some(Some(&b"a"[..])));
        assert_eq!(Fields::new(b"\xff\xff\xff\xff").nullable_bytes(), Some(None));
        assert_eq!(Fields::new(b"\xff\xff\xff\xfe").nullable_bytes(), None);
        assert_eq!(Fields::new(b"\x7f\xff\xff\xffa").nullable_bytes(), None);
    }

    #[test]
    fn a_varint_has_at_most_five_bytes() {
        let varint = |bytes: &[u8]| Fields::new(bytes).unsigned_varint();
        assert_eq!(varint(b"\xac\x02"), Some(300));
        assert_eq!(varint(b"\xff\xff\xff\xff\x7f"), Some((1 << 35) - 1));
        assert_eq!(varint(b"\x80\x80\x80\x80\x80\0"), None);
        assert_eq!(varint(b"\x80"), None);
    }
}
