//! The batch that is copied. Its copies differ only in their header and their tag.

use millrace_base::{
    batch::{
        BatchBuilder, BatchOptions, BuildError, Codec, HEADER_BYTES, Header, NewRecord, checksum,
    },
    io::buf::{Chain, Slice},
    types::ProducerId,
};

use crate::{
    error::{ClientError, Kind, Result},
    link::Arena,
    producer::batch::Stamp,
};

/// The start of a batch's first value, by which the caller recognizes the batch.
pub type Tag = [u8; 16];

/// An uncompressed batch of records without keys. Its clones share the values.
#[derive(Clone, Debug)]
pub struct Template {
    header: Header,
    /// The bytes up to the end of the tag.
    front: Vec<u8>,
    rest: Slice,
}

impl Template {
    /// A batch with one record for each of `values`.
    ///
    /// # Errors
    /// `Invalid` if the first value is shorter than a [`Tag`], or the batch is too large.
    pub fn new(values: &[&[u8]]) -> Result<Self> {
        let invalid = |error: BuildError| ClientError::invalid(error.to_string());
        let record = |value| NewRecord { value: Some(value), ..NewRecord::default() };
        let after_tag = values.first().and_then(|it| it.len().checked_sub(size_of::<Tag>()));
        let after_tag =
            after_tag.ok_or_else(|| ClientError::invalid("the first value needs 16 bytes"))?;
        let (mut builder, mut front) = (BatchBuilder::new(), Vec::new());
        // A record ends with its value and one byte for the number of its headers.
        let tag_end = builder.size_with_bytes(&record(values[0])) - 1 - after_tag;
        for value in values {
            builder.push(&record(value)).map_err(invalid)?;
        }
        let header = builder.finish(&BatchOptions::default(), &mut front).map_err(invalid)?;
        let rest = Slice::copy_of(&front.split_off(tag_end));
        Ok(Self { header, front, rest })
    }

    pub(super) fn records(&self) -> i32 {
        self.header.record_count
    }

    fn tag_start(&self) -> usize {
        self.front.len() - size_of::<Tag>()
    }

    pub(super) fn copy(
        &mut self,
        tag: Tag,
        stamp: Option<Stamp>,
        timestamp_ms: i64,
        arena: &mut Arena,
    ) -> Chain {
        let (mut header, tag_start) = (self.header, self.tag_start());
        (header.base_timestamp_ms, header.max_timestamp_ms) = (timestamp_ms, timestamp_ms);
        if let Some(stamp) = stamp {
            header.producer_id = ProducerId(stamp.producer_id);
            (header.producer_epoch, header.base_sequence) = (stamp.epoch, stamp.base_sequence);
        }
        self.front[tag_start..].copy_from_slice(&tag);
        header.crc = checksum(&header.encode(), [&self.front[HEADER_BYTES..], &self.rest[..]]);
        self.front[..HEADER_BYTES].copy_from_slice(&header.encode());
        let mut batch = Chain::new();
        arena.copy_to(&self.front, &mut batch);
        batch.push(self.rest.clone());
        batch
    }

    /// The tag of a fetched batch, if it has this shape. Fails if its records have changed.
    pub(super) fn tag_of(&self, header: &Header, payload: &Chain) -> Result<Option<Tag>> {
        if header.record_count != self.records() {
            return Ok(None);
        }
        if header.codec() != Some(Codec::None) {
            return Err(ClientError::invalid(
                "a stored batch is compressed; use a topic with compression.type=producer",
            ));
        }
        if payload.len() != self.header.payload_bytes() {
            return Ok(None);
        }
        if checksum(&header.encode(), payload.slices().iter().map(|it| &it[..])) != header.crc {
            let message = format!("the batch at offset {} is corrupt", header.base_offset.0);
            return Err(ClientError::new(Kind::Protocol, message));
        }
        let mut tag = Tag::default();
        payload.copy_to(self.tag_start() - HEADER_BYTES, &mut tag);
        Ok(Some(tag))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_copy_has_a_tag() -> Result<()> {
        let mut template = Template::new(&[&[1; 200], &[2; 200]])?;
        let mut bytes = template.copy([7; 16], None, 5, &mut Arena::default()).to_vec();
        let header = Header::from_prefix(&bytes).expect("a batch");
        let tag_of = |header: &Header, bytes: &[u8]| {
            template.tag_of(header, &Slice::copy_of(&bytes[HEADER_BYTES..]).into())
        };
        assert_eq!(tag_of(&header, &bytes)?, Some([7; 16]));
        assert_eq!(tag_of(&Header { record_count: 1, ..header }, &bytes)?, None);
        assert_eq!(tag_of(&header, &bytes[..70])?, None);
        bytes[400] ^= 1;
        assert!(tag_of(&header, &bytes).is_err());
        assert!(Template::new(&[&[0; 15]]).is_err() && Template::new(&[]).is_err());
        Ok(())
    }
}
