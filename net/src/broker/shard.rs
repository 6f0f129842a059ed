//! The main task of one shard: open its disks and logs, serve its connections, close in order.

use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, PoisonError, atomic::Ordering},
    time::Duration,
};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Result},
    io::{
        Clock, Spawn,
        buf::Pool,
        file::RealDisk,
        race,
        runtime::{MemoryScale, RealEnv, ShardContext},
    },
    limits::{CLEAN_KEYS_MAX_BYTES, CLEAN_KEYS_MIN_BYTES},
    log::CleanerLimits,
    shard::{
        DownloadBudget, LogDirectory, Shard, ShardSetup, keep_clock_record, message::Message,
        semaphore::Semaphore, signal::Signal,
    },
};

use super::{Plan, Ready, accept, address_limit::AddressLimit, balance::Balancer};
use crate::{
    conn::{
        self, Connections,
        rebalance::{self, Rebalancer},
    },
    handler::{
        AuditTopic, Broker, DecodedRequests, DiskQueues, LoginTurns, ProducerIds, ResponseBudgets,
        Settings,
    },
    limits,
    recorder::{Recorder, Refusal},
    session::{Sessions, watch::WatchBudget},
    wire::Encoder,
};

pub(super) async fn run(context: ShardContext<Message>, plan: Arc<Plan>) {
    let (shard, disks) = match open(context, &plan).await {
        Ok(opened) => opened,
        Err(error) => return plan.report(Err(error)),
    };
    let env = shard.env().clone();
    let (recorder, metrics) = match plan.config.metrics_listener {
        Some(_) => {
            let (recorder, feed) =
                Recorder::start(&shard, plan.config.listeners.len(), plan.loads.clone());
            (recorder, vec![feed])
        }
        None => (Rc::default(), Vec::new()),
    };
    start_log_maintenance(&shard, &plan);
    env.spawn_background(super::limit_warnings::run(shard.clone()));
    let tiering = super::tiering::start(&shard, &plan);
    let broker = Rc::new(broker_of(&plan, shard.clone(), recorder));
    let connections =
        Connections::new(broker.clone(), plan.memory_scale, plan.connection_counts.clone());
    let mut rebalancer = Rebalancer::new(connections.clone());
    env.spawn(conn::sweep::run(connections.clone(), move |now_ns| rebalancer.round(now_ns)));
    env.spawn(conn::moves::receive(connections.clone()));
    env.spawn(rebalance::force_moves(connections.clone()));
    if broker.quorum.is_some() {
        env.spawn(ProducerIds::keep_reserved(broker.clone()));
    }
    let recovered = shard.counters().recovered;
    plan.report(Ok(Ready { disks, recovered, metrics }));
    let listed = Rc::new(Signal::default());
    env.spawn(list_partitions(shard.clone(), listed.clone()));
    race(until_online(&shard, &plan), shard.stopped()).await;
    let audit = AuditTopic::new(broker.clone(), plan.security.audit().clone());
    let audit = (shard.id().0 == 0).then(|| Rc::new(audit));
    if let Some(audit) = audit.clone() {
        let is_wanted = plan.config.metrics.console_changes;
        env.spawn(async move { Box::pin(audit.run(is_wanted)).await });
        race(Box::pin(shard.forget_lost_share_offsets()), shard.stopped()).await;
        race(Box::pin(crate::handler::store_decoy_secrets(&broker)), shard.stopped()).await;
        start_accepting(&broker, &plan);
        if let Some(queue) = plan.schemas.clone() {
            let broker = broker.clone();
            env.spawn(async move { queue.serve(broker).await });
        }
    }
    let limit = AddressLimit::new(plan.address_counts.clone());
    race(serve(&broker, &connections, limit), shard.stopped()).await;
    let finish = async {
        race(drain(&shard, &connections, audit.as_deref()), env.sleep(limits::DRAIN_DEADLINE))
            .await;
        if let Some(tiering) = tiering {
            super::tiering::stop(&env, &plan, tiering).await;
        }
    };
    race(finish, env.sleep(plan.deadline.left_for_others())).await;
    close(&shard, &plan, &listed).await;
}

/// Closes the logs, after the list of partitions is `listed`.
async fn close(shard: &Shard<RealEnv>, plan: &Plan, listed: &Signal) {
    let env = shard.env();
    race(listed.wait(), env.sleep(limits::DRAIN_DEADLINE)).await;
    let closed = race(shard.close(), env.sleep(plan.deadline.left())).await;
    plan.hops.fetch_add(shard.counters().hops, Ordering::AcqRel);
    match closed {
        Some(Ok(())) => {}
        Some(Err(error)) => plan.unclean(Error::new(
            error.kind(),
            format!("unclean shutdown, the next startup will run recovery: {error}"),
        )),
        None => plan.unclean(plan.deadline.missed()),
    }
}

async fn list_partitions(shard: Shard<RealEnv>, ended: Rc<Signal>) {
    shard.run_partition_list().await;
    ended.fire();
}

/// A broker that is still fenced would give errors that clients do not retry. As in Kafka, their
/// connections wait in the listen backlog instead.
async fn until_online(shard: &Shard<RealEnv>, plan: &Plan) {
    while shard.image().version() < plan.online_version.load(Ordering::Acquire) {
        shard.env().sleep(limits::STARTUP_POLL).await;
    }
}

fn start_accepting(broker: &Broker, plan: &Plan) {
    let sockets = std::mem::take(&mut *plan.sockets.lock().unwrap_or_else(PoisonError::into_inner));
    let (shard, rate) = (&broker.shard, accept::CreationRate::default());
    let own_rates =
        Vec::from_iter(plan.config.listeners.iter().map(|_| accept::CreationRate::default()));
    for (node, listeners) in (0..).zip(sockets) {
        let shards = plan.nodes.shards_at(node, shard.count());
        let is_round_robin = plan.config.connection_moves().is_round_robin;
        let balancer = Balancer::among(shards, plan.loads.clone()).in_turn_if(is_round_robin);
        let balancer = Rc::new(RefCell::new(balancer));
        for (index, listener) in listeners.into_iter().enumerate() {
            let (shards, recorder) = (balancer.clone(), broker.recorder.clone());
            let rates = [rate.clone(), own_rates[index].clone()];
            let task = accept::run(shard.clone(), listener, index, shards, rates, recorder);
            shard.env().spawn(task);
        }
    }
}

/// Starts retention, compaction, scrubbing and the care of the reserve files.
fn start_log_maintenance(shard: &Shard<RealEnv>, plan: &Plan) {
    let (config, scale) = (&plan.config, plan.memory_scale);
    let (env, shards) = (shard.env(), shard.count());
    // On a cluster member, the control thread does this.
    if plan.member.is_none() && shard.id().0 == 0 {
        env.spawn_background(super::sickness::keep_reserves(env.clone(), config.log_dirs.clone()));
    }
    if shard.id().0 == 0 {
        env.spawn_background(keep_clock_record(shard.clone(), plan.last_run.clone()));
    }
    let interval = Duration::from_millis(config.log_retention_check_interval_ms);
    env.spawn_background(shard.clone().run_maintenance(interval));
    if config.log_cleaner_enable {
        env.spawn_background(shard.clone().run_cleaner(move |config| {
            let backoff = Duration::from_millis(config.log_cleaner_backoff_ms);
            (backoff, cleaner_limits(config, shards, scale))
        }));
    }
    let interval = Duration::from_millis(config.scrub_interval_ms);
    if !config.is_set("millrace.scrub.bytes.per.second") {
        env.spawn_background(plan.scrubber.clone().run(shard.clone(), interval));
    } else if config.scrub_bytes_per_second > 0 {
        let rate = config.scrub_bytes_per_second as f64;
        env.spawn_background(shard.clone().run_scrubber(interval, rate));
    }
}

async fn open(
    context: ShardContext<Message>,
    plan: &Plan,
) -> Result<(Shard<RealEnv>, Vec<String>)> {
    let mut directories = Vec::with_capacity(plan.config.log_dirs.len());
    let mut disks = Vec::with_capacity(plan.config.log_dirs.len());
    for (path, health) in plan.config.log_dirs.iter().zip(&plan.health) {
        let disk = RealDisk::open(path)
            .await
            .map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        disks.push(disk.describe().to_owned());
        let (env, pool) = (&context.env, &context.pool);
        let directory = LogDirectory::new(env, pool, path.clone(), disk, health.clone());
        if let Some(budget) = &plan.cache {
            directory.enable_record_cache(budget.clone());
        }
        if let Some(last) = &plan.last_run {
            directory.resume_clock(last, plan.config.clock_grace_ms());
        }
        directories.push(directory);
    }
    // Other shards wait for the one that creates a journal, so this one must not give up later.
    for (directory, options) in directories.iter().zip(&plan.journals) {
        directory.enable_journals(options.clone());
    }
    let replication =
        plan.member.as_ref().map(|(control, _)| control.replication(&context.env, &context.pool));
    let ShardContext { id, count, pool, mesh, env } = context;
    let count = u16::try_from(count).expect("shards are bounded");
    let mut setup = ShardSetup::new(id, count, env, pool, directories, plan.image.clone());
    setup.absent = plan.meta.absent_directories().to_vec();
    setup.offline = plan.offline.clone();
    setup.groups = plan.config.groups.coordinator;
    setup.memory_bytes = plan.memory_bytes;
    setup.quotas = plan.quotas;
    setup.rates = plan.rates.clone();
    setup.disk_use = plan.disk_use.clone();
    let shard = Box::pin(Shard::start(setup, mesh, replication)).await;
    if let Some(((control, _), vitals)) = plan.member.as_ref().zip(shard.vitals()) {
        control.watch(vitals);
    }
    race(shard.faults_reported(), shard.stopped()).await;
    Ok((shard, disks))
}

/// The number of parts into which the budget of `setting` is divided. A value that an operator has
/// set bounds the whole node. A default grows with the host, because its parts would become tiny.
fn parts_of(config: &BrokerConfig, setting: &str, shards: u16) -> u16 {
    if config.is_set(setting) { shards } else { shards.min(limits::DEFAULT_BUDGET_PARTS_MAX) }
}

/// The fetch sessions of all shards together.
fn session_slots(config: &BrokerConfig, shards: u16) -> usize {
    let parts = parts_of(config, "max.incremental.fetch.session.cache.slots", shards);
    config.fetch_session_slots.div_ceil(parts.into()).saturating_mul(shards.into())
}

/// What the cleaner of one of `shards` may use. The rate is that of all cleaners together.
fn cleaner_limits(config: &BrokerConfig, shards: u16, scale: MemoryScale) -> CleanerLimits {
    const SETTING: &str = "log.cleaner.dedupe.buffer.size";
    let mut total_bytes = config.log_cleaner_dedupe_buffer_size;
    if !config.is_set(SETTING) {
        total_bytes = scale.apply(usize::try_from(total_bytes).unwrap_or(usize::MAX)) as u64;
    }
    let keys_bytes = total_bytes / u64::from(parts_of(config, SETTING, shards));
    CleanerLimits {
        keys_bytes: keys_bytes.clamp(CLEAN_KEYS_MIN_BYTES, CLEAN_KEYS_MAX_BYTES),
        load_factor: config.log_cleaner_io_buffer_load_factor,
        bytes_per_second: config.log_cleaner_io_max_bytes_per_second,
    }
}

fn broker_of(plan: &Plan, shard: Shard<RealEnv>, recorder: Rc<Recorder>) -> Broker {
    let (config, scale) = (&plan.config, plan.memory_scale);
    let forever = Duration::from_secs(u64::from(u32::MAX));
    let settings = Settings {
        frame_cap_bytes: config.socket_request_max_bytes,
        idle_timeout: config.connections_max_idle_ms.map_or(forever, Duration::from_millis),
        fetch_max_bytes: config.fetch_max_bytes,
        auto_create_topics: config.auto_create_topics_enable,
    };
    let slots = session_slots(config, shard.count());
    let sessions = Sessions::new(shard.id(), shard.count(), slots).scaled(scale);
    let responses = Pool::new(scale.apply(limits::ANSWER_BUDGET_BYTES));
    let changes = limits::TOPICS_CHANGED_PER_NODE / usize::from(shard.count());
    Broker {
        started_ns: shard.env().monotonic_ns(),
        responses: ResponseBudgets::new(shard.pool()),
        shard,
        meta: plan.meta.clone(),
        published: plan.published.clone(),
        quorum: plan.member.as_ref().map(|(_, status)| status.clone()),
        config: config.clone(),
        settings,
        encoder: RefCell::new(Encoder::for_answers(responses)),
        disk_queues: DiskQueues::default(),
        long_frames: Semaphore::new(limits::LONG_FRAMES_BYTES_PER_SHARD),
        decoded: DecodedRequests::scaled(scale),
        share_downloads: DownloadBudget::new(scale.apply(limits::SHARE_DOWNLOAD_BYTES_PER_SHARD)),
        watch_budget: WatchBudget::new(scale.apply(limits::WATCH_BYTES_PER_SHARD)),
        describing: Semaphore::new(1),
        changing: Semaphore::new(changes.max(1)),
        wide_responses: Default::default(),
        deleting: Semaphore::new(limits::DELETING_PER_SHARD),
        sessions: RefCell::new(sessions),
        producer_ids: ProducerIds::default(),
        dead_letter_topics: RefCell::default(),
        nodes: plan.nodes.clone(),
        recorder,
        loads: plan.loads.clone(),
        topics: Default::default(),
        listeners: plan.security.listeners().to_vec(),
        logins: LoginTurns::default(),
    }
}

/// Serves connections until the shard is told to stop.
async fn serve(broker: &Rc<Broker>, connections: &Rc<Connections>, mut limit: AddressLimit) {
    let env = broker.shard.env();
    while let Some(arrival) = broker.shard.next_connection().await {
        // Over a limit, dropping the socket closes it.
        let (seat, image) = (broker.loads.seat(broker.shard.id()), broker.image());
        let (address, config) = (arrival.accepted.peer().ip(), image.config());
        // As in Kafka (KIP-402), clients cannot lock the operator out of the inter-broker listener.
        let is_exempt = broker.config.listeners.len() > 1
            && arrival.listener == broker.config.inter_broker_index();
        let node_limit = if is_exempt { usize::MAX } else { config.max_connections };
        let Some(on_node) = connections.take_place(node_limit) else {
            broker.recorder.refused(Refusal::ConnectionLimit, address, env.monotonic_ns());
            continue;
        };
        if let Some(place) = limit.take(config.connection_limits(), address).await {
            let places = Box::new((place, on_node));
            env.spawn(conn::serve(connections.clone(), arrival, Some(seat), places));
        } else {
            broker.recorder.refused(Refusal::AddressLimit, address, env.monotonic_ns());
        }
    }
}

/// Lets the connections finish the requests that they have read, and writes their audit events.
async fn drain(shard: &Shard<RealEnv>, connections: &Connections, audit: Option<&AuditTopic>) {
    while connections.is_busy() {
        shard.env().sleep(limits::DRAIN_INTERVAL).await;
    }
    if let Some(audit) = audit {
        audit.finish().await;
    }
    // Other shards may still ask for this one's partitions until they have drained too.
    shard.drained_everywhere().await;
}

#[cfg(test)]
mod tests {
    use millrace_engine::config::Sources;

    use super::*;

    /// The session slots and the MiB for the keys of compaction that one of `shards` gets.
    fn budgets(settings: &[&str], shards: u16) -> (usize, u64) {
        let set = settings.iter().map(|it| (*it).to_owned()).collect();
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
        let keys_bytes = cleaner_limits(&config, shards, MemoryScale::default()).keys_bytes;
        (session_slots(&config, shards) / usize::from(shards), keys_bytes >> 20)
    }

    #[test]
    fn default_budgets_grow_with_the_shards_and_explicit_ones_bound_the_node() {
        assert_eq!(budgets(&[], 1), (1_000, 128));
        assert_eq!([2, 64, 256].map(|shards| budgets(&[], shards)), [(500, 64); 3]);
        let slots = "max.incremental.fetch.session.cache.slots=640";
        assert_eq!(budgets(&[slots, "log.cleaner.dedupe.buffer.size=268435456"], 64), (10, 4));
    }
}
