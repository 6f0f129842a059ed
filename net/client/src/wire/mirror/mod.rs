//! The private requests of `millrace mirror`. `docs/design/mirror.md` has their layouts.
//!
//! Each is the unadvertised [`VERSION`] of a related Kafka API, so other clients see no difference
//! in ApiVersions. Bodies use the compact encoding, without tagged fields.

/// Implements `Value` for a struct whose fields follow each other in this order.
macro_rules! fields {
    ($name:ty: $($field:ident),*) => {
        impl Value for $name {
            fn put<S: $crate::wire::Sink>(&self, out: &mut S) {
                $(self.$field.put(out);)*
            }

            fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
                let mut value = Self::default();
                $(value.$field = Value::get(cursor)?;)*
                Ok(value)
            }
        }
    };
}

/// Makes two values the request and the response of the private version of `$key`.
macro_rules! private_api {
    ($key:ident: $request:ty => $response:ty) => {
        private_api!($key: $request);
        private_api!($key: $response);

        impl $crate::wire::Request for $request {
            type Response<'r> = $response;

            const PRIVATE_VERSION: Option<i16> = Some($crate::wire::mirror::VERSION);
        }
    };
    ($key:ident: $message:ty) => {
        impl $crate::wire::Message for $message {
            const API: $crate::wire::ApiKey = $crate::wire::ApiKey::$key;

            fn write<S: $crate::wire::Sink>(&self, out: &mut S, _: i16) {
                self.put(out);
            }
        }

        impl<'a> $crate::wire::Decode<'a> for $message {
            fn read(mut cursor: Cursor<'a>, _: i16) -> Result<Self, DecodeError> {
                let message = Self::get(&mut cursor)?;
                cursor.finish().map(|()| message)
            }
        }
    };
}

mod admin;
mod append;
mod value;

pub(crate) use self::append::PARTITIONS_PER_REQUEST;
pub use self::{
    admin::{
        ChangeRequest, DescribeRequest, DescribeResponse, EndsRequest, EndsResponse, MirroredTopic,
        Status,
    },
    append::{AppendPartition, AppendRequest, AppendResponse, AppendResult},
};
pub use super::versions::MIRROR_VERSION as VERSION;

/// A client whose ID ends with this may change group offsets only of topics that are being copied.
/// It gets POLICY_VIOLATION for other topics.
pub const COPYING_CLIENT_SUFFIX: &str = "+millrace.copying";

/// A client with this software name gets a feature of the same name in ApiVersions. The feature is
/// finalized once all nodes support mirrored topics.
pub const FEATURE: &str = "millrace.mirror";
