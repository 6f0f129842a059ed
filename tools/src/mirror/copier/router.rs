//! Follows the topics and leaders of both clusters, and gives each partition to a lane.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, MirrorState},
    error::{ClientError, Result},
    mirror::{Append, Leader},
};

use super::{
    context::{Context, Route},
    creation::Creation,
    lane::{Assignment, Lane},
    standby,
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        checkpoints::Key,
        inventory::{Inventory, TopicStatus, other_cluster, tombstone_retentions},
        selection::Selection,
        sync::Exposure,
    },
};

/// How often metadata is read, and how often at most while lanes have errors.
const INTERVAL: Duration = Duration::from_secs(2);
const INTERVAL_MIN: Duration = Duration::from_millis(200);

/// Few brokers get several lanes each, because one connection uses one core of a broker.
const LANES_MIN: usize = 4;

/// This bounds the size of a request.
const PARTITIONS_PER_LANE: usize = 2_000;

/// The addresses of a source broker and a target broker.
type Brokers = (Arc<str>, Arc<str>);

pub(crate) struct Router {
    context: Arc<Context>,
    source: Admin,
    target: Admin,
    selection: Selection,
    replication_factor: Option<i16>,
    /// Whether topics must keep the protection of their ACLs.
    has_acls: bool,
    /// The topics that would lose it, with the reasons.
    exposed: BTreeMap<String, String>,
    /// For each topic, its `delete.retention.ms` on the source if it is compacted.
    tombstones: BTreeMap<String, Result<Option<i64>>>,
    /// False during an early pass for new leaders, which leaves out what can wait.
    is_periodic: bool,
    lanes: BTreeMap<(Brokers, usize), Lane>,
}

impl Router {
    pub(crate) fn new(
        context: Arc<Context>,
        (source, target): (Admin, Admin),
        selection: Selection,
        replication_factor: Option<i16>,
        has_acls: bool,
    ) -> Self {
        let (tombstones, lanes) = Default::default();
        Self {
            context,
            source,
            target,
            selection,
            replication_factor,
            has_acls,
            exposed: BTreeMap::new(),
            tombstones,
            is_periodic: true,
            lanes,
        }
    }

    /// Makes passes until the copier ends.
    pub(crate) fn run(mut self) {
        let (mut passed_at, mut pause) = (Instant::now(), INTERVAL_MIN);
        loop {
            thread::sleep(pause);
            if self.context.has_ended() {
                return;
            }
            let is_requested = self.context.take_metadata_request();
            pause = if is_requested { (pause * 3 / 2).min(INTERVAL / 2) } else { INTERVAL_MIN };
            self.is_periodic = passed_at.elapsed() >= INTERVAL;
            if is_requested || self.is_periodic {
                let began = Instant::now();
                if let Err(failure) = self.pass(false) {
                    self.context.retries.report("refresh the metadata", &failure);
                }
                // A large cluster is asked less often.
                thread::sleep(began.elapsed().min(INTERVAL));
            }
            if self.is_periodic {
                passed_at = Instant::now();
            }
        }
    }

    /// Reads both clusters' metadata, creates what is missing, and updates the lanes.
    pub(crate) fn pass(&mut self, retries_stopped: bool) -> Outcome {
        let mut inventory = self.read_inventory()?;
        let admins = (&mut self.source, &mut self.target);
        match standby::attach_returned(admins, &inventory, &self.selection) {
            Ok(false) => {}
            Ok(true) => inventory = self.read_inventory()?,
            Err(error) => {
                self.context.retries.report("follow the topics that have returned", &error)
            }
        }
        self.find_exposed(&inventory)?;
        let exposed = &self.exposed;
        let (source, target, replication_factor) =
            (&mut self.source, &mut self.target, self.replication_factor);
        let errors =
            Creation { source, target, inventory: &inventory, replication_factor, exposed }
                .run(&self.selection);
        if errors.is_some() {
            inventory = self.read_inventory()?;
        }
        let mut topics = inventory.topics(&self.selection);
        topics.retain(|_, it| it.copy().is_none_or(|it| it.mirror.state == MirrorState::Copying));
        let copied = topics.iter().filter(|it| matches!(it.1, TopicStatus::Mirrored(_)));
        let copied = Vec::from_iter(copied.map(|it| *it.0));
        let is_known = |name: &&str| self.tombstones.get(*name).is_some_and(Result::is_ok);
        if self.is_periodic || errors.is_some() || !copied.iter().all(is_known) {
            match tombstone_retentions(&mut self.source, &copied) {
                Ok(tombstones) => self.tombstones = tombstones,
                Err(error) if self.tombstones.is_empty() => return Err(error.into()),
                Err(error) => self.context.retries.report("read the source's settings", &error),
            }
        }
        let partitions = self.classify(&inventory, &topics, &errors.unwrap_or_default());
        let table = self.context.table().next(
            &mut self.target,
            inventory.mirrors(),
            partitions,
            retries_stopped,
        )?;
        for (key, progress) in table.partitions() {
            let recreated =
                topics.get(&*key.0).filter(|it| matches!(it, TopicStatus::Recreated(_)));
            if let Some(reason) = recreated.and_then(TopicStatus::problem) {
                progress.stop(reason);
            }
        }
        self.context.set_table(table);
        self.route(&inventory)
    }

    /// A copy can be read at once, so a topic is not copied while the target would not protect it.
    fn find_exposed(&mut self, inventory: &Inventory) -> Result<()> {
        let topics = inventory.topics(&self.selection);
        let has_new = topics.values().any(|it| matches!(it, TopicStatus::Absent(_)));
        if !self.has_acls || !(self.is_periodic || has_new) {
            return Ok(());
        }
        let allows_everyone = inventory.mirrors().allows_everyone_without_acl;
        let exposure = match Exposure::read((&mut self.source, &mut self.target), allows_everyone) {
            Err(error) if error.is_retriable() => return Err(error),
            exposure => exposure,
        };
        let reason = |name: &str| match &exposure {
            Ok(exposure) => exposure.as_ref()?.of_topic(name),
            Err(error) => Some(error.to_string()),
        };
        let exposed = topics.into_keys().filter_map(|it| Some((it.to_owned(), reason(it)?)));
        self.exposed = exposed.collect_map();
        Ok(())
    }

    /// Blocks all partitions and fails if another cluster responds at the source's address.
    fn read_inventory(&mut self) -> Outcome<Inventory> {
        let inventory = Inventory::of(&mut self.source, &mut self.target)?;
        let Some(found) = inventory.source_id().filter(|it| *it != self.context.source_id) else {
            return Ok(inventory);
        };
        self.lanes.clear();
        let (table, reason) = (self.context.table(), other_cluster(&self.context.source_id, found));
        let keys = Vec::from_iter(table.partitions().keys().cloned());
        let blocked = keys.iter().map(|key| (key.clone(), reason.clone())).collect_map();
        self.context.set_table(table.next(
            &mut self.target,
            inventory.mirrors(),
            (keys, blocked),
            false,
        )?);
        self.route(&inventory)?;
        Err(Failure::line(reason))
    }

    /// The partitions that the target has a copy of, and those that cannot be copied.
    fn classify(
        &self,
        inventory: &Inventory,
        topics: &BTreeMap<&str, TopicStatus<'_>>,
        errors: &BTreeMap<String, ClientError>,
    ) -> (Vec<Key>, BTreeMap<Key, String>) {
        let (mut keys, mut blocked) = (Vec::new(), BTreeMap::new());
        for (&name, status) in topics {
            let unreadable = self.tombstones.get(name).and_then(|it| it.as_ref().err());
            let unreadable = unreadable.filter(|it| !it.is_retriable());
            let problem = status
                .problem()
                .or(self.exposed.get(name).cloned())
                .or(unreadable.map(|it| format!("cannot read its settings on the source: {it}")));
            for key in inventory.keys(name) {
                let exists = status.copy().is_some_and(|it| key.1 < it.partitions);
                let problem = problem.clone().or_else(|| match exists {
                    true if key.1 < inventory.source_partitions(name) => None,
                    true => Some("the source has no such partition".to_owned()),
                    false => Some(format!("cannot create it on the target: {}", errors.get(name)?)),
                });
                blocked.extend(problem.map(|it| (key.clone(), it)));
                keys.extend(exists.then_some(key));
            }
        }
        (keys, blocked)
    }

    fn route(&mut self, inventory: &Inventory) -> Outcome {
        let table = self.context.table();
        let mut routes = BTreeMap::<Brokers, Vec<Route>>::new();
        let mut stopped = BTreeMap::<Arc<str>, Vec<Append>>::new();
        for (key, progress) in table.partitions() {
            let copy = &inventory.mirrors().topics[&*key.0];
            let first_epoch = copy.mirror.first_epoch;
            let source = inventory.source().and_then(|it| Leader::of(it, key));
            let target = Leader::of(inventory.target(), key).filter(|it| it.topic_id == copy.id);
            match (source, target, self.tombstones.get(&*key.0)) {
                (_, Some(target), _) if progress.is_stopped() || table.is_blocked(key) => {
                    let append = Append::new(&target, first_epoch).stopped();
                    stopped.entry(target.address).or_default().push(append);
                }
                (Some(source), Some(target), Some(&Ok(tombstone_ms))) => {
                    let brokers = (source.address.clone(), target.address.clone());
                    let route = Route {
                        source,
                        target,
                        first_epoch,
                        tombstone_ms,
                        progress: progress.clone(),
                    };
                    routes.entry(brokers).or_default().push(route);
                }
                _ => {
                    progress.interrupt(None);
                    self.context.request_metadata();
                }
            }
        }
        self.assign(routes)?;
        for (address, appends) in stopped.into_iter().filter(|_| self.is_periodic) {
            if let Err(error) = self.report_stopped(&address, appends) {
                self.context.retries.report("report stopped partitions to the target", &error);
            }
        }
        Ok(())
    }

    fn assign(&mut self, routes: BTreeMap<Brokers, Vec<Route>>) -> Outcome {
        let lanes_per_pair = LANES_MIN / routes.len().max(1);
        let mut assigned = BTreeMap::<_, Vec<Route>>::new();
        for (brokers, routes) in routes {
            let count = lanes_per_pair.max(routes.len().div_ceil(PARTITIONS_PER_LANE));
            for route in routes {
                // A partition keeps its lane when other topics come and go.
                let Leader { topic_id, partition, .. } = route.target;
                let place = usize::from(topic_id.0[15]) + usize::try_from(partition).unwrap_or(0);
                assigned.entry((brokers.clone(), place % count)).or_default().push(route);
            }
        }
        self.lanes.retain(|id, _| assigned.contains_key(id));
        let fetch_bytes = self.context.budget.fetch_bytes(assigned.len());
        for (id, routes) in assigned {
            let lane = match self.lanes.entry(id) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(
                    Lane::spawn(self.context.clone())
                        .map_err(|it| Failure::line(format!("cannot start a thread: {it}")))?,
                ),
            };
            lane.assign(Assignment { routes, fetch_bytes });
        }
        Ok(())
    }

    /// Tells a target broker which partitions are stopped, for its metrics and the alert.
    fn report_stopped(&self, address: &str, mut appends: Vec<Append>) -> Result<()> {
        let mut connection = self.context.sides.target.with_timeout(2_000).connect(address)?;
        while !appends.is_empty() {
            let some = appends.split_off(appends.len().saturating_sub(PARTITIONS_PER_LANE));
            let sent = connection.send_append(some, INTERVAL)?;
            connection.receive_append(sent)?;
        }
        Ok(())
    }
}
