//! The context of every handler: [`Broker`] is the state of a shard, [`Peer`] that of a connection.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    rc::Rc,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use millrace_engine::{
    cluster::SharedStatus,
    config::BrokerConfig,
    io::{Clock, race, runtime::RealEnv},
    meta::{Image, MetaHandle},
    shard::{DownloadBudget, OrderedCall, Shard, semaphore::Semaphore},
};

use super::{
    decode_budget::DecodedRequests,
    disk_queues::DiskQueues,
    heartbeat_timing::HeartbeatTiming,
    local_topics::LocalTopics,
    login_turns::LoginTurns,
    nodes::Nodes,
    producer_ids::ProducerIds,
    quota_charge::Throttle,
    recent_commits::RecentCommits,
    request_order::RequestOrder,
    response_budgets::{ReadSpeed, ResponseBudgets},
    retried_batches::RetriedBatches,
    telemetry::ConnectionTelemetry,
    unrouted_batches::UnroutedBatches,
    wide_responses::WideResponses,
};
use crate::{
    audit::{Actor, AuditLog, Event},
    limits::AUDIT_COMMIT_WAIT,
    recorder::{LoadBoard, Recorder, Refusal},
    security::{ListenerSecurity, Login, sasl::DELETED_USER},
    session::{
        Sessions,
        share::ShareSessions,
        watch::{KeptWatches, WatchBudget},
    },
    wire::{ApiKey, Encoder, InvalidRequest},
};

/// What every handler of a shard works with.
pub(crate) struct Broker {
    /// The shard of this thread.
    pub(crate) shard: Shard<RealEnv>,
    /// The one writer of metadata.
    pub(crate) meta: MetaHandle,
    /// Version of the newest image given to the shards.
    pub(crate) published: Arc<AtomicU64>,
    /// In a cluster, what the control thread knows of the quorum.
    pub(crate) quorum: Option<SharedStatus>,
    /// The settings that the broker was started with. Those that can change since are in the image.
    pub(crate) config: Arc<BrokerConfig>,
    /// Settings that every request asks for, resolved once.
    pub(crate) settings: Settings,
    /// Builds every answer of this shard, out of a pool of its own: an answer must not wait for
    /// the memory that it would free.
    pub(crate) encoder: RefCell<Encoder>,
    /// The bytes of produced batches at the compute pool. The bound keeps its queue short for
    /// logins, group assignments and compaction.
    pub(crate) long_frames: Semaphore,
    /// The produced batches that wait for a disk.
    pub(crate) disk_queues: DiskQueues,
    /// Memory of the requests that are decoded and not yet answered.
    pub(crate) decoded: DecodedRequests,
    /// One permit for building a large response about settings or groups. Nothing accounts for its
    /// memory until it is encoded.
    pub(crate) describing: Semaphore,
    /// Bounds the metadata commands that this shard's requests queue beyond one each.
    pub(crate) changing: Semaphore,
    /// Bounds the wide responses that are being built or encoded.
    pub(crate) wide_responses: WideResponses,
    /// Limits the partitions on which DeleteRecords runs at a time.
    pub(crate) deleting: Semaphore,
    /// The fetch sessions that began on this shard.
    pub(crate) sessions: RefCell<Sessions>,
    /// This shard's block of producer ids.
    pub(crate) producer_ids: ProducerIds,
    /// What this host is to its clients; the same for all shards.
    pub(crate) nodes: Arc<Nodes>,
    /// Counts requests, traffic and connections.
    pub(crate) recorder: Rc<Recorder>,
    /// The loads of all shards.
    pub(crate) loads: LoadBoard,
    /// The topics that Produce requests hold.
    pub(crate) topics: LocalTopics,
    /// The dead-letter topics that this shard has lately tried to create.
    pub(crate) dead_letter_topics: RefCell<BTreeSet<String>>,
    /// Memory for fetch responses that are being read or sent.
    pub(crate) responses: ResponseBudgets,
    /// Memory for records from the bucket in share responses that have not been sent.
    pub(crate) share_downloads: DownloadBudget,
    /// Memory for the watches that connections keep between their fetches.
    pub(crate) watch_budget: WatchBudget,
    /// What each listener asks of its clients, in the order of `listeners`.
    pub(crate) listeners: Vec<Arc<ListenerSecurity>>,
    /// Runs the steps of TLS handshakes and SASL logins.
    pub(crate) logins: LoginTurns,
    /// When the shard had opened its logs, on the monotonic clock.
    pub(crate) started_ns: u64,
}

/// Settings resolved from the broker's configuration at start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// `socket.request.max.bytes`.
    pub(crate) frame_cap_bytes: usize,
    /// `connections.max.idle.ms`.
    pub(crate) idle_timeout: Duration,
    /// `fetch.max.bytes`.
    pub(crate) fetch_max_bytes: usize,
    /// `auto.create.topics.enable`.
    pub(crate) auto_create_topics: bool,
}

/// Who is asking, and through which listener.
#[derive(Clone)]
pub(crate) struct Peer {
    /// Index of the listener that the client came through.
    pub(crate) listener: usize,
    /// Whether the connection needs neither TLS nor SASL before its requests.
    pub(crate) authenticated: bool,
    /// Its user and the state of its SASL session; clones share it.
    pub(crate) login: Rc<Login>,
    pub(in crate::handler) telemetry: Rc<ConnectionTelemetry>,
    pub(in crate::handler) heartbeat_timing: Rc<HeartbeatTiming>,
    /// Where it is.
    pub(crate) address: IpAddr,
    /// Whether the client is throttled for exceeding a quota.
    pub(crate) throttle: Throttle,
    /// Whether other connections need the memory of its latest fetch soon.
    pub(crate) is_crowding: Cell<bool>,
    /// Selects the budget of its next fetch response.
    pub(crate) read_speed: Cell<ReadSpeed>,
    /// Whether it has asked for topics to be deleted; clones share it.
    pub(in crate::handler) has_deleted_topics: Rc<Cell<bool>>,
    /// The partitions whose last batch it has to retry; clones share them.
    pub(in crate::handler) retried_batches: Rc<RetriedBatches>,
    /// Its refused batches that no partition knows of; clones share them.
    pub(in crate::handler) unrouted_batches: Rc<UnroutedBatches>,
    /// Its commits from outside a group, for the audit log; clones share them.
    pub(in crate::handler) recent_commits: Rc<RecentCommits>,
    /// Its share sessions, which end with the last clone.
    pub(crate) share_sessions: Rc<ShareSessions>,
    /// Its watches on partitions, which also end with the last clone.
    pub(in crate::handler) watches: Rc<KeptWatches>,
    /// What its requests tell each other; clones share it.
    pub(crate) order: Rc<RequestOrder>,
}

impl Peer {
    /// The peer of a connection that came from `address` through the listener of that index.
    pub(crate) fn of(listener: usize, address: IpAddr) -> Self {
        Self {
            listener,
            authenticated: true,
            login: Rc::default(),
            telemetry: Rc::default(),
            heartbeat_timing: Rc::default(),
            address,
            throttle: Throttle::default(),
            is_crowding: Cell::new(false),
            read_speed: Cell::default(),
            has_deleted_topics: Rc::default(),
            retried_batches: Rc::default(),
            unrouted_batches: Rc::default(),
            recent_commits: Rc::default(),
            share_sessions: Rc::default(),
            watches: Rc::default(),
            order: Rc::default(),
        }
    }

    /// As [`Peer::of`], before the TLS handshake and the login that `security` asks for.
    pub(crate) fn secured(
        listener: usize,
        address: IpAddr,
        security: Arc<ListenerSecurity>,
    ) -> Self {
        Self {
            authenticated: security.tls().is_none() && security.sasl().is_none(),
            login: Rc::new(Login::new(security)),
            ..Self::of(listener, address)
        }
    }

    /// The name of its user without `User:`, or `ANONYMOUS`.
    pub(crate) fn user(&self) -> &str {
        self.login.user()
    }

    /// Whether its SASL session allows the request. If not, the connection must be closed.
    pub(crate) fn admits(&self, api: ApiKey, clock: &impl Clock) -> bool {
        let admitted = self.login.admit(api, clock);
        admitted.map_err(|reason| self.audit_failure(Some(self.user()), reason)).is_ok()
    }

    /// Ends its SASL session if `image` has lost its user. The connection must then be closed.
    pub(crate) fn expire_if_deleted(&self, image: &Image) -> bool {
        let is_deleted = self.login.expire_if_deleted(image);
        if is_deleted {
            self.audit_failure(Some(self.user()), DELETED_USER);
        }
        is_deleted
    }

    /// Writes a failed login to the audit log.
    pub(crate) fn audit_failure(&self, user: Option<&str>, reason: &str) {
        self.audit().failed_login(self.login.listener().name(), self.address, user, reason);
    }

    /// Writes its complete login to the audit log.
    pub(crate) fn audit_login(&self) {
        if let Some(protocol) = self.login.protocol() {
            self.audit().logged_in(&self.actor(), protocol);
        }
    }

    /// The node's audit log.
    pub(crate) fn audit(&self) -> &AuditLog {
        self.login.listener().audit()
    }

    /// Who it is in an audit event. Only a request has a client ID.
    pub(crate) fn actor(&self) -> Actor<'_> {
        let (browser, action) = self.login.forwarded().unzip();
        Actor {
            browser,
            action,
            ..Actor::new(self.user(), self.address, self.login.listener().name())
        }
    }

    /// Where it is, as Kafka's tools show it: a slash, and the address as Java writes it.
    pub(in crate::handler) fn host(&self) -> String {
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
    /// The peer of a new connection to the listener with this index.
    pub(crate) fn new_peer(&self, listener: usize, address: SocketAddr) -> Peer {
        let peer = Peer::secured(listener, address.ip(), self.listeners[listener].clone());
        Peer { telemetry: Rc::new(ConnectionTelemetry::new(address.port())), ..peer }
    }

    /// A call to a group coordinator, after which the next request of `peer` may start.
    pub(in crate::handler) fn in_order<'a>(&'a self, peer: &'a Peer) -> OrderedCall<'a, RealEnv> {
        OrderedCall::new(&self.shard, &peer.order.placed)
    }

    /// Counts and logs a request that closes its connection.
    pub(crate) fn report_invalid(&self, peer: &Peer, request: &InvalidRequest) {
        let now_ns = self.shard.env().monotonic_ns();
        self.recorder.refused_because(Refusal::InvalidRequest, peer.address, now_ns, request);
    }

    /// Records a change, and waits a short time for the event's commit. See [`AuditLog::record`].
    pub(in crate::handler) async fn record(&self, peer: &Peer, event: &Event<'_>) {
        race(peer.audit().record(event), self.shard.env().sleep(AUDIT_COMMIT_WAIT)).await;
    }

    /// The metadata in force.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.shard.image()
    }
}
