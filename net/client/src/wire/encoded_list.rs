//! A response with a long list. Each entry is encoded when it is added, so the list takes only the
//! memory that it takes on the wire, and no long step is left for the end.

use millrace_base::io::buf::{Chain, Slice};

use super::{
    ApiKey, EncodeError, ErrorCode, ErrorCodes, Message, Sink,
    typed::{
        Bytes, Encodable, TaggedFields, Throttled, Unencoded,
        describe_topic_partitions::{DescribeTopicPartitionsResponse, response::Cursor},
        to_bytes, write_tags,
    },
};

/// The size of the pieces in which the entries are kept.
const PIECE_BYTES: usize = 64 << 10;

/// The first allocation, which holds the entries of a short response.
const FIRST_BYTES: usize = 512;

/// The response `R`, with the entries of its last list.
pub struct EncodedList<R> {
    head: R,
    /// The size of the fields of `head` that follow the list, without its tagged fields.
    trailing_bytes: usize,
    pub(super) version: i16,
    count: usize,
    pub(super) out: Entries,
    /// The tagged fields of the response.
    pub tags: TaggedFields,
}

/// The bytes of the entries, and their error codes.
#[derive(Default)]
pub(super) struct Entries {
    pieces: Chain,
    /// The bytes after the last piece.
    rest: Vec<u8>,
    flexible: bool,
    errors: Vec<ErrorCode>,
    failure: Option<EncodeError>,
}

impl Entries {
    /// Writes an error code, which is counted in the metrics.
    #[inline]
    pub(super) fn error(&mut self, error: ErrorCode) {
        self.i16(error.code());
        if !error.is_none() {
            self.errors.push(error);
        }
    }

    #[cold]
    fn make_space(&mut self, bytes: usize) {
        if self.rest.len() + bytes > PIECE_BYTES && !self.rest.is_empty() {
            self.pieces.push(Slice::copy_of(&self.rest));
            self.rest.clear();
        }
        let capacity = (self.rest.len() + bytes).next_power_of_two().max(FIRST_BYTES);
        self.rest.reserve_exact(capacity - self.rest.len());
    }
}

impl Sink for Entries {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        if bytes.len() > self.rest.capacity() - self.rest.len() {
            self.make_space(bytes.len());
        }
        self.rest.extend_from_slice(bytes);
    }

    fn link(&mut self, payload: &Chain) {
        payload.slices().iter().for_each(|slice| self.put(slice));
    }

    fn fail(&mut self, error: EncodeError) {
        self.failure.get_or_insert(error);
    }

    #[inline]
    fn is_flexible(&self) -> bool {
        self.flexible
    }

    fn set_flexible(&mut self, flexible: bool) {
        self.flexible = flexible;
    }
}

impl<R: Message> EncodedList<R> {
    /// `head` has the other fields. Its list is empty, and it has no tagged fields and no cursor.
    pub fn new(head: R, version: i16) -> Self {
        let trailing_bytes = match (R::API, version) {
            (ApiKey::Metadata, 8..=10) => 4, // The cluster's authorized operations
            (ApiKey::Metadata, 13..) => 2,   // The error code
            (ApiKey::DescribeTopicPartitions, _) => 1, // A null cursor
            _ => 0,
        };
        let out = Entries { flexible: R::API.is_flexible(version), ..Entries::default() };
        Self { head, trailing_bytes, version, count: 0, out, tags: TaggedFields::default() }
    }

    /// Adds an entry. Its `error_code` is counted in the metrics.
    pub fn push(&mut self, entry: &dyn Encodable, error_code: i16) {
        let bytes = to_bytes(entry, self.version);
        let out = self.begin_entry();
        out.put_made(0, || bytes.map(Bytes::from));
        out.errors.extend(Some(ErrorCode::from_i16(error_code)).filter(|it| !it.is_none()));
    }

    pub(super) fn begin_entry(&mut self) -> &mut Entries {
        self.count += 1;
        &mut self.out
    }

    /// Ends an entry that was written field by field.
    pub fn end_entry(&mut self) {
        self.out.tag_count(0);
    }

    /// The size of the entries so far.
    pub fn bytes(&self) -> usize {
        self.out.pieces.len() + self.out.rest.len()
    }
}

impl EncodedList<DescribeTopicPartitionsResponse> {
    pub fn set_cursor(&mut self, cursor: Cursor) {
        self.trailing_bytes = 1 + to_bytes(&cursor, self.version).map_or(0, |it| it.len());
        self.head.next_cursor = Some(cursor);
    }
}

impl<R: Message + Encodable> Message for EncodedList<R> {
    const API: ApiKey = R::API;

    fn write<S: Sink>(&self, out: &mut S, version: i16) {
        assert_eq!(version, self.version, "the entries have the version of their response");
        let head = match self.out.failure.map_or_else(|| to_bytes(&self.head, version), Err) {
            Ok(head) => head,
            Err(error) => return out.fail(error),
        };
        let fields = &head[..head.len() - usize::from(out.is_flexible())];
        let (leading, trailing) = fields.split_at(fields.len() - self.trailing_bytes);
        let empty_list: &[u8] = if out.is_flexible() { &[1] } else { &[0; 4] };
        out.put(leading.strip_suffix(empty_list).expect("the head has an empty list"));
        out.length(Some(self.count));
        out.link(&self.out.pieces);
        out.put(&self.out.rest);
        out.put(trailing);
        write_tags(out, &self.tags);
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
        self.out.errors.iter().copied().for_each(visit);
    }
}

impl<R: Unencoded> Unencoded for EncodedList<R> {
    fn unencoded_bytes(&self) -> usize {
        self.head.unencoded_bytes()
    }
}
