//! The life of one shard's thread.

use std::{
    rc::Rc,
    sync::{Arc, mpsc},
};

use super::{
    Blocking, Executor, RealEnv, Remote, RuntimeOptions, ShardContext, bridged, executor, failed,
};
use crate::{
    error::Result,
    io::{affinity::Placement, buf::Pool, local::Local, port::Port, sys},
    limits::SHARDS_MAX,
    types::ShardId,
};

const _: () = assert!(SHARDS_MAX <= u16::MAX as usize);

/// All that a shard's thread needs to set itself up.
pub(super) struct Setup {
    pub(super) port: Arc<Port>,
    pub(super) placement: Placement,
    pub(super) options: RuntimeOptions,
    pub(super) blocking: Blocking,
    pub(super) ready: mpsc::Sender<()>,
    pub(super) start: mpsc::Receiver<()>,
}

/// Sets the shard up, waits for the others, runs `main` and takes everything down again.
pub(super) fn run<M, F, T>(setup: Setup, remote: &Remote<M>, main: &F) -> Result<()>
where
    M: Send + 'static,
    F: Fn(ShardContext<M>) -> T,
    T: Future<Output = ()> + 'static,
{
    let shard = setup.port.shard;
    let explain = |what: &str, error: &dyn std::fmt::Display| {
        failed(format!("shard {shard}: {what}: {error}"))
    };
    let options = &setup.options;
    let Placement { cpus, worker_cpus } = &setup.placement;
    let spin_us = if cpus.is_some() { options.spin_us } else { 0 };
    let pin = |cpus: &Vec<usize>| {
        let cannot = |error| explain(&format!("cannot pin its thread to CPUs {cpus:?}"), &error);
        sys::keep_on(cpus).map_err(cannot)
    };
    // Before the shard allocates, because a page comes from the NUMA node that first touches it.
    cpus.iter().try_for_each(pin)?;
    let full_bytes = options.buffer_budget_bytes;
    let pool = Pool::reduced(options.reduced_buffer_bytes.unwrap_or(full_bytes), full_bytes);
    // The ring first: where io_uring is forbidden it says so, while the executor would panic.
    let ring = options.open_ring(&pool, &setup.port)?;
    ring.keep_workers_on(worker_cpus);
    let borrowed = match options.executor {
        Executor::Own => None,
        Executor::Glommio => {
            cpus.iter().try_for_each(|_| pin(worker_cpus))?;
            let executor = bridged::executor().map_err(|error| {
                let advice = "raise the memlock limit (`ulimit -l`) to 512 KiB per shard, lower \
                              --shards, or set millrace.executor=native";
                explain("cannot create glommio's executor", &format!("{error}; {advice}"))
            })?;
            cpus.iter().try_for_each(pin)?;
            Some(executor)
        }
    };
    setup.ready.send(()).map_err(|error| explain("startup was aborted", &error))?;
    drop(setup.ready);
    if setup.start.recv().is_err() {
        // Another shard could not be set up and says why.
        return Ok(());
    }
    let local = Local::new(setup.port, ring, pool, setup.blocking);
    Local::set_current(Some(local.clone()));
    match borrowed {
        None => executor::live(&local, spin_us, remote, main),
        Some(borrowed) => borrowed.run(bridged::live(&local, spin_us, remote, main)),
    }
    Local::set_current(None);
    Ok(())
}

/// What the main task of the shard `local` is given.
pub(super) fn context<M: Send>(
    local: &Rc<Local>,
    remote: &Remote<M>,
    env: &RealEnv,
) -> ShardContext<M> {
    let shard = local.port.shard;
    ShardContext {
        id: ShardId(u16::try_from(shard).expect("SHARDS_MAX fits")),
        count: remote.shards(),
        pool: local.pool.clone(),
        mesh: remote.end(shard),
        env: env.clone(),
    }
}
