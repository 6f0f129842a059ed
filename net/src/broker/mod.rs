//! The composition root: from a configuration to running shards, and back to a clean stop.
//!
//! The only place that sees all parts. Owns the order of start (probe, lock, metadata, sockets,
//! shards) and of stop (accept no more, answer what was read, flush, mark clean). Every failure of
//! start is one line that says what to do.

mod accept;
mod address_limit;
mod balance;
mod control;
mod controller_clients;
mod deadline;
mod directory_watch;
mod last_run;
mod limit_warnings;
mod member;
mod peer_address;
mod registry;
mod replay;
mod resources;
mod restrictions;
mod route;
mod shard;
mod sickness;
mod sockets;
mod startup_topics;
mod tiering;
mod zookeeper;

use std::{
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
};

use millrace_engine::{
    acl,
    cluster::SharedStatus,
    config::{BrokerConfig, QuotaConfig},
    error::{Error, Kind, Result},
    io::{
        cache_budget::CacheBudget,
        file::{keep_ballast, release_reserve_if_full},
        health::DiskHealth,
        mesh::Remote,
        net::Listener,
        probe,
        rates::NodeRates,
        runtime::{MemoryScale, RuntimeOptions, Shards, run_shards},
    },
    log::{ClockRecord, JournalOptions},
    meta::{Image, MetaHandle, writer},
    quota,
    shard::{OfflinePartitions, Recovered, Scrubber, message::Message},
    types::ShardId,
};

pub use self::resources::Resources;
use self::{
    address_limit::AddressCounts,
    control::{Control, ControlLink},
    deadline::Deadline,
    directory_watch::DirectoryWatch,
    route::Route,
};
pub use crate::registry::WorkerCommand;
use crate::{
    admin,
    bucket::Store,
    conn::ConnectionCounts,
    handler::{Nodes, TopicQueue},
    monitor::{MetadataWatch, Monitor},
    recorder::{LoadBoard, ShardFeed},
    security::NodeSecurity,
};

/// What every shard is started from.
struct Plan {
    config: Arc<BrokerConfig>,
    security: Arc<NodeSecurity>,
    meta: MetaHandle,
    /// In a cluster: the way to the control thread, and what it knows of the quorum.
    member: Option<(ControlLink, SharedStatus)>,
    image: Arc<Image>,
    published: Arc<AtomicU64>,
    /// A version of the metadata in which this broker is online and has created its startup topics;
    /// `u64::MAX` until there is one.
    online_version: AtomicU64,
    address_counts: AddressCounts,
    connection_counts: ConnectionCounts,
    loads: LoadBoard,
    scrubber: Scrubber,
    /// The rate limits of background transfers.
    rates: NodeRates,
    disk_use: millrace_engine::shard::DiskUse,
    nodes: Arc<Nodes>,
    /// By node; taken by shard 0, which accepts.
    sockets: Mutex<Vec<Vec<Listener>>>,
    /// One for each directory of `log.dirs`, the same for those of one file system: a failed flush
    /// on one shard fails it for all, and for the metadata log.
    health: Vec<DiskHealth>,
    /// What the rates of clients with quotas are measured with.
    quotas: quota::Settings,
    /// How the default memory budgets shrink under a memory limit.
    memory_scale: MemoryScale,
    /// The memory of the host or the cgroup.
    memory_bytes: u64,
    /// The limit of all record caches. `None` turns them off.
    cache: Option<Arc<CacheBudget>>,
    /// One for each directory of `log.dirs`, or none if journals are turned off.
    journals: Vec<JournalOptions>,
    /// What the previous run knew of the time. A new node has none.
    last_run: Option<ClockRecord>,
    /// The store of tiered storage, if one is set.
    store: Option<Store>,
    last_uploads: Arc<tiering::LastUploads>,
    /// The requests of the schema registry to the first shard, if it is on.
    schemas: Option<Arc<TopicQueue>>,
    /// What the shards cannot open, for all of them to tell.
    offline: OfflinePartitions,
    ready: Mutex<mpsc::SyncSender<Result<Ready>>>,
    deadline: Arc<Deadline>,
    /// The first thing that kept a shard from a clean stop.
    unclean: Mutex<Option<Error>>,
    /// Messages that shards have sent to each other, of the shards that have ended.
    hops: AtomicU64,
}

/// What a started shard reports.
struct Ready {
    /// How each log directory is written and flushed.
    disks: Vec<String>,
    /// What its recovery cut or found damaged.
    recovered: Recovered,
    /// What the metrics are made from; empty without a metrics listener.
    metrics: Vec<ShardFeed>,
}

/// A running broker.
pub struct Running {
    /// `None` on a node that is only a controller.
    broker: Option<(Arc<Plan>, Shards<Message>)>,
    control: Option<Control>,
    addresses: Vec<SocketAddr>,
    monitor: Arc<Monitor>,
    metrics: Option<admin::Server>,
    registry: Option<crate::registry::Server>,
    zookeeper: Option<zookeeper::Registration>,
    summary: String,
    directories: DirectoryWatch,
    deadline: Arc<Deadline>,
}

/// Starts a broker; returns when every shard serves.
///
/// # Errors
/// One line: what, where, what to do. Nothing is left running.
pub fn start(config: BrokerConfig, options: RuntimeOptions) -> Result<Running> {
    start_with_worker(config, options, None)
}

/// As [`start`]. The schema registry needs a `worker`, and is refused without one.
///
/// # Errors
/// As [`start`].
pub fn start_with_worker(
    config: BrokerConfig,
    options: RuntimeOptions,
    worker: Option<WorkerCommand>,
) -> Result<Running> {
    let registry = registry::prepare(&config, worker)?;
    let mut running = start_unwatched(config, options)?;
    let stop = running.stopper();
    let started = registry.map_or(Ok(()), |it| running.serve_registry(it));
    if let Err(error) = started.and_then(|()| running.directories.start(stop)) {
        running.stopper()();
        return running.wait().and(Err(error));
    }
    Ok(running)
}

fn start_unwatched(config: BrokerConfig, options: RuntimeOptions) -> Result<Running> {
    let config = Arc::new(config);
    let security = check_host(&config, &options)?;
    let store = config.tier().map(Store::open).transpose()?;
    let sockets = sockets::bind(&config, options.shards)?;
    let (route, published) = (Arc::<Route<Arc<Image>>>::default(), Arc::<AtomicU64>::default());
    let health = disk_health(&config)?;
    let mut running = Running::begin(&config, &security, &health, &sockets)?;
    let setup =
        member::prepare(&config, &security, &health[0], &sockets, options.shards, &published)?;
    let watch = running.monitor.metadata();
    let ((meta, image), member) = match setup {
        None => {
            running.zookeeper = zookeeper::check_alone(&config, &health[0])?;
            let publish = publisher(route.clone(), published.clone(), watch.clone());
            let started = writer::start(config.clone(), &health[0], publish, options.shards)?;
            sickness::adjust_reserves(&config.log_dirs);
            (started, None)
        }
        Some(setup) => {
            let (status, address) = (setup.options.status.clone(), setup.options.address.clone());
            running.monitor.watch_quorum(status.clone());
            let (control, image) = Control::start(setup, watch.clone(), options.io_backend)?;
            restrictions::publish(&control, &image);
            let control = running.control.insert(control);
            if !config.cluster.is_broker {
                return Ok(ready_as_controller(running, &address, image));
            }
            ((control.meta_handle(), image), Some((control.link(), status)))
        }
    };
    watch.begin(image.clone());
    let (ready_sender, ready) = mpsc::sync_channel(options.shards);
    let plan = sockets::nodes(&config, image.node_id(), &sockets).map(|nodes| Plan {
        nodes: Arc::new(nodes),
        health,
        memory_scale: options.memory_scale,
        memory_bytes: millrace_engine::io::total_memory_bytes(),
        cache: resources::cache_budget(&config, &options),
        journals: resources::journals(&config, &options),
        last_run: last_run::find(&config.log_dirs),
        store,
        last_uploads: Arc::default(),
        schemas: config.registry_listener().map(|_| Arc::default()),
        offline: OfflinePartitions::default(),
        connection_counts: ConnectionCounts::new(&config),
        loads: LoadBoard::new(options.shards, options.allow_shared_cpus),
        scrubber: Scrubber::default(),
        rates: NodeRates::default(),
        disk_use: Default::default(),
        quotas: quota_settings(&config.quotas),
        config,
        security,
        meta: meta.clone(),
        online_version: first_online_version(member.is_some(), image.config()),
        address_counts: AddressCounts::default(),
        member,
        image,
        published,
        sockets: Mutex::new(sockets),
        ready: Mutex::new(ready_sender),
        deadline: running.deadline.clone(),
        unclean: Mutex::new(None),
        hops: AtomicU64::new(0),
    });
    let served = plan.and_then(|plan| running.serve(plan, &options, &route, &ready));
    if let Err(error) = served { Err(running.abort(&meta, error)) } else { Ok(running) }
}

fn disk_health(config: &BrokerConfig) -> Result<Vec<DiskHealth>> {
    let health = DiskHealth::of_directories(&config.log_dirs)?;
    for disk in &health {
        disk.state_caps(config.disk_bytes_per_second(), config.disk_requests_per_second());
    }
    Ok(health)
}

fn ready_as_controller(mut running: Running, address: &str, image: Arc<Image>) -> Running {
    running.summary = format!("ready on {address} (controller){}", membership(&image));
    running.monitor.metadata().begin(image);
    running.monitor.set_ready();
    running
}

/// A single node with no topics to create accepts clients as soon as its first shard is ready.
fn first_online_version(is_member: bool, config: &BrokerConfig) -> AtomicU64 {
    AtomicU64::new(if is_member || !config.startup_topics().is_empty() { u64::MAX } else { 0 })
}

/// Loads the certificates and users of the client and metrics listeners, and starts nothing.
///
/// # Errors
/// What would stop a startup.
pub fn check_security(config: &BrokerConfig) -> Result<()> {
    let loaded = NodeSecurity::load(&Arc::new(config.clone()));
    loaded.map(drop).map_err(|why| Error::new(Kind::Invalid, why))
}

/// Loads keys and users, and checks the kernel and the log directories.
fn check_host(config: &Arc<BrokerConfig>, options: &RuntimeOptions) -> Result<Arc<NodeSecurity>> {
    let security = NodeSecurity::load(config).map_err(|why| Error::new(Kind::Invalid, why))?;
    probe::machine(options)?;
    prepare_directories(config)?;
    Ok(Arc::new(security))
}

fn warn_about_ignored_metadata(image: &Image) {
    for line in image.config().dynamic_warnings() {
        millrace_engine::notice!("millrace: {line}");
    }
    let tiered = image.topics().filter(|it| image.is_tiered(it) && image.config().tier().is_none());
    if let Some(topic) = tiered.min_by_key(|it| it.name.starts_with("__")) {
        millrace_engine::notice!(
            error: "millrace: {} is tiered, but millrace.tier.url is not set; while this broker \
                    leads, it uploads nothing and cannot serve the records in the bucket",
            topic.name
        );
    }
    let all = acl::Filter::default();
    let mut ignored =
        image.acls().matching(&all).filter(|it| acl::check_host(&it.entry.host).is_err());
    if let Some(first) = ignored.next() {
        millrace_engine::notice!(
            "millrace: {} ACLs have no effect, because a host such as {:?} matches no client; \
             replace them with ACLs for an IP address, a subnet or *",
            ignored.count() + 1,
            first.entry.host
        );
    }
}

fn prepare_directories(config: &BrokerConfig) -> Result<()> {
    for directory in &config.log_dirs {
        // The lock taken here is given back: the metadata's writer takes it for good.
        let _locked = probe::data_dir(directory)?;
        // Opening the metadata and replaying the journals may need space.
        let _best_effort = release_reserve_if_full(directory);
        if let Err(error) = keep_ballast(directory, config.ballast_bytes) {
            let path = directory.display();
            millrace_engine::notice!(
                "millrace: {path}: cannot reserve millrace.ballast.bytes: {error}"
            );
        }
    }
    probe::distinct(&config.log_dirs)
}

impl Running {
    /// A node that only serves its metrics listener so far, so that health checks get a response
    /// while it recovers its logs or waits for the quorum.
    fn begin(
        config: &Arc<BrokerConfig>,
        security: &Arc<NodeSecurity>,
        health: &[DiskHealth],
        listeners: &[Vec<Listener>],
    ) -> Result<Self> {
        let addresses: Vec<_> = listeners.iter().flatten().map(Listener::local_address).collect();
        let socket = sockets::bind_metrics(config)?;
        let address = socket.as_ref().and_then(|socket| socket.local_addr().ok());
        security.warn_about_listeners(&addresses, address);
        let monitor = Monitor::new(config.clone(), security.clone(), health.to_vec(), address);
        let monitor = Arc::new(monitor.map_err(|why| Error::new(Kind::Invalid, why))?);
        let metrics = socket
            .map(|socket| admin::Server::start(socket, security.metrics_tls(), monitor.clone()))
            .transpose();
        let metrics = metrics.map_err(|it| Error::from_io("starting the metrics thread", &it))?;
        Ok(Self {
            broker: None,
            control: None,
            addresses,
            monitor,
            metrics,
            registry: None,
            zookeeper: None,
            summary: String::new(),
            directories: DirectoryWatch::hold(&config.log_dirs, health)?,
            deadline: Arc::new(Deadline::new(config)),
        })
    }

    /// Starts the shards, and returns when they serve.
    fn serve(
        &mut self,
        plan: Plan,
        options: &RuntimeOptions,
        route: &Route<Arc<Image>>,
        reports: &mpsc::Receiver<Result<Ready>>,
    ) -> Result<()> {
        plan.published.fetch_max(plan.image.version(), Ordering::AcqRel);
        warn_about_ignored_metadata(&plan.image);
        let kept_power = self.control.as_ref().map(Control::has_kept_power);
        replay::journals(&plan.config, options, kept_power)?;
        let plan = Arc::new(plan);
        let shard_plan = plan.clone();
        let shards = run_shards(options, move |context| shard::run(context, shard_plan.clone()))?;
        let remote = shards.remote();
        self.broker = Some((plan.clone(), shards));
        match &self.control {
            Some(control) => control.attach(remote),
            None => route.open(Box::new(move |image| give_to_all(&remote, &image))),
        }
        let ready = wait_ready(reports, options.shards)?;
        if self.metrics.is_some() {
            self.monitor.share_traffic(plan.loads.clone());
            let watching = self.monitor.watch_shards(ready.metrics, &plan.offline, &self.addresses);
            watching.map_err(|error| Error::from_io("starting the lag thread", &error))?;
        }
        self.control.as_ref().map_or(Ok(()), Control::go_online)?;
        startup_topics::create(&plan);
        plan.online_version.fetch_min(plan.published.load(Ordering::Acquire), Ordering::AcqRel);
        self.monitor.set_ready();
        if let Some(line) = ready.recovered.summary() {
            millrace_engine::notice!("millrace: {line}");
        }
        self.summary = summarize(&plan, &self.addresses, options.shards, &ready.disks);
        let scheme = if plan.config.security.metrics_tls { "https" } else { "http" };
        let page = |it: &admin::Server| format!(", metrics on {scheme}://{}/metrics", it.address());
        self.summary.extend(self.metrics.iter().map(page));
        self.summary.push_str(&membership(&plan.image));
        Ok(())
    }

    fn serve_registry(&mut self, prepared: registry::Prepared) -> Result<()> {
        let (plan, _) = self.broker.as_ref().expect("only a broker has the registry");
        let server = self.registry.insert(registry::start(prepared, plan)?);
        self.monitor.watch_registry(server.browser());
        Ok(())
    }

    /// Stops what has been started, and returns `error`.
    fn abort(self, meta: &MetaHandle, error: Error) -> Error {
        if let Some((_, shards)) = self.broker {
            stop_shards(&shards.remote());
            let _ = shards.join();
        }
        meta.stop();
        self.control.and_then(|control| control.end(false).err()).unwrap_or(error)
    }

    /// One line: addresses, what the shards are to clients, how many there are, data directories
    /// with the disk path in use, durability mode, the page of metrics if there is one.
    #[must_use]
    pub fn summary(&self) -> &str {
        &self.summary
    }

    /// The addresses listened on: those of the first node in the order of `listeners`, then those
    /// of the next one.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// The address of the page of metrics, if there is one.
    #[must_use]
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics.as_ref().map(admin::Server::address)
    }

    /// Asks every shard to stop; [`Running::wait`] returns when they have. A member of a cluster
    /// first hands its partitions over to other brokers.
    pub fn stopper(&self) -> impl Fn() + Send + 'static {
        let remote = self.broker.as_ref().map(|(_, shards)| shards.remote());
        let control = self.control.as_ref().map(Control::link);
        let monitor = Arc::downgrade(&self.monitor);
        let uploads = self.broker.as_ref().map(|it| it.0.last_uploads.clone()).unwrap_or_default();
        let deadline = self.deadline.clone();
        move || {
            deadline.begin();
            if let Some(monitor) = monitor.upgrade() {
                monitor.set_stopping();
            }
            match control.clone() {
                Some(control) => uploads.before(move || control.leave()),
                None => remote.iter().for_each(stop_shards),
            }
        }
    }

    /// A function for a thread of its own. It returns once a shutdown has lasted for
    /// `millrace.shutdown.timeout.ms`. The caller must then end the process, because
    /// [`Running::wait`] does not return while a disk hangs.
    pub fn shutdown_watch(&self) -> impl FnOnce() -> Error + Send + 'static {
        let remote = self.broker.as_ref().map(|(_, shards)| shards.remote());
        let control = self.control.as_ref().map(Control::link);
        let deadline = self.deadline.clone();
        let end_handover = move || match remote {
            // A stuck shard has a full queue, and must not keep the others from their logs.
            Some(remote) => (0..).map(ShardId).take(remote.shards()).for_each(|shard| {
                let _has_ended_or_is_stuck = remote.try_send(shard, Message::Stop);
            }),
            None => control.iter().for_each(ControlLink::abandon_handover),
        };
        move || deadline.watch(end_handover)
    }

    /// Waits until the broker has stopped; every log is flushed and marked clean then. Returns how
    /// many messages its shards sent to each other.
    ///
    /// # Errors
    /// The first thing that kept a shard or the metadata log from a clean stop.
    pub fn wait(self) -> Result<u64> {
        let Some((plan, shards)) = self.broker else {
            let ended = self.control.map_or(Ok(()), Control::wait);
            return self.directories.check_first().and(ended).map(|()| 0);
        };
        let outcome = shards.join();
        plan.meta.stop();
        let unclean = plan.unclean.lock().unwrap_or_else(PoisonError::into_inner).take();
        let outcome = unclean.map_or(outcome, Err);
        let ended = self.control.map_or(Ok(()), |control| control.end(outcome.is_ok()));
        self.directories.check_first().and(ended).and(outcome)?;
        Ok(plan.hops.load(Ordering::Acquire))
    }
}

/// What the ready line adds on a member of a cluster.
fn membership(image: &Image) -> String {
    match image.is_replicated() {
        true => format!(", node {} of cluster {}", image.node_id().0, image.cluster_id()),
        false => String::new(),
    }
}

fn stop_shards(remote: &Remote<Message>) {
    for shard in 0..remote.shards() {
        let shard = ShardId(u16::try_from(shard).expect("shards are bounded"));
        // A shard that has ended needs no stop.
        let _ = remote.send(shard, Message::Stop);
    }
}

/// Gives each new image to every shard.
fn publisher(
    route: Arc<Route<Arc<Image>>>,
    published: Arc<AtomicU64>,
    watch: Arc<MetadataWatch>,
) -> writer::Publish {
    Box::new(move |image| {
        published.store(image.version(), Ordering::Release);
        route.send(image.clone());
        watch.publish(image);
    })
}

fn give_to_all(remote: &Remote<Message>, image: &Arc<Image>) {
    for shard in 0..remote.shards() {
        let shard = ShardId(u16::try_from(shard).expect("shards are bounded"));
        // A shard that has ended needs no image.
        let _ = remote.send(shard, Message::Image(image.clone()));
    }
}

/// The same for all shards, which tell each other of their clients.
fn quota_settings(config: &QuotaConfig) -> quota::Settings {
    let span =
        |windows: u32, seconds: u32| quota::Span::new(windows.into(), u64::from(seconds) * 1_000);
    let random = RandomState::new();
    quota::Settings {
        span: span(config.window_num, config.window_size_seconds),
        mutation_span: span(config.controller_window_num, config.controller_window_size_seconds),
        secret: [0, 1].map(|number: u8| random.hash_one(number)),
    }
}

/// All shards' reports in one.
fn wait_ready(reports: &mpsc::Receiver<Result<Ready>>, shards: usize) -> Result<Ready> {
    let mut all = Ready { disks: Vec::new(), recovered: Recovered::default(), metrics: Vec::new() };
    for _ in 0..shards {
        let report = reports
            .recv()
            .unwrap_or_else(|_| Err(Error::new(Kind::Fatal, "a shard exited during startup")));
        let ready = report?;
        all.disks = ready.disks;
        all.recovered += ready.recovered;
        all.metrics.extend(ready.metrics);
    }
    Ok(all)
}

fn summarize(plan: &Plan, addresses: &[SocketAddr], shards: usize, disks: &[String]) -> String {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let plural = if shards == 1 { "" } else { "s" };
    let mode = if plan.config.listeners_per_core { "per-core" } else { "single" };
    let directories = plan.config.log_dirs.iter().zip(disks);
    let directories: Vec<_> =
        directories.map(|(path, disk)| format!("{} ({disk})", path.display())).collect();
    let durability = match plan.image.config().topic_defaults.flush_messages {
        0 | 1 => "acknowledged means flushed".to_owned(),
        more => format!("relaxed: flushed every {more} messages (log.flush.interval.messages)"),
    };
    format!(
        "ready on {} ({mode}), {shards} shard{plural}, data in {}, {durability}",
        addresses.join(", "),
        directories.join(", ")
    )
}

impl Plan {
    fn unclean(&self, error: Error) {
        let mut first = self.unclean.lock().unwrap_or_else(PoisonError::into_inner);
        first.get_or_insert(error);
    }

    fn report(&self, report: Result<Ready>) {
        let sender = self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        // Nobody listens only when start has failed already.
        let _ = sender.send(report);
    }
}
