//! What an operator sees of a node: metrics, health checks, the web console and the log of changes.
//!
//! | part | contents |
//! |---|---|
//! | `metadata` | the newest image, and what changed between images |
//! | `collector` | the shards' reports, added up |
//! | `lag` | consumer lag, measured through the native client on a thread of its own |
//! | `own_client` | how the lag thread and the console connect to the cluster |
//! | `process` | CPU time, memory and descriptors from `/proc` |
//! | `view` | all of these at one moment |
//! | `page`, `console` | a view as Prometheus text, and as the console's JSON |
//!
//! Invariant: the thread that serves requests never waits for a shard, a disk or another node. The
//! console passes requests that must wait to threads of its own.

mod collector;
mod console;
mod lag;
mod metadata;
mod own_client;
mod page;
mod process;
mod topic_series;
mod view;

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use millrace_engine::{
    cluster::SharedStatus,
    config::{BrokerConfig, METRICS_LISTENER},
    io::health::DiskHealth,
    meta::Image,
    shard::OfflinePartitions,
};

pub(crate) use self::metadata::MetadataWatch;
use self::{
    collector::Collector,
    console::{Console, Viewer},
    lag::LagWatch,
    own_client::OwnClient,
    view::View,
};
use crate::{
    admin::{Reply, Request, Response, Site, Status},
    audit::AuditLog,
    recorder::{LoadBoard, ShardFeed},
    registry::Browser,
    security::{
        NodeSecurity,
        http_login::{HttpLogins, LoginRefusal},
    },
};

/// The pages of one node. The composition root attaches each source when it exists.
pub(crate) struct Monitor {
    config: Arc<BrokerConfig>,
    security: Arc<NodeSecurity>,
    console: Console,
    started_ms: i64,
    /// One for each log directory.
    disks: Vec<DiskHealth>,
    metadata: Arc<MetadataWatch>,
    quorum: OnceLock<SharedStatus>,
    offline: OnceLock<OfflinePartitions>,
    lag: OnceLock<LagWatch>,
    loads: OnceLock<LoadBoard>,
    collector: Mutex<Collector>,
    logins: Mutex<HttpLogins>,
    has_started: AtomicBool,
    is_stopping: AtomicBool,
}

impl Monitor {
    /// A node that is starting. `listener` is the address of its metrics listener. Fails if the
    /// settings would let the console make changes unsafely.
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        security: Arc<NodeSecurity>,
        disks: Vec<DiskHealth>,
        listener: Option<SocketAddr>,
    ) -> Result<Self, String> {
        Ok(Self {
            console: Console::new(&config, &security, listener)?,
            collector: Mutex::new(Collector::new(config.metrics.topics_max)),
            metadata: Arc::new(MetadataWatch::new(security.metadata().clone())),
            config,
            security,
            started_ms: wall_ms(),
            disks,
            quorum: OnceLock::new(),
            offline: OnceLock::new(),
            lag: OnceLock::new(),
            loads: OnceLock::new(),
            logins: Mutex::new(HttpLogins::new(METRICS_LISTENER)),
            has_started: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
        })
    }

    /// Where the node's images are to be published.
    pub(crate) fn metadata(&self) -> Arc<MetadataWatch> {
        self.metadata.clone()
    }

    /// The node is a member of a cluster.
    pub(crate) fn watch_quorum(&self, status: SharedStatus) {
        self.quorum.get_or_init(|| status);
    }

    /// The shards serve clients at `addresses`. Fails if the lag thread cannot be started.
    pub(crate) fn watch_shards(
        &self,
        feeds: Vec<ShardFeed>,
        offline: &OfflinePartitions,
        addresses: &[SocketAddr],
    ) -> io::Result<()> {
        let shards = feeds.len();
        lock(&self.collector).attach(feeds);
        self.offline.get_or_init(|| offline.clone());
        let interval_ms = self.config.metrics.lag_interval_ms;
        if interval_ms == 0 && !self.console.is_on() {
            return Ok(());
        }
        let index = self.config.inter_broker_index();
        let client = match self.security.own_client(index) {
            Ok(it) => OwnClient::new(&self.config, index, addresses[index], shards, it),
            Err(why) => {
                millrace_engine::notice!("millrace: consumer lag is not measured: {why}");
                self.console.set_unconnected(&why);
                return Ok(());
            }
        };
        if interval_ms > 0 {
            let watch = LagWatch::start(&client, interval_ms, self.metadata())?;
            self.lag.get_or_init(|| watch);
        }
        self.console.connect(client, addresses, shards);
        Ok(())
    }

    /// The consoles of all nodes get this node's recent traffic from `loads`.
    pub(crate) fn share_traffic(&self, loads: LoadBoard) {
        self.loads.get_or_init(|| loads);
    }

    /// The node serves the schema registry.
    pub(crate) fn watch_registry(&self, registry: Browser) {
        self.console.set_registry(registry);
    }

    /// Startup is complete.
    pub(crate) fn set_ready(&self) {
        self.has_started.store(true, Ordering::Release);
    }

    /// Shutdown has begun.
    pub(crate) fn set_stopping(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.lag.get().into_iter().for_each(LagWatch::stop);
    }

    /// Without an authorizer, only private views need a login, and only if Kafka clients need one.
    fn needs_login(&self, request: &Request<'_>) -> bool {
        let path = request.path();
        match self.config.security.authorizer {
            Some(_) => !matches!(path, "/livez" | "/readyz") && !Console::is_file(path),
            None => self.console.needs_login(request) && self.security.authenticates_clients(),
        }
    }

    /// Returns the user. The error is the response for a client that has not logged in.
    fn log_in(&self, image: Option<&Image>, request: &Request<'_>) -> Result<String, Response> {
        let starting = || Response::line(Status::SERVICE_UNAVAILABLE, "The node is starting.");
        let node = (&*self.security, image.ok_or_else(starting)?);
        let checked = lock(&self.logins).check(node, request.address(), request.credentials());
        checked.map_err(|LoginRefusal(status, line)| {
            Response::line(Status::from_u16(status).unwrap_or(Status::UNAUTHORIZED), line)
        })
    }

    /// Why the process should be restarted, if it should.
    fn why_not_live(&self, collector: &Collector) -> Option<String> {
        let stuck = collector.stuck_shard(Instant::now());
        let (shard, silence) = stuck.filter(|_| !self.is_stopping.load(Ordering::Acquire))?;
        Some(format!("shard {shard} has not run for {} s", silence.as_secs()))
    }

    /// Why clients should not be sent to this node, if they should not.
    fn why_not_ready(&self, image: Option<&Image>, collector: &Collector) -> Option<String> {
        if self.is_stopping.load(Ordering::Acquire) || collector.has_stopped_shard() {
            return Some("stopping".to_owned());
        }
        if let Some(at) = self.disks.iter().position(DiskHealth::is_failed) {
            return Some(format!("an fsync has failed in {}", self.config.log_dirs[at].display()));
        }
        let reason = match image {
            None if self.quorum.get().is_some() => "starting: waiting for the quorum",
            None => "starting: reading the metadata",
            Some(_) if !self.has_started.load(Ordering::Acquire) => "starting: opening the logs",
            Some(_) if self.quorum.get().is_some_and(SharedStatus::is_sick) => {
                "sick: a disk, a shard or the metadata makes no progress"
            }
            Some(image) if self.is_fenced(image) => "fenced by the controller",
            Some(_) => return self.why_not_live(collector),
        };
        Some(reason.to_owned())
    }

    fn is_fenced(&self, image: &Image) -> bool {
        image.is_replicated()
            && self.config.cluster.is_broker
            && image.broker(image.node_id()).is_none_or(|broker| broker.is_fenced)
    }

    fn view<'a>(&'a self, image: Option<&'a Image>, collector: &'a Collector) -> View<'a> {
        View {
            config: &self.config,
            security: &self.security,
            started_ms: self.started_ms,
            why_not_ready: self.why_not_ready(image, collector),
            image,
            changes: self.metadata.counts(),
            quorum: self.quorum.get().map(SharedStatus::quorum),
            status: self.quorum.get(),
            unopened: self.offline.get().map_or(0, OfflinePartitions::count),
            lag: self.lag.get(),
            registry: self.console.registry().map(Browser::meters),
            collector,
        }
    }
}

impl Site for Monitor {
    fn respond(&self, request: &Request<'_>) -> Reply {
        let (shared_image, mut collector) = (self.metadata.image(), lock(&self.collector));
        let image = shared_image.as_deref();
        let log_in = || self.log_in(image, request);
        let user = match self.needs_login(request).then(log_in).transpose() {
            Ok(user) => user,
            Err(refusal) => return refusal.into(),
        };
        collector.receive(image);
        let viewer =
            shared_image.clone().map(|it| Viewer::new(it, user, request.address(), self.audit()));
        match request.path() {
            "/livez" => check(self.why_not_live(&collector)).into(),
            "/readyz" => check(self.why_not_ready(image, &collector)).into(),
            "/metrics" => match self.console.refuse_metrics(request, viewer.as_ref()) {
                None => page::respond(&self.view(image, &collector)).into(),
                Some(refusal) => refusal.into(),
            },
            _ => self.console.respond(request, &self.view(image, &collector), viewer),
        }
    }

    fn takes_post(&self, path: &str) -> bool {
        Console::takes_post(path)
    }

    fn tick(&self) {
        let (image, mut collector) = (self.metadata.image(), lock(&self.collector));
        collector.receive(image.as_deref());
        collector.sample(wall_ms());
        if let Some((loads, point)) = self.loads.get().zip(collector.points().back()) {
            loads.report_traffic(point.rates.records_in, point.rates.bytes_in);
        }
    }

    fn audit(&self) -> AuditLog {
        self.security.audit().clone()
    }
}

fn check(failure: Option<String>) -> Response {
    match failure {
        None => Response::line(Status::OK, "ok"),
        Some(reason) => Response::line(Status::SERVICE_UNAVAILABLE, &reason),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
