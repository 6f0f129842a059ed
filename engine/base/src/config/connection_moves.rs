//! The settings for placing connections on shards, and for moving them.

use std::time::Duration;

use super::reader::Reader;

/// When a shard hands connections to other shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionMoves {
    /// Whether new connections go to the shards in turn.
    pub is_round_robin: bool,
    /// Whether a busy shard does.
    pub follows_load: bool,
    /// Whether every connection moves at each interval.
    pub is_forced: bool,
    /// `millrace.connections.move.interval.ms`.
    pub interval: Duration,
    /// `millrace.connections.move.min.percent`.
    pub min_percent: u64,
}

pub(super) fn read(reader: &Reader<'_>) -> ConnectionMoves {
    let policy = reader.text("millrace.connections.move.policy").unwrap_or_default();
    let placement = reader.text("millrace.connections.placement").unwrap_or_default();
    ConnectionMoves {
        is_round_robin: placement.trim().eq_ignore_ascii_case("round-robin"),
        follows_load: policy.trim().eq_ignore_ascii_case("load"),
        is_forced: policy.trim().eq_ignore_ascii_case("always"),
        interval: Duration::from_millis(reader.number("millrace.connections.move.interval.ms")),
        min_percent: reader.number("millrace.connections.move.min.percent"),
    }
}
