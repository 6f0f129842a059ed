//! The errors of batches that were rejected before the append, kept until the response is sent.
//!
//! One response names at most [`RECORDS_NAMED_PER_PRODUCE`] invalid records, because a compressed
//! batch of a few dozen bytes can hold a thousand.

use std::borrow::Cow;

use millrace_engine::batch::{RecordErrors, Rejection};

use crate::{
    handler::shared::errors::code_of_rejection, limits::RECORDS_NAMED_PER_PRODUCE, wire::ErrorCode,
};

/// Why a batch was not appended.
pub(super) struct Refused {
    pub(super) error: ErrorCode,
    pub(super) message: Option<Cow<'static, str>>,
    /// The records at fault, by their places in the batch; none where it is the batch, or where
    /// others have been named before.
    pub(super) records: RecordErrors,
}

impl Refused {
    pub(super) fn plain(error: ErrorCode) -> Box<Self> {
        Box::new(Self { error, message: None, records: Vec::new() })
    }

    /// For a partition that takes no batches. Clients retry this error, and know that the batch was
    /// not stored.
    pub(super) fn hung() -> Box<Self> {
        let message = "The partition's disk makes no progress. This batch was not stored; retry.";
        let message = Some(Cow::Borrowed(message));
        Box::new(Self { error: ErrorCode::KafkaStorageError, message, records: Vec::new() })
    }

    /// As the check of its batch has it.
    pub(super) fn of(rejection: Rejection) -> Box<Self> {
        let error = code_of_rejection(&rejection);
        let message = Some(rejection.message());
        let records = match rejection {
            Rejection::InvalidRecord { record_errors, .. }
            | Rejection::InvalidTimestamp { record_errors, .. } => record_errors,
            _ => Vec::new(),
        };
        Box::new(Self { error, message, records })
    }

    /// Memory that it takes, in bytes.
    pub(super) fn held_bytes(&self) -> usize {
        let record = |(_, text): &_| size_of::<(i32, Cow<'static, str>)>() + own_bytes(text);
        let records = self.records.iter().map(record);
        let message = self.message.as_ref().map_or(0, own_bytes);
        size_of::<Self>() + message + records.sum::<usize>()
    }
}

#[expect(clippy::ptr_arg, reason = "only an owned text has bytes of its own")]
fn own_bytes(text: &Cow<'static, str>) -> usize {
    match text {
        Cow::Borrowed(_) => 0,
        Cow::Owned(text) => text.len(),
    }
}

/// How many records a request has named so far.
#[derive(Default)]
pub(super) struct Named {
    count: usize,
}

impl Named {
    /// Counts the records that `refused` names; it names none if they would exceed the bound.
    pub(super) fn count(&mut self, refused: &mut Refused) {
        if self.count + refused.records.len() > RECORDS_NAMED_PER_PRODUCE {
            refused.records = Vec::new();
        }
        self.count += refused.records.len();
    }
}
