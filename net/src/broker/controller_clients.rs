//! The thread that serves Kafka clients on the controller listener.
//!
//! The control thread only passes their sockets on. Their requests, logins and receive buffers are
//! all on this thread, so that no client can delay a heartbeat.

use std::{rc::Rc, sync::Arc};

use millrace_engine::{
    cluster::NodeOptions,
    io::{
        Spawn,
        mesh::Remote,
        net::Accepted,
        runtime::{IoBackend, RuntimeOptions, ShardContext, Shards, run_shards},
    },
    limits::SCALED_BUDGET_MIN_BYTES,
    meta::Image,
    types::ShardId,
};

use crate::{conn::ControllerConnections, handler::ControllerState, security::PeerSecurity};

const THREAD: ShardId = ShardId(0);

/// A new connection, or `None` to end the thread.
type Order = Option<Accepted>;

/// The way to the thread. The default has none, and closes the connections.
#[derive(Clone, Default)]
pub(super) struct ControllerClients(Option<(Remote<Order>, Arc<ControllerState>)>);

/// Dropping it ends the thread.
pub(super) struct Thread(Option<Shards<Order>>);

impl ControllerClients {
    /// Starts the thread if the node is a controller. The quorum works without it, so a failure is
    /// only logged.
    pub(super) fn start(node: &NodeOptions, security: Option<Arc<PeerSecurity>>) -> (Self, Thread) {
        let state = node.config.cluster.is_controller.then(|| ControllerState::new(node, security));
        let Some(state) = state.flatten().map(Arc::new) else {
            return (Self::default(), Thread(None));
        };
        let options = RuntimeOptions {
            shards: 1,
            buffer_budget_bytes: SCALED_BUDGET_MIN_BYTES,
            pin: false,
            spin_us: 0,
            // Another io_uring would count against the limit on locked memory.
            io_backend: IoBackend::Epoll,
            ..RuntimeOptions::default()
        };
        let shared = state.clone();
        let thread = run_shards(&options, move |context| run(context, shared.clone()));
        let thread = thread.inspect_err(|error| {
            millrace_engine::notice!("millrace: --bootstrap-controller will not work: {error}");
        });
        let thread = thread.ok();
        (Self(thread.as_ref().map(|thread| (thread.remote(), state))), Thread(thread))
    }

    /// Never waits. The connection is closed if the thread's queue is full.
    pub(super) fn serve(&self, accepted: Accepted) {
        if let Some((remote, _)) = &self.0 {
            drop(remote.try_send(THREAD, Some(accepted)));
        }
    }

    /// Takes each new image, in order.
    pub(super) fn publish(&self, image: &Arc<Image>) {
        self.0.iter().for_each(|(_, state)| state.publish(image.clone()));
    }

    /// The node has joined its cluster, and has caught up with `image`.
    pub(super) fn begin(&self, image: &Arc<Image>) {
        self.0.iter().for_each(|(_, state)| state.begin(image.clone()));
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            drop(thread.remote().send(THREAD, None));
            drop(thread.join());
        }
    }
}

async fn run(context: ShardContext<Order>, state: Arc<ControllerState>) {
    let ShardContext { env, pool, mesh, .. } = context;
    let connections = Rc::new(ControllerConnections::new(state, env.clone(), pool));
    while let Some(accepted) = mesh.recv().await {
        let connections = connections.clone();
        env.spawn(async move { connections.serve(accepted).await });
        env.yield_now().await;
    }
}
