//! The memory in which a thread decompresses batches whose records it does not keep.

use std::cell::Cell;

use super::{
    compress::{CodecError, decompress_portable},
    header::Codec,
};
use crate::io::buf::Chain;

/// The most memory that a thread keeps for decompressed records.
const KEPT_RECORDS_BYTES: usize = 4 << 20;

/// The most memory that it keeps for joining the slices of a batch.
const KEPT_JOINED_BYTES: usize = 1 << 20;

thread_local! {
    static RECORDS: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    static JOINED: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Lends the records in `payload` to `read`, in one piece. `cap_bytes` bounds compressed records,
/// both before and after their decompression.
pub(super) fn with_decompressed<T>(
    codec: Codec,
    payload: &Chain,
    cap_bytes: usize,
    read: impl FnOnce(&[u8]) -> T,
) -> Result<T, CodecError> {
    if codec != Codec::None && payload.len() > cap_bytes {
        return Err(CodecError::OverCap);
    }
    let (mut joined, mut records) = (JOINED.take(), RECORDS.take());
    let input: &[u8] = match payload.slices() {
        [only] => only,
        slices => {
            joined.clear();
            joined.reserve_exact(payload.len());
            slices.iter().for_each(|slice| joined.extend_from_slice(slice));
            &joined
        }
    };
    let plain = match codec {
        Codec::None => Ok(input),
        _ => decompress_portable(codec, input, cap_bytes, &mut records)
            .map(|length| records.get(..length).unwrap_or_default()),
    };
    let result = plain.map(read);
    JOINED.set(shrunk(joined, KEPT_JOINED_BYTES));
    RECORDS.set(shrunk(records, KEPT_RECORDS_BYTES));
    result
}

fn shrunk(mut buffer: Vec<u8>, bytes: usize) -> Vec<u8> {
    buffer.truncate(bytes);
    buffer.shrink_to(bytes);
    buffer
}
