//! The control thread of a cluster member: it runs the node's control plane, accepts the
//! connections of peers, and passes images and replication links on to the shards.
//!
//! It never waits for a shard. A shard whose queue is full gets the newest image later.

use std::{
    cell::{Cell, RefCell},
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
    rc::Rc,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
};

use millrace_engine::{
    cluster::{Node, NodeOptions},
    config::Founding,
    error::{Error, Kind, Result},
    io::{
        Clock, Spawn,
        buf::Pool,
        file::RealDisk,
        health::DiskHealth,
        link::{Destination, Network},
        mesh::{Mesh, Remote},
        net::Listener,
        race,
        runtime::{IoBackend, RealEnv, RuntimeOptions, ShardContext, Shards, run_shards},
    },
    limits::{HEARTBEAT_INTERVAL, PEER_CONNECT_TIMEOUT, SCALED_BUDGET_MIN_BYTES},
    meta::{Image, LocalMetadata, MetaHandle, writer::Submission},
    shard::{ControllerRequests, History, Loss, Replication, Vitals, message::Message},
    types::ShardId,
};

use super::{controller_clients::ControllerClients, sickness};
use crate::{
    limits::{ACCEPT_PAUSE, UNAUTHENTICATED_BYTES_PER_SHARD},
    monitor::MetadataWatch,
    peer,
    security::{Admission, PeerSecurity},
};

/// The only thread of the control plane's runtime.
const THREAD: ShardId = ShardId(0);

enum Order {
    Submit(Submission),
    Forward(ControllerRequests),
    /// The shards have started.
    Attach(Remote<Message>),
    /// A shard has opened its logs, and is to make progress from now on.
    Watch(Vitals),
    GoOnline,
    /// Hand everything over, and then stop the shards.
    Leave,
    /// The shards have ended, and have closed every log if this says so.
    End {
        is_clean: bool,
    },
}

/// What the control thread is started from.
pub(super) struct Setup {
    pub(super) options: NodeOptions,
    pub(super) founding: Founding,
    pub(super) listener: Listener,
    /// The addresses of the client listeners.
    pub(super) clients: Vec<SocketAddr>,
    /// `None` if the listener is plaintext.
    pub(super) security: Option<Arc<PeerSecurity>>,
    /// `None` if the log directories are new.
    pub(super) local: Option<LocalMetadata>,
    pub(super) health: DiskHealth,
    /// The version of the newest image given to the shards.
    pub(super) published: Arc<AtomicU64>,
}

enum Report {
    Joined(Box<LocalMetadata>, (Arc<Image>, History)),
    Online,
    Failed(Error),
}

/// How shards reach the control thread.
#[derive(Clone)]
pub(super) struct ControlLink {
    remote: Remote<Order>,
    incarnation: u64,
    history: History,
    security: Option<Arc<PeerSecurity>>,
}

impl ControlLink {
    pub(super) fn replication(&self, env: &RealEnv, pool: &Pool) -> Replication {
        let remote = self.remote.clone();
        let forward = move |requests| drop(remote.try_send(THREAD, Order::Forward(requests)));
        Replication {
            network: peer::replication_network(self.security.clone(), env, pool),
            controller: Box::new(forward),
            incarnation: self.incarnation,
            history: self.history,
        }
    }

    pub(super) fn watch(&self, shard: Vitals) {
        self.order(Order::Watch(shard));
    }

    /// Starts a controlled shutdown.
    pub(super) fn leave(&self) {
        self.order(Order::Leave);
    }

    /// Ends the thread of a node that has no shards. It never waits.
    pub(super) fn abandon_handover(&self) {
        drop(self.remote.try_send(THREAD, Order::End { is_clean: false }));
    }

    fn order(&self, order: Order) {
        // A thread that has ended has reported why.
        drop(self.remote.send(THREAD, order));
    }
}

/// A control thread that has joined its cluster.
pub(super) struct Control {
    thread: Shards<Order>,
    link: ControlLink,
    reports: mpsc::Receiver<Report>,
    /// It holds the locks of the log directories.
    local: Box<LocalMetadata>,
}

/// A number for this run of the process.
pub(super) fn new_incarnation() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

/// A number for this boot of the host. If the kernel does not tell, every start counts as a reboot.
pub(super) fn boot_id() -> u64 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).take(16).collect();
    u64::from_str_radix(&digits, 16).unwrap_or_else(|_| new_incarnation()).max(1)
}

fn failure_of(report: Option<Report>) -> Error {
    match report {
        Some(Report::Failed(error)) => error,
        _ => Error::new(Kind::Fatal, "the control thread exited during startup"),
    }
}

impl Control {
    /// Starts the thread, and waits until the node has joined. Returns the metadata of that moment.
    pub(super) fn start(
        setup: Setup,
        watch: Arc<MetadataWatch>,
        io_backend: IoBackend,
    ) -> Result<(Self, Arc<Image>)> {
        let (incarnation, security) = (setup.options.incarnation, setup.security.clone());
        let (sender, reports) = mpsc::sync_channel(3);
        let handed = Mutex::new(Some((setup, watch, sender)));
        let buffer_budget_bytes = SCALED_BUDGET_MIN_BYTES;
        let options = RuntimeOptions {
            shards: 1,
            buffer_budget_bytes,
            pin: false,
            spin_us: 0,
            io_backend,
            ..RuntimeOptions::default()
        };
        let thread = run_shards(&options, move |context| {
            let taken = handed.lock().unwrap_or_else(PoisonError::into_inner).take();
            let (setup, watch, sender) = taken.expect("there is one control thread");
            Box::pin(run(context, setup, watch, sender))
        })?;
        match reports.recv().ok() {
            Some(Report::Joined(local, (image, history))) => {
                local.forget_founding();
                let link = ControlLink { remote: thread.remote(), incarnation, history, security };
                Ok((Self { thread, link, reports, local }, image))
            }
            other => thread.join().and(Err(failure_of(other))),
        }
    }

    /// Whether the host has neither lost power nor crashed while this node ran.
    pub(super) fn has_kept_power(&self) -> bool {
        self.link.history.loss == Loss::None
    }

    pub(super) fn link(&self) -> ControlLink {
        self.link.clone()
    }

    pub(super) fn meta_handle(&self) -> MetaHandle {
        let remote = self.link.remote.clone();
        self.local.handle(Arc::new(move |submission| {
            if let Err(Order::Submit(back)) = remote.try_send(THREAD, Order::Submit(submission)) {
                back.refuse_as_busy();
            }
        }))
    }

    pub(super) fn attach(&self, shards: Remote<Message>) {
        self.link.order(Order::Attach(shards));
    }

    /// Waits until the controller has unfenced this broker.
    pub(super) fn go_online(&self) -> Result<()> {
        self.link.order(Order::GoOnline);
        match self.reports.recv().ok() {
            Some(Report::Online) => Ok(()),
            other => Err(failure_of(other)),
        }
    }

    /// Ends the thread, after the shards have ended.
    pub(super) fn end(self, is_clean: bool) -> Result<()> {
        self.link.order(Order::End { is_clean });
        self.wait()
    }

    /// Waits until the thread has ended. Returns the failure that ended the node, if one did.
    pub(super) fn wait(self) -> Result<()> {
        self.thread.join()?;
        let failed = |report| if let Report::Failed(error) = report { Some(error) } else { None };
        self.reports.try_iter().find_map(failed).map_or(Ok(()), Err)
    }
}

/// The way from the control thread to the shards.
#[derive(Default)]
struct ShardFeed {
    /// The shards, and the version that each has been given.
    shards: RefCell<Option<(Remote<Message>, Vec<u64>)>>,
    newest: RefCell<Option<Arc<Image>>>,
    must_stop: Cell<bool>,
}

impl ShardFeed {
    fn flush(&self) {
        let (Some((remote, given)), Some(image)) =
            (&mut *self.shards.borrow_mut(), &*self.newest.borrow())
        else {
            return;
        };
        for (shard, given) in (0..).map(ShardId).zip(given) {
            if *given < image.version()
                && remote.try_send(shard, Message::Image(image.clone())).is_ok()
            {
                *given = image.version();
            }
        }
    }

    fn remote(&self) -> Option<Remote<Message>> {
        self.shards.borrow().as_ref().map(|(remote, _)| remote.clone())
    }
}

async fn run(
    context: ShardContext<Order>,
    setup: Setup,
    watch: Arc<MetadataWatch>,
    reports: mpsc::SyncSender<Report>,
) {
    let Setup { options, founding, listener, clients, security, local, health, published } = setup;
    let (env, config, feed) = (context.env, options.config.clone(), Rc::<ShardFeed>::default());
    let (admins, _admin_thread) = ControllerClients::start(&options, security.clone());
    let network = peer::network(security, &env, &context.pool);
    let node = Node::formatted(env.clone(), network.clone(), options, founding);
    env.spawn(accept(env.clone(), listener, network, node.clone(), feed.clone(), admins.clone()));
    env.spawn(sickness::disconnect_while_sick(env.clone(), node.clone(), clients));
    let (publishing, describing) = (feed.clone(), admins.clone());
    let publish = Box::new(move |image: Arc<Image>| {
        published.store(image.version(), Ordering::Release);
        publishing.newest.replace(Some(image.clone()));
        publishing.flush();
        describing.publish(&image);
        watch.publish(image);
    });
    let joining = async {
        let id = node.cluster_id().await?;
        let local = local.map_or_else(|| LocalMetadata::create(&config, &health, &id), Ok)?;
        let disk = RealDisk::open(&config.log_dirs[0]).await;
        let disk =
            disk.map_err(|e| Error::from_io(&config.log_dirs[0].display().to_string(), &e))?;
        node.open(disk, local.directory(), Some(&local), publish).await?;
        let joined = node.joined().await?;
        admins.begin(&joined.0);
        Ok(Report::Joined(Box::new(local), joined))
    };
    match Box::pin(joining).await {
        Ok(joined) => drop(reports.send(joined)),
        Err(error) => return drop(reports.send(Report::Failed(error))),
    }
    env.spawn(sickness::keep_reserves(env.clone(), config.log_dirs.clone()));
    let obeying = obey(&env, &context.mesh, &node, &feed, &reports);
    if let Some(error) = race(node.failure(), obeying).await {
        drop(reports.send(Report::Failed(error)));
        feed.remote().iter().for_each(super::stop_shards);
    }
}

async fn obey(
    env: &RealEnv,
    orders: &Mesh<Order>,
    node: &Node,
    feed: &Rc<ShardFeed>,
    reports: &mpsc::SyncSender<Report>,
) {
    while !feed.must_stop.get() {
        let (node, feed, reports) = (node.clone(), feed.clone(), reports.clone());
        feed.flush();
        match race(orders.recv(), env.sleep(HEARTBEAT_INTERVAL * 2)).await {
            None => {}
            Some(Order::Submit(submission)) => node.submit(submission),
            Some(Order::Forward(requests)) => node.forward(requests),
            Some(Order::Attach(shards)) => {
                let given = vec![0; shards.shards()];
                feed.shards.replace(Some((shards, given)));
            }
            Some(Order::Watch(shard)) => node.watch(shard),
            Some(Order::GoOnline) => env.spawn(async move {
                if node.go_online().await.is_ok() {
                    drop(reports.send(Report::Online));
                }
            }),
            Some(Order::Leave) => env.spawn(async move {
                Box::pin(node.leave()).await;
                feed.remote().as_ref().map_or_else(|| feed.must_stop.set(true), super::stop_shards);
            }),
            Some(Order::End { is_clean }) => {
                if is_clean && let Err(error) = node.mark_clean_stop().await {
                    millrace_engine::notice!("millrace: cannot record the clean shutdown: {error}");
                }
                return;
            }
        }
    }
}

async fn accept(
    env: RealEnv,
    listener: Listener,
    network: Rc<dyn Network>,
    node: Node,
    feed: Rc<ShardFeed>,
    admins: ControllerClients,
) {
    let silent = Admission::new(UNAUTHENTICATED_BYTES_PER_SHARD, PEER_CONNECT_TIMEOUT * 5);
    loop {
        let Ok(accepted) = listener.accept().await else {
            env.sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (waiting, node, feed) = (env.clone(), node.clone(), feed.clone());
        let (network, ticket) = (network.clone(), silent.admit(accepted.peer().ip()));
        let admins = admins.clone();
        env.spawn(async move {
            let limit = async move {
                ticket.expired(&waiting).await;
            };
            let of_node = async {
                let (accepted, is_node) = accepted.is_from_node().await.ok()?;
                if !is_node {
                    admins.serve(accepted);
                    return None;
                }
                accepted.read_destination().await.ok()
            };
            match race(of_node, limit).await.flatten() {
                Some((socket, Destination::Control)) => {
                    network.accept(socket).await.into_iter().for_each(|link| node.accept(link));
                }
                Some((socket, Destination::Shard(shard))) => {
                    // A follower whose link is dropped connects again.
                    if let Some(to) = feed.remote().filter(|it| usize::from(shard) < it.shards()) {
                        drop(to.try_send(ShardId(shard), Message::Follower(socket)));
                    }
                }
                // A Kafka client, a port scanner or a health check.
                None => {}
            }
        });
    }
}
