//! What every part of a shard needs: its clock, buffers, disks, metadata and postbox.

pub(super) mod at_start;
pub(super) mod disk_use;
pub(super) mod handovers;
pub(super) mod log_directory;

use std::{
    cell::{Cell, Ref, RefCell},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use self::{
    at_start::AtStart, disk_use::DiskUse, handovers::HandoverState, log_directory::LogDirectory,
};
use crate::{
    config::ExpiryFloor,
    io::{
        Env,
        buf::Pool,
        rates::{NodeRates, Traffic},
    },
    limits::RATE_CHECK_INTERVAL,
    meta::{Directory, Image},
    shard::{messaging::postbox::Postbox, sync::signal::Signal, values::activity::Activity},
    types::{ShardId, TopicPartition},
};

/// The resources of one shard. It knows nothing of partitions, coordinators or replication.
pub(super) struct Context<E: Env> {
    id: ShardId,
    env: E,
    pool: Pool,
    postbox: Rc<Postbox<E>>,
    directories: Vec<LogDirectory<E>>,
    at_start: AtStart,
    image: RefCell<Arc<Image>>,
    stop: Signal,
    activity: Cell<Activity>,
    rates: NodeRates,
    disk_use: DiskUse,
    expiry_floor: Cell<ExpiryFloor>,
    handovers: HandoverState,
}

impl<E: Env> Context<E> {
    pub(super) fn new(
        id: ShardId,
        env: E,
        pool: Pool,
        postbox: Rc<Postbox<E>>,
        directories: Vec<LogDirectory<E>>,
        absent: Vec<Directory>,
        image: Arc<Image>,
    ) -> Self {
        assert!(!directories.is_empty(), "there is a disk");
        let (at_start, image) = (AtStart::new(absent, &image), RefCell::new(image));
        let (stop, activity, rates, disk_use, expiry_floor) = Default::default();
        Self {
            id,
            env,
            pool,
            postbox,
            directories,
            at_start,
            image,
            stop,
            activity,
            rates,
            disk_use,
            expiry_floor,
            handovers: HandoverState::default(),
        }
    }

    /// Makes the background transfers of this shard and its disks count against `rates`, and its
    /// partitions in `disk_use`.
    pub(super) fn sharing(self, rates: NodeRates, disk_use: DiskUse) -> Self {
        self.directories.iter().for_each(|it| it.volume.share_rates(rates.clone()));
        Self { rates, disk_use, ..self }
    }

    /// Waits for the turn of `bytes` within the node's limit on this kind of traffic. It takes a
    /// new turn if the rate changes meanwhile.
    pub(super) async fn pace(
        &self,
        traffic: Traffic,
        bytes: usize,
        bytes_per_second: impl Fn() -> u64,
    ) {
        let (mut reserved_at, mut turn_ns) = (None, 0);
        loop {
            let (rate, now_ns) = (bytes_per_second(), self.env.monotonic_ns());
            if reserved_at.replace(rate) != Some(rate) {
                turn_ns = self.rates.of(traffic).reserve(bytes, rate as f64, now_ns).start;
            }
            if turn_ns <= now_ns {
                return;
            }
            self.env.sleep(Duration::from_nanos(turn_ns - now_ns).min(RATE_CHECK_INTERVAL)).await;
        }
    }

    pub(super) fn rates(&self) -> &NodeRates {
        &self.rates
    }

    pub(super) fn id(&self) -> ShardId {
        self.id
    }

    pub(super) fn env(&self) -> &E {
        &self.env
    }

    pub(super) fn pool(&self) -> &Pool {
        &self.pool
    }

    pub(super) fn postbox(&self) -> &Rc<Postbox<E>> {
        &self.postbox
    }

    pub(super) fn directories(&self) -> &[LogDirectory<E>] {
        &self.directories
    }

    pub(super) fn at_start(&self) -> &AtStart {
        &self.at_start
    }

    /// The metadata that requests see.
    pub(super) fn image(&self) -> Ref<'_, Arc<Image>> {
        self.image.borrow()
    }

    /// Replaces the metadata, and returns the previous image.
    pub(super) fn replace_image(&self, image: Arc<Image>) -> Arc<Image> {
        assert!(image.version() >= self.image().version(), "images are applied in their order");
        let before = self.image.replace(image);
        if before.is_replicated() {
            self.handovers.note_image(&before, &self.image(), self.env.monotonic_ns());
        }
        before
    }

    pub(super) fn handovers(&self) -> &HandoverState {
        &self.handovers
    }

    /// The signal that fires when the shard begins to stop. It is never rearmed.
    pub(super) fn stop(&self) -> &Signal {
        &self.stop
    }

    /// What this node must keep for the sake of the other nodes.
    pub(super) fn expiry_floor(&self) -> ExpiryFloor {
        self.expiry_floor.get()
    }

    pub(super) fn set_expiry_floor(&self, floor: ExpiryFloor) {
        assert!(floor.margin_ms >= 0, "doubt about the time never shortens a period");
        self.expiry_floor.set(floor);
    }

    pub(super) fn activity(&self) -> Activity {
        self.activity.get()
    }

    pub(super) fn count_activity(&self, change: impl FnOnce(&mut Activity)) {
        let mut activity = self.activity.get();
        change(&mut activity);
        self.activity.set(activity);
    }

    pub(super) fn disk_use(&self) -> &DiskUse {
        &self.disk_use
    }

    /// A partition's name for the operator, which is its directory's.
    pub(super) fn name_of(&self, partition: TopicPartition) -> String {
        self.directory_name(partition).unwrap_or_else(|| {
            let index = partition.partition.0;
            format!("partition {index} of the deleted topic {}", partition.topic)
        })
    }

    /// The name of a partition's directory. It is `None` once the topic is deleted.
    pub(super) fn directory_name(&self, partition: TopicPartition) -> Option<String> {
        let image = self.image();
        let topic = image.topic_by_id(partition.topic)?;
        Some(format!("{}-{}", topic.name, partition.partition.0))
    }
}

/// A shallow copy of `image` for one shard, so that requests write no reference count that the
/// shards share.
pub(super) fn own_copy(image: &Image) -> Arc<Image> {
    Arc::new(image.clone())
}
