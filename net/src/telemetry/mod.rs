//! The metrics that clients push (KIP-714): decoding them, and keeping each client's last values.

mod otlp;
mod protobuf;
mod series;

pub(crate) use self::{
    otlp::decode,
    series::{ClientSeries, Push, Sender},
};
