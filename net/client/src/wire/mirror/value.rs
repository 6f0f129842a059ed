//! The encoding of the basic values in the mirror's messages.

use millrace_base::{
    io::buf::Chain,
    types::{LeaderEpoch, Offset, PartitionIndex, TopicId},
};

use crate::wire::{Cursor, DecodeError, ErrorCode, Sink};

/// A value that owns its contents and takes at least one byte.
pub(super) trait Value: Sized {
    fn put<S: Sink>(&self, out: &mut S);

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError>;
}

/// Implements [`Value`] with the methods of this name, and conversions in both directions.
macro_rules! basic {
    ($name:ty: $method:ident, |$it:ident| $written:expr, $read:expr) => {
        impl Value for $name {
            fn put<S: Sink>(&self, out: &mut S) {
                let $it = self;
                out.$method($written);
            }

            fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
                cursor.$method().map($read)
            }
        }
    };
}

basic!(bool: bool, |it| *it, Self::from);
basic!(i32: i32, |it| *it, Self::from);
basic!(i64: i64, |it| *it, Self::from);
basic!(String: string, |it| it, Self::from);
basic!(TopicId: topic_id, |it| *it, Self::from);
basic!(Offset: i64, |it| it.0, Self);
basic!(LeaderEpoch: i32, |it| it.0, Self);
basic!(PartitionIndex: i32, |it| it.0, Self);
basic!(ErrorCode: i16, |it| it.code(), Self::from_i16);

impl Value for Chain {
    fn put<S: Sink>(&self, out: &mut S) {
        out.records(self);
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        let length = cursor.bytes_length()?.unwrap_or(0);
        cursor.take_chain(length)
    }
}

impl<T: Value> Value for Option<T> {
    fn put<S: Sink>(&self, out: &mut S) {
        out.bool(self.is_some());
        self.iter().for_each(|value| value.put(out));
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        cursor.bool()?.then(|| T::get(cursor)).transpose()
    }
}

impl<A: Value, B: Value> Value for (A, B) {
    fn put<S: Sink>(&self, out: &mut S) {
        self.0.put(out);
        self.1.put(out);
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        Ok((A::get(cursor)?, B::get(cursor)?))
    }
}

impl<T: Value> Value for Vec<T> {
    fn put<S: Sink>(&self, out: &mut S) {
        out.length(Some(self.len()));
        self.iter().for_each(|value| value.put(out));
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        get_list(cursor, millrace_base::limits::PARTITIONS_MAX)
    }
}

/// Reads at most `most` values. The list grows with the values that are really there.
pub(super) fn get_list<T: Value>(
    cursor: &mut Cursor<'_>,
    most: usize,
) -> Result<Vec<T>, DecodeError> {
    match cursor.array_length(1)? {
        count if count > most => Err(DecodeError::Length),
        count => (0..count).map(|_| T::get(cursor)).collect(),
    }
}
