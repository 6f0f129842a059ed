//! One row per API: which versions, what it may cost, who may call it, and the function that does
//! it. A row without a permission does not compile.
//!
//! Owns the translation of requests into shard and metadata calls, one file per API. No policy and
//! no state: both live below. A handler never panics on what a client sent.

mod active_producers;
mod alter_log_dirs;
mod change_configs;
mod cluster;
mod config_resources;
mod configs;
mod coordinator;
mod decoded;
mod deletion;
mod each;
mod elections;
mod epochs;
pub mod errors;
mod features;
mod fetch;
mod groups;
mod internal;
mod leaders;
mod log_dirs;
mod loggers;
mod metadata;
mod mutations;
mod nodes;
mod offsets;
pub mod patience;
mod permission;
pub mod produce;
mod producer_id;
mod quorum;
mod quotas;
mod reassignments;
mod records;
mod repeated;
mod replace_configs;
mod room;
mod submission;
mod table;
mod toll;
mod topic_partitions;
mod topics;
mod transactions;
mod unregistration;
mod versions;

use std::{
    cell::{Cell, RefCell},
    net::IpAddr,
    pin::pin,
    rc::Rc,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use millrace_engine::{
    config::BrokerConfig,
    io::{buf::Chain, race, runtime::RealEnv},
    meta::{Image, MetaHandle},
    shard::{Shard, signal::Signal},
};

pub use self::{
    decoded::DecodedRequests,
    nodes::{Advertised, Node, Nodes},
    permission::{Operation, Permission, Resource},
    producer_id::ProducerIds,
    room::Room,
    table::{Effect, HANDLERS, Kind, Row},
    toll::{Throttle, Toll},
};
use crate::{
    session::Sessions,
    wire::{ApiKey, Cursor, Encoder, RequestHeader},
};

/// Fills the named fields of a message and leaves the rest at the protocol's defaults.
macro_rules! filled {
    ($kind:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(unused_mut, reason = "a message without a filled field is the default")]
        let mut message = $kind::default();
        $(message.$field = $value;)*
        message
    }};
}
pub(crate) use filled;

/// What every handler of a shard works with.
pub struct Broker {
    /// The shard of this thread.
    pub shard: Shard<RealEnv>,
    /// The one writer of metadata.
    pub meta: MetaHandle,
    /// Version of the newest image given to the shards.
    pub published: Arc<AtomicU64>,
    /// The settings that the broker was started with. Those that can change since are in the image.
    pub config: Arc<BrokerConfig>,
    /// Settings that every request asks for, resolved once.
    pub settings: Settings,
    /// Builds every answer of this shard, out of a pool of its own: an answer must not wait for
    /// the memory that it would free.
    pub encoder: RefCell<Encoder>,
    /// Memory of the Produce requests that wait for long work, in bytes. Few threads do such work,
    /// so without a bound every connection could keep a frame of the largest size outside its
    /// buffers.
    pub long_frames: Room,
    /// Memory of the requests that are decoded and not yet answered.
    pub decoded: DecodedRequests,
    /// Turns of the long answers that tell settings, or what there is of groups: one is made at a
    /// time, since nothing counts it before it is encoded.
    pub describing: Room,
    /// Turns of partitions whose records are deleted.
    pub deleting: Room,
    /// The fetch sessions that began on this shard.
    pub sessions: RefCell<Sessions>,
    /// This shard's block of producer ids.
    pub producer_ids: ProducerIds,
    /// What this host is to its clients; the same for all shards.
    pub nodes: Arc<Nodes>,
}

/// Settings resolved from the broker's configuration at start.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// `socket.request.max.bytes`.
    pub frame_cap_bytes: usize,
    /// `connections.max.idle.ms`.
    pub idle_timeout: Duration,
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: usize,
    /// `auto.create.topics.enable`.
    pub auto_create_topics: bool,
}

/// Who is asking, and through which listener.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Index of the listener that the client came through.
    pub listener: usize,
    /// Whether the client has said who it is, as far as its listener asks. PLAINTEXT asks nobody,
    /// and there is no other listener yet.
    pub authenticated: bool,
    /// Where it is.
    pub address: IpAddr,
    /// Whether it is held back for being over its quotas.
    pub throttle: Throttle,
    /// Whether it has asked for topics to be deleted; clones share it.
    has_deleted_topics: Rc<Cell<bool>>,
}

impl Peer {
    /// The peer of a connection that came from `address` through the listener of that index.
    #[must_use]
    pub fn of(listener: usize, address: IpAddr) -> Self {
        Self {
            listener,
            authenticated: true,
            address,
            throttle: Throttle::default(),
            has_deleted_topics: Rc::default(),
        }
    }

    /// Kafka's name of its user, to whom quotas belong: all that nobody asks who they are are one.
    #[must_use]
    pub fn user(&self) -> &str {
        "ANONYMOUS"
    }

    /// Where it is, as Kafka's tools show it: a slash, and the address as Java writes it.
    fn host(&self) -> String {
        match self.address.to_canonical() {
            IpAddr::V4(address) => format!("/{address}"),
            IpAddr::V6(address) => {
                let parts = address.segments().map(|part| format!("{part:x}"));
                format!("/{}", parts.join(":"))
            }
        }
    }
}

impl Broker {
    /// The metadata in force.
    #[must_use]
    pub fn image(&self) -> Arc<Image> {
        self.shard.image()
    }

    /// This shard's part of `max.connections`.
    #[must_use]
    pub fn connections_max(&self) -> usize {
        let all = self.image().config().max_connections;
        all.div_ceil(usize::from(self.shard.count()))
    }
}

/// The row of an API; `None` for one that is not served.
#[must_use]
pub fn row(key: ApiKey) -> Option<&'static Row> {
    HANDLERS.iter().find(|row| row.api_key == key)
}

/// How requests of an API are run in the order of their connection.
#[must_use]
pub fn kind(key: ApiKey) -> Kind {
    row(key).map_or(Kind::Plain, |row| row.kind)
}

/// Runs a request other than Produce from its whole frame; `None` closes the connection. Once
/// `closed` is fired the connection ends: a request that has not begun is not run any more, and
/// what changes nothing is not waited for.
pub async fn run(
    broker: &Rc<Broker>,
    peer: &Peer,
    frame: &Chain,
    closed: &Signal,
) -> Option<Chain> {
    let mut body = Cursor::new(frame);
    let header = RequestHeader::read(&mut body).ok()?;
    let row = row(header.key)?;
    let toll = Toll::of(broker, peer, &header);
    let mut run = (row.run)(table::Call { broker, peer, header, body, closed, toll: &toll });
    let mut run = pin!(toll.measure(broker.shard.env(), run.as_mut()));
    match row.effect {
        Effect::Changes => run.await,
        Effect::Reads => match race(run.as_mut(), closed.wait()).await {
            Some(answer) => answer,
            // At a stop, all who wait for other members are sent away, and are to hear of it.
            None if row.kind == Kind::Member && broker.shard.is_stopping() => run.await,
            None => None,
        },
    }
}
