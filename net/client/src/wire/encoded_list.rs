//! A response whose last field is a long list. Each entry is encoded when it is added, so the list
//! takes only the memory that it takes on the wire, and no long step is left for the end.

use millrace_base::io::buf::{Chain, Slice};

use super::{
    ApiKey, EncodeError, ErrorCode, ErrorCodes, Message, Sink,
    typed::{Encodable, TaggedFields, Throttled, Unencoded, to_bytes},
};

/// The size of the pieces in which the entries are kept.
const PIECE_BYTES: usize = 64 << 10;

/// The response `R`, with the entries of its last field.
pub struct EncodedList<R> {
    head: R,
    version: i16,
    count: usize,
    pieces: Chain,
    /// The bytes after the last whole piece.
    rest: Vec<u8>,
    errors: Vec<ErrorCode>,
    failure: Option<EncodeError>,
    /// The tagged fields of the response, which follow the list.
    pub tags: TaggedFields,
}

impl<R> EncodedList<R> {
    /// `head` has the other fields. Its list is empty, and it has no tagged fields.
    pub fn new(head: R, version: i16) -> Self {
        let (count, pieces, rest, errors, failure, tags) = Default::default();
        Self { head, version, count, pieces, rest, errors, failure, tags }
    }

    /// Adds an entry. Its `error_code` is counted in the metrics.
    pub fn push(&mut self, entry: &dyn Encodable, error_code: i16) {
        match to_bytes(entry, self.version) {
            Ok(bytes) => self.rest.extend_from_slice(&bytes),
            Err(error) => self.failure = Some(error),
        }
        self.count += 1;
        self.errors.extend(Some(ErrorCode::from_i16(error_code)).filter(|it| !it.is_none()));
        while let Some(piece) = self.rest.get(..PIECE_BYTES) {
            self.pieces.push(Slice::copy_of(piece));
            self.rest.drain(..PIECE_BYTES);
        }
    }

    /// The size of the entries so far.
    pub fn bytes(&self) -> usize {
        self.pieces.len() + self.rest.len()
    }
}

impl<R: Message + Encodable> Message for EncodedList<R> {
    const API: ApiKey = R::API;

    fn write<S: Sink>(&self, out: &mut S, version: i16) {
        assert_eq!(version, self.version, "the entries have the version of their response");
        let head = match self.failure.map_or_else(|| to_bytes(&self.head, version), Err) {
            Ok(head) => head,
            Err(error) => return out.fail(error),
        };
        let empty_list: &[u8] = if out.is_flexible() { &[1, 0] } else { &[0; 4] };
        out.put(head.strip_suffix(empty_list).expect("the head ends with an empty list"));
        out.length(Some(self.count));
        out.link(&self.pieces);
        out.put(&self.rest);
        let small = |count: usize| u32::try_from(count).expect("our own tagged fields are short");
        out.tag_count(small(self.tags.iter().count()));
        for field in self.tags.iter() {
            out.uvarint(field.tag());
            out.uvarint(small(field.data().len()));
            out.put(field.data());
        }
    }
}

impl<R: Throttled> Throttled for EncodedList<R> {
    fn set_throttle_time_ms(&mut self, throttle_time_ms: i32) {
        self.head.set_throttle_time_ms(throttle_time_ms);
    }
}

impl<R: ErrorCodes> ErrorCodes for EncodedList<R> {
    fn each_error_code(&self, visit: &mut dyn FnMut(ErrorCode)) {
        self.head.each_error_code(visit);
        self.errors.iter().copied().for_each(visit);
    }
}

impl<R: Unencoded> Unencoded for EncodedList<R> {
    fn unencoded_bytes(&self) -> usize {
        self.head.unencoded_bytes()
    }
}
