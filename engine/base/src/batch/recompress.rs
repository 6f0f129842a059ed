//! Changes the codec of a batch, for topics whose `compression.type` is not `producer`.
//! The bytes of the records stay as they were sent.

use super::{
    builder::{BuildError, seal},
    check::{Accepted, Rejection, Rules},
    header::{Codec, HEADER_BYTES, Header},
};
use crate::io::buf::Slice;

/// How a topic stores its batches.
#[derive(Clone, Copy, Debug)]
pub struct Compression {
    /// [`Codec::None`] is Kafka's `uncompressed`.
    pub codec: Codec,
    /// The codec's level. `None` is Kafka's default.
    pub level: Option<i32>,
}

impl Compression {
    /// The bytes that it compresses in about the time that `quick_bytes` of gzip output take to
    /// decompress. gzip takes that long even for a request that is too small to wait for its turn,
    /// and zstd above its default level can be a hundred times slower, so these are never quick.
    pub(super) fn quick_input_bytes(self, quick_bytes: usize) -> usize {
        match (self.codec, self.level) {
            (Codec::None, _) => usize::MAX,
            (Codec::Lz4 | Codec::Snappy, _) => quick_bytes,
            (Codec::Zstd, None | Some(..=3)) => quick_bytes / 2,
            (Codec::Zstd | Codec::Gzip, _) => 0,
        }
    }

    /// Makes a batch of `header` and its valid, uncompressed `records`. Refuses a result that
    /// exceeds the topic's sizes.
    pub(super) fn apply(
        self,
        mut header: Header,
        records: &[u8],
        rules: &Rules,
    ) -> Result<Accepted, Rejection> {
        header.set_codec(self.codec);
        let mut batch = Vec::new();
        seal(&mut header, records, self.level, &mut batch).map_err(|error| match error {
            BuildError::Codec(error) => Rejection::invalid(error.to_string()),
            BuildError::TooLarge | BuildError::Empty => Rejection::TooLarge,
        })?;
        if batch.len() > rules.max_message_bytes {
            return Err(Rejection::TooLarge);
        }
        if batch.len() > rules.segment_bytes {
            return Err(Rejection::LargerThanSegment);
        }
        let payload = Slice::copy_of(batch.get(HEADER_BYTES..).unwrap_or_default());
        Ok(Accepted { header, payload: payload.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        batch::{BatchBuilder, BatchOptions, Begun, NewRecord, begin, check},
        io::buf::Chain,
    };

    fn accepted(codec: Codec) -> Accepted {
        let mut builder = BatchBuilder::new();
        for timestamp_ms in [7, 5, 9] {
            let headers = [(&b"h"[..], None), (&b"h"[..], Some(&b"2"[..]))];
            let value = Some(&[b'v'; 5000][..]);
            let record = NewRecord { timestamp_ms, key: Some(b"k"), value, headers: &headers };
            builder.push(&record).expect("fits");
        }
        let mut out = Vec::new();
        builder
            .finish(&BatchOptions { codec, ..BatchOptions::default() }, &mut out)
            .expect("builds");
        check(&Slice::copy_of(&out).into(), &Rules::default(), 10).expect("good")
    }

    fn whole(batch: &Accepted) -> Chain {
        let mut chain = Chain::from(Slice::copy_of(&batch.header.encode()));
        batch.payload.slices().iter().for_each(|slice| chain.push(slice.clone()));
        chain
    }

    fn stored_with(codec: Codec, level: Option<i32>) -> Rules {
        Rules { compression: Some(Compression { codec, level }), ..Rules::default() }
    }

    #[test]
    fn only_a_quick_recompression_is_done_at_once() {
        // The records take 15 KB.
        let cases = [
            (Codec::Lz4, None, 16 << 10, true),
            (Codec::Snappy, None, 14 << 10, false),
            (Codec::Zstd, Some(3), 32 << 10, true),
            (Codec::Zstd, Some(3), 16 << 10, false),
            (Codec::Zstd, Some(4), 1 << 20, false),
            (Codec::Gzip, None, 1 << 20, false),
            (Codec::Gzip, Some(9), 1 << 20, false),
        ];
        for (to, level, quick_bytes, is_quick) in cases {
            for from in Codec::ALL.into_iter().filter(|from| *from != to) {
                let (sent, rules) = (whole(&accepted(from)), stored_with(to, level));
                let begun = begin(&sent, &rules, 10, quick_bytes).expect("good");
                assert_eq!(matches!(begun, Begun::Done(_)), is_quick, "{from:?} to {to:?}");
                let expected = check(&sent, &rules, 10).expect("good");
                assert_eq!(begun.finish().expect("good").header, expected.header);
            }
        }
    }

    #[test]
    fn every_codec_becomes_every_other() {
        let rules = Rules { strict: true, ..Rules::default() };
        for from in Codec::ALL {
            for to in Codec::ALL {
                let made =
                    check(&whole(&accepted(from)), &stored_with(to, None), 10).expect("good");
                let checked = check(&whole(&made), &rules, 10).expect("good");
                assert_eq!(checked.header, made.header);
                assert_eq!(made.header.codec(), Some(to));
                let direct = accepted(to);
                assert_eq!(whole(&made).to_vec(), whole(&direct).to_vec(), "{from:?} to {to:?}");
            }
        }
    }

    #[test]
    fn a_result_over_the_topics_size_is_refused() {
        let rules = Rules { max_message_bytes: 1000, ..stored_with(Codec::None, None) };
        let small = accepted(Codec::Zstd);
        assert!(small.size_bytes() < 1000);
        let result = check(&whole(&small), &rules, 10);
        assert_eq!(result.err(), Some(Rejection::TooLarge));
    }
}
