//! Asks a cluster and each of its brokers how they are. A silent node costs one timeout, because
//! the nodes are asked in parallel and each over its own connection.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::{Arc, mpsc},
    thread,
};

use millrace_engine::types::{
    LimitUse, LogFault, SetAsideUsage, StalledQueue, TierStatus, lean::LeanCollect,
};

use crate::{
    client::{
        admin::{Admin, ConfigEntry, LeaderlessPartitions, LogDir, Quorum, Resource},
        config::ClientConfig,
        error::{ClientError, Kind, Result},
        links::{Links, bootstrap},
        security::ClientSecurity,
    },
    layout::Layout,
};

/// The most brokers that are asked at a time.
const PARALLEL_MAX: usize = 64;

/// What a broker has said about its log directories, its bucket, its queues and its limits.
pub struct Disks {
    /// The nodes whose clocks differ from its time, and by how many milliseconds.
    pub clocks: Vec<(i32, i64)>,
    pub settings: Vec<ConfigEntry>,
    pub log_dirs: Vec<LogDir>,
    pub slow_dirs: Vec<String>,
    pub faults: Vec<(String, i32, LogFault)>,
    pub set_aside: Vec<(String, SetAsideUsage)>,
    pub bucket: TierStatus,
    pub stalls: Vec<StalledQueue>,
    pub limits: Vec<LimitUse>,
    pub audit_delay: std::time::Duration,
}

/// What the cluster has said at one moment.
pub struct Survey {
    pub layout: Layout,
    /// `None` if the cluster has no such API, as with ZooKeeper.
    pub quorum: Option<Result<Quorum>>,
    /// The log directories of each online broker.
    pub brokers: BTreeMap<i32, Result<Disks>>,
    /// `min.insync.replicas` of under-replicated topics, as far as it is known.
    pub in_sync_min: BTreeMap<Arc<str>, usize>,
    pub leaderless: LeaderlessPartitions,
    /// Why parts of the metadata are missing.
    pub gaps: Vec<ClientError>,
}

/// Takes surveys of one cluster.
#[derive(Clone)]
pub struct Surveyor {
    config: ClientConfig,
    security: ClientSecurity,
    routes: HashMap<String, String>,
    waits_for_election: bool,
}

impl Surveyor {
    /// A node counts as silent if it takes over `timeout_ms` for a response.
    pub fn new(mut config: ClientConfig, security: ClientSecurity, timeout_ms: u64) -> Self {
        (config.request_timeout_ms, config.connection_setup_timeout_ms) = (timeout_ms, timeout_ms);
        // Kafka names a random broker for admin requests, so there must be time for a second one.
        config.default_api_timeout_ms = timeout_ms.saturating_mul(2);
        Self { config, security, routes: HashMap::new(), waits_for_election: true }
    }

    /// A broker reaches itself by [`Links::with_routes`]. It waits for no election, because it
    /// notices the end of one, and takes another survey then.
    pub(crate) fn inside_broker(self, routes: HashMap<String, String>) -> Self {
        Self { routes, waits_for_election: false, ..self }
    }

    /// Fails if no broker describes the cluster, or if a login or a permission is missing.
    pub(super) fn survey(&self) -> Result<Survey> {
        let mut admin = self.connect_to_any()?;
        let (cluster, mut gaps) = (admin.describe_cluster()?, Vec::new());
        let fenced = if_supported(admin.fenced_brokers()).transpose()?.unwrap_or_default();
        let settings = admin.describe_configs(&Resource::AllBrokers, None)?;
        let quorum = if_supported(match self.waits_for_election {
            true => admin.describe_quorum_without_leader(),
            false => admin.describe_quorum_now(),
        });
        let has_leader = has_controller(quorum.as_ref());
        let quorum = quorum.map(unless_denied).transpose()?;
        // Kafka's brokers forward this request to the controller.
        let moving = has_leader.then(|| unless_denied(admin.reassignments())).transpose()?;
        let moving = moving.and_then(|it| it.map_err(|error| gaps.push(error)).ok());
        let metadata = admin.metadata(None)?;
        gaps.extend(metadata.topics.values().find_map(|topic| topic.failure()));
        // The verdicts only explain a problem that is reported without them too.
        let leaderless = admin.leaderless(&metadata).unwrap_or_default();
        let layout = Layout::new(cluster, fenced, &settings)
            .with_partitions(moving.unwrap_or_default(), metadata);
        let in_sync_min = in_sync_min(&mut admin, &layout);
        let brokers = self.ask_brokers(&layout)?;
        let dirs = brokers.values().flatten().flat_map(|it| &it.log_dirs);
        gaps.extend(layout.hidden_topic(&mut admin, dirs));
        Ok(Survey { brokers, layout, quorum, in_sync_min, leaderless, gaps })
    }

    fn connect(&self, address: String) -> Result<Admin> {
        let mut config = self.config.clone();
        config.bootstrap_servers = address;
        let links = Links::secured(config, &self.security);
        Admin::connect_through(links.with_routes(self.routes.clone()))
    }

    /// Takes the bootstrap server that responds first. The other attempts end at their timeouts.
    fn connect_to_any(&self) -> Result<Admin> {
        let mut errors = Vec::new();
        for addresses in bootstrap(&self.config.bootstrap_servers)?.chunks(PARALLEL_MAX) {
            let (sender, attempts) = mpsc::sync_channel(addresses.len());
            for address in addresses {
                let (this, sender, address) = (self.clone(), sender.clone(), (*address).to_owned());
                let attempt = move || drop(sender.send(this.connect(address)));
                thread::Builder::new().spawn(attempt).map_err(|error| no_thread(&error))?;
            }
            drop(sender);
            for attempt in attempts {
                match attempt {
                    Ok(admin) => return Ok(admin),
                    Err(error) => errors.push(error),
                }
            }
        }
        // A refused login says more than a node that is down.
        Err(errors.into_iter().min_by_key(ClientError::is_retriable).expect("an address"))
    }

    fn ask_brokers(&self, layout: &Layout) -> Result<BTreeMap<i32, Result<Disks>>> {
        let online: Vec<_> = layout.nodes.iter().filter(|(_, node)| node.is_online).collect();
        let mut brokers = BTreeMap::new();
        for some in online.chunks(PARALLEL_MAX) {
            let responses = thread::scope(|scope| -> Result<Vec<_>> {
                let threads = some.iter().map(|&(id, node)| {
                    let ask = move || disks(&mut self.connect(node.broker.address())?, *id);
                    thread::Builder::new().spawn_scoped(scope, ask).map_err(|it| no_thread(&it))
                });
                let threads = threads.collect::<Result<Vec<_>>>()?.into_iter();
                Ok(threads.map(|it| it.join().expect("a client does not panic")).collect())
            })?;
            for ((id, _), response) in some.iter().zip(responses) {
                brokers.insert(**id, unless_denied(response)?);
            }
        }
        Ok(brokers)
    }
}

/// A broker takes surveys too, and must not panic at its limit of threads.
fn no_thread(error: &io::Error) -> ClientError {
    ClientError::invalid(format!("cannot start a thread: {error}"))
}

fn disks(admin: &mut Admin, id: i32) -> Result<Disks> {
    let log_dirs = admin.log_dirs(id)?;
    let slow_dirs = if_supported(admin.slow_log_dirs(id)).transpose()?.unwrap_or_default();
    let faults = if_supported(admin.faulty_logs(id)).transpose()?.unwrap_or_default();
    let set_aside = if_supported(admin.set_aside_usage(id)).transpose()?.unwrap_or_default();
    let bucket = if_supported(admin.tier_status(id)).transpose()?.flatten().unwrap_or_default();
    let stalls = if_supported(admin.stalled_queues(id)).transpose()?.unwrap_or_default();
    let clocks = if_supported(admin.clock_differences(id)).transpose()?.unwrap_or_default();
    let limits = if_supported(admin.limit_use(id)).transpose()?.unwrap_or_default();
    let audit_delay = if_supported(admin.audit_delay(id)).transpose()?.unwrap_or_default();
    // They only lead to notes, and hosted services may refuse to show them.
    let settings = admin.describe_configs(&Resource::Broker(id), None).unwrap_or_default();
    Ok(Disks {
        clocks,
        settings,
        log_dirs,
        slow_dirs,
        faults,
        set_aside,
        bucket,
        stalls,
        limits,
        audit_delay,
    })
}

/// A cluster that does not describe its quorum is taken to have a controller.
pub(super) fn has_controller(quorum: Option<&Result<Quorum>>) -> bool {
    quorum.is_none_or(|it| it.as_ref().is_ok_and(|it| it.leader_id >= 0))
}

/// `None` if the broker is too old for the request.
fn if_supported<T>(response: Result<T>) -> Option<Result<T>> {
    // A field that the common version lacks makes a request invalid.
    let is_unsupported = |it: &ClientError| it.kind() == Kind::Invalid || it.is_unsupported_api();
    (!response.as_ref().is_err_and(is_unsupported)).then_some(response)
}

/// A missing permission ends the survey. Any other error is a finding.
fn unless_denied<T>(response: Result<T>) -> Result<Result<T>> {
    match response {
        Err(error) if error.is_authorization_failure() => Err(error),
        response => Ok(response),
    }
}

/// This only tells how bad a problem is, so errors are ignored.
fn in_sync_min(admin: &mut Admin, layout: &Layout) -> BTreeMap<Arc<str>, usize> {
    let short = layout.partitions.iter().filter(|(_, it)| it.isr.len() < it.replicas.len());
    let mut topics: Vec<_> = short.map(|(id, _)| &*id.0).collect();
    topics.dedup();
    let found = admin.topic_configs(&topics, Some(&["min.insync.replicas"]), None);
    let read = |(topic, entries): (String, Result<Vec<ConfigEntry>>)| {
        Some((topic.into(), entries.ok()?.first()?.value.as_ref()?.parse().ok()?))
    };
    found.unwrap_or_default().into_iter().filter_map(read).collect_map()
}
