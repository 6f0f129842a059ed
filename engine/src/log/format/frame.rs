//! The frame around each of Millrace's own small files: magic (4 bytes), version (u16), zero (u16),
//! content length (u32), CRC-32C of everything else (u32), content. All fields are big endian.
//!
//! Decoding never panics. It returns `None` for any invalid input.

use crate::{
    crc::{crc32c, crc32c_append},
    fields::Fields,
};

/// Bytes before the content.
pub(crate) const FRAME_BYTES: usize = 16;
const CHECKSUM_AT: usize = 12;

/// Which of our files a frame is, and the version of its content.
pub(crate) struct Format {
    /// First four bytes.
    pub(crate) magic: [u8; 4],
    /// Written, and the only one read.
    pub(crate) version: u16,
}

impl Format {
    /// Frames `content`.
    pub(crate) fn encode(&self, content: &[u8]) -> Vec<u8> {
        let mut bytes = [&[0; FRAME_BYTES], content].concat();
        self.seal(&mut bytes);
        bytes
    }

    /// Frames the content that follows [`FRAME_BYTES`] of free space in `bytes`.
    pub(crate) fn seal(&self, bytes: &mut [u8]) {
        let (head, content) = bytes.split_at_mut(FRAME_BYTES);
        let length = u32::try_from(content.len()).expect("our files stay far below 4 GiB");
        head[..4].copy_from_slice(&self.magic);
        head[4..8].copy_from_slice(&[self.version.to_be_bytes(), [0; 2]].concat());
        head[8..CHECKSUM_AT].copy_from_slice(&length.to_be_bytes());
        let checksum = checksum(&head[..CHECKSUM_AT], content);
        head[CHECKSUM_AT..].copy_from_slice(&checksum.to_be_bytes());
    }

    /// The content of a frame at the front of `bytes`; what follows it is ignored.
    pub(crate) fn decode<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (head, rest) = bytes.split_first_chunk::<FRAME_BYTES>()?;
        let mut fields = Fields::new(head);
        let known = fields.array::<4>()? == self.magic && fields.u16()? == self.version;
        let reserved = fields.u16()?;
        let content = rest.get(..usize::try_from(fields.u32()?).ok()?)?;
        let good = fields.u32()? == checksum(&head[..CHECKSUM_AT], content);
        (known && good && reserved == 0).then_some(content)
    }
}

fn checksum(head: &[u8], content: &[u8]) -> u32 {
    crc32c_append(crc32c(head), content)
}
