//! Starts tiered storage on a shard, and has it upload the rest at a clean shutdown.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    os::unix::fs::MetadataExt,
    path::Path,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::Instant,
};

use millrace_engine::{
    io::{Clock, Spawn, runtime::RealEnv},
    shard::{Shard, Tiering, TieringStop},
};

use super::Plan;
use crate::limits::{BUCKET_STOP_POLL, BUCKET_STOP_WAIT};

/// Lets the shards of a cluster member upload the rest while they still lead. After the handover,
/// a partition may have no leader that could.
#[derive(Default)]
pub(super) struct LastUploads {
    is_requested: AtomicBool,
    /// The shards that have yet to do it.
    left: AtomicUsize,
    /// The shards that have yet to finish each of the two steps of [`stop`].
    stopping: [AtomicUsize; 2],
}

impl LastUploads {
    /// Calls `then` after the uploads. It does not block.
    pub(super) fn before(self: &Arc<Self>, then: impl Fn() + Clone + Send + 'static) {
        let is_pending = |it: &Self| it.left.load(Ordering::Acquire) > 0;
        if !is_pending(self) || self.is_requested.swap(true, Ordering::AcqRel) {
            return then();
        }
        let (uploads, later, began) = (self.clone(), then.clone(), Instant::now());
        let wait = move || {
            while is_pending(&uploads) && began.elapsed() < BUCKET_STOP_WAIT {
                thread::sleep(BUCKET_STOP_POLL / 10);
            }
            later();
        };
        if thread::Builder::new().name("last-uploads".to_owned()).spawn(wait).is_err() {
            then();
        }
    }
}

/// Names this boot and this directory. No other process can hold the directory's lock.
fn place(directory: &Path) -> Option<u64> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let (found, mut hasher) = (directory.metadata().ok()?, DefaultHasher::new());
    (boot, found.dev(), found.ino()).hash(&mut hasher);
    Some(hasher.finish())
}

/// Returns the handle for the shutdown, unless the broker has no bucket.
pub(super) fn start(shard: &Shard<RealEnv>, plan: &Plan) -> Option<TieringStop> {
    let (store, config) = plan.store.clone().zip(plan.config.tier())?;
    let is_given = plan.config.is_set("millrace.tier.read.bytes");
    let bytes =
        if is_given { config.read_bytes } else { plan.memory_scale.apply(config.read_bytes) };
    let (meta, stop) = (plan.meta.clone(), TieringStop::default());
    let tiering = Tiering::new(Rc::new(store), Box::new(move |it| meta.enqueue(it)), bytes);
    let tiering = place(&plan.config.log_dirs[0]).into_iter().fold(tiering, Tiering::at_place);
    shard.env().spawn_background(shard.clone().run_tiering(tiering.stopped_by(stop.clone())));
    for shards in &plan.last_uploads.stopping {
        shards.fetch_add(1, Ordering::AcqRel);
    }
    if plan.member.is_some() {
        let (uploads, env, stop) = (plan.last_uploads.clone(), shard.env().clone(), stop.clone());
        uploads.left.fetch_add(1, Ordering::AcqRel);
        shard.env().spawn_background(async move {
            while !uploads.is_requested.load(Ordering::Acquire) {
                env.sleep(BUCKET_STOP_POLL).await;
            }
            stop.upload_rest().await;
            uploads.left.fetch_sub(1, Ordering::AcqRel);
        });
    }
    Some(stop)
}

/// Uploads the rest, and ends the shard's tiering. The shards take each step together, because the
/// first one gives the others' topics their manifests, and a change of the metadata needs them all.
pub(super) async fn stop(env: &RealEnv, plan: &Plan, tiering: TieringStop) {
    let wait_for_others = async |step: usize| {
        let (left, began) = (&plan.last_uploads.stopping[step], Instant::now());
        left.fetch_sub(1, Ordering::AcqRel);
        while left.load(Ordering::Acquire) > 0 && began.elapsed() < BUCKET_STOP_WAIT {
            env.sleep(BUCKET_STOP_POLL / 10).await;
        }
    };
    tiering.upload_rest().await;
    wait_for_others(0).await;
    tiering.end().await;
    wait_for_others(1).await;
}
