//! The limits of streams groups. A topology reads each topic once, so it has at most
//! [`super::PARTITIONS_MAX`] tasks.

/// The subtopologies, topics, topic settings and copartition entries of one topology, together.
pub(crate) const STREAMS_TOPOLOGY_ENTRIES_MAX: usize = 20_000;

/// The longest subtopology ID, in bytes. Kafka Streams uses numbers.
pub(crate) const STREAMS_SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;

/// The longest host name of an endpoint, in bytes. Every member receives all endpoints.
pub const STREAMS_ENDPOINT_HOST_BYTES_MAX: usize = 255;
