//! The Kafka wire protocol as values: frames, headers, and one module per API in both directions.
//!
//! Owns every byte rule of the protocol and Kafka's error codes. Sans-I/O: no socket, no clock, no
//! task. Knows neither what a request does nor who may send it. Produce, Fetch and ApiVersions are
//! written by hand and borrow from the received [`Chain`](millrace_engine::io::buf::Chain); the
//! rest comes through [`typed`].
//!
//! Invariant: no input panics, and none makes memory grow with a number it merely claims. A decoded
//! value was walked to its end before the caller sees it, so its iterators cannot fail. Any
//! [`DecodeError`] means that the connection is to be closed, as Kafka does.

pub mod api_versions;
pub(crate) mod clocks;
pub(crate) mod coverage;
mod cursor;
pub(crate) mod election_wait;
mod encoded_list;
mod encoder;
mod endpoint;
mod error;
mod error_code;
mod error_fields;
pub mod fetch;
pub mod frame;
mod grouped;
mod header;
mod invalid;
pub(crate) mod limit_use;
mod list;
pub(crate) mod list_version;
pub(crate) mod load;
pub(crate) mod log_faults;
mod message;
pub mod mirror;
pub mod produce;
pub(crate) mod queues;
pub(crate) mod set_aside;
pub(crate) mod share;
pub(crate) mod slow_disks;
#[doc(hidden)]
pub mod testing;
pub(crate) mod tier_status;
pub mod typed;
mod versions;

pub use cursor::Cursor;
pub(crate) use encoded_list::EncodedList;
pub use encoder::{Encoder, Sink};
pub use endpoint::{LeaderIdAndEpoch, NodeEndpoint};
pub use error::{DecodeError, EncodeError};
pub use error_code::ErrorCode;
pub use error_fields::ErrorCodes;
pub use grouped::{Grouped, Item, Items, Topic};
pub use header::{RequestHeader, read_response_header};
pub(crate) use invalid::InvalidRequest;
pub use list::{Element, Field, List};
pub use message::{Decode, Message, Request};
pub use versions::{Api, ApiKey, SERVED_APIS};

#[cfg(test)]
pub(crate) mod tests;
