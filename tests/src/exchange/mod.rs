//! A valid request for every API in every version, and what its answer is to say.
//!
//! Owns one [`Exchange`] for each API that the broker offers, and the [`Stage`] that has something
//! for each of them to find. Unlike `wire`, which shares nothing with the broker, it writes and
//! reads with the broker's own codec, whose frames are held against Apache Kafka's in `net`.
//! Failure behaviour: what cannot be set up shows in the error codes of the answer.

mod cluster;
mod groups;
mod records;
mod security;
mod settings;
mod share_delivery;
mod share_groups;
mod stage;
mod streams_groups;
mod telemetry;
mod topics;
mod transactions;

use millrace_engine::io::buf::Chain;
use millrace_net::wire::{ApiKey, DecodeError, ErrorCode, Request};

pub use self::stage::Stage;

/// Fills the named fields of a message and leaves the rest at the protocol's defaults.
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

/// One API.
pub struct Exchange {
    /// Which.
    pub key: ApiKey,
    /// Makes a request of that version for something that is there: a whole frame with its length.
    pub request: fn(&mut Stage, i16) -> Vec<u8>,
    /// The error codes in an answer of that version, which is a frame without its length.
    pub codes: fn(&Chain, i16) -> Result<Vec<i16>, DecodeError>,
    /// What each of them is to be.
    expected: ErrorCode,
}

impl Exchange {
    /// That of an API, if there is one.
    #[must_use]
    pub fn of(key: ApiKey) -> Option<&'static Self> {
        let areas = [
            cluster::EXCHANGES,
            groups::EXCHANGES,
            records::EXCHANGES,
            security::EXCHANGES,
            settings::EXCHANGES,
            share_groups::EXCHANGES,
            share_delivery::EXCHANGES,
            telemetry::EXCHANGES,
            streams_groups::EXCHANGES,
            topics::EXCHANGES,
            transactions::EXCHANGES,
        ];
        areas.into_iter().flatten().find(|exchange| exchange.key == key)
    }

    /// Reads the answer to [`Exchange::request`] of the same version to its last byte; an error is
    /// what is wrong with it.
    pub fn judge(&self, answer: &Chain, version: i16) -> Result<(), String> {
        let codes = (self.codes)(answer, version).map_err(|error| error.to_string())?;
        let names: Vec<_> = codes.iter().map(|code| ErrorCode::from_i16(*code).name()).collect();
        match &codes[..] {
            [] => Err("it says nothing of what it was asked for".to_owned()),
            codes if codes.iter().all(|code| *code == self.expected.code()) => Ok(()),
            _ => Err(format!("{} instead of {}", names.join(", "), self.expected.name())),
        }
    }
}

/// What `codes` makes of an answer to a request `R`.
fn read<R: Request>(
    answer: &Chain,
    version: i16,
    codes: impl FnOnce(R::Response<'_>) -> Vec<i16>,
) -> Result<Vec<i16>, DecodeError> {
    R::read_response(answer, version).map(|(_, answer)| codes(answer))
}

/// The error of the whole, if there is one, else those of its parts.
fn whole_or_parts(whole: i16, parts: impl Iterator<Item = i16>) -> Vec<i16> {
    if whole == 0 { parts.collect() } else { vec![whole] }
}
