//! The Kafka wire protocol as values: frames, headers, and one module per API in both directions.
//!
//! Owns every byte rule of the protocol and Kafka's error codes. Sans-I/O: no socket, no clock, no
//! task. Knows neither what a request does nor who may send it. Produce, Fetch and ApiVersions are
//! written by hand and borrow from the received [`Chain`](millrace_base::io::buf::Chain); the
//! rest comes through [`typed`], but for the entries of some long lists in an [`EncodedList`].
//!
//! Invariant: no input panics, and none makes memory grow with a number it merely claims. A decoded
//! value was walked to its end before the caller sees it, so its iterators cannot fail. Any
//! [`DecodeError`] means that the connection is to be closed, as Kafka does.

pub mod api_versions;
pub mod audit_backlog;
pub mod clocks;
pub mod coverage;
mod cursor;
pub mod election_wait;
mod encoded_list;
mod encoder;
mod endpoint;
mod entries;
mod error;
mod error_code;
mod error_fields;
pub mod fetch;
mod forwarded;
pub mod frame;
mod grouped;
mod header;
mod invalid;
pub mod limit_use;
mod list;
pub mod list_version;
pub mod load;
pub mod log_faults;
mod message;
pub mod mirror;
pub mod produce;
pub mod queues;
pub mod set_aside;
pub mod share;
pub mod slow_disks;
pub(crate) mod tag;
pub mod testing;
pub mod tier_status;
pub mod traffic;
pub mod typed;
mod versions;

pub use cursor::Cursor;
pub use encoded_list::EncodedList;
pub use encoder::{Encoder, Sink};
pub use endpoint::{LeaderIdAndEpoch, NodeEndpoint};
pub use entries::{PartitionEntry, SettingEntry};
pub use error::{DecodeError, EncodeError};
pub use error_code::ErrorCode;
pub use error_fields::ErrorCodes;
pub use forwarded::Forwarded;
pub use grouped::{Grouped, Item, Items, Topic};
pub use header::{RequestHeader, read_response_header};
pub use invalid::InvalidRequest;
pub(crate) use list::Element;
pub use list::{Field, List};
pub use message::{Decode, Message, Request};
pub use versions::{Api, ApiKey, SERVED_APIS};

/// Fills the named fields of a message and leaves the rest at the protocol's defaults.
#[doc(hidden)]
#[macro_export]
macro_rules! filled {
    ($kind:ty { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(unused_mut, reason = "a message without a filled field is the default")]
        let mut message = <$kind>::default();
        $(message.$field = $value;)*
        message
    }};
}
pub use filled;

#[cfg(test)]
pub mod tests;
