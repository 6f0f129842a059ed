//! One shard with a broker's state and connections, without listeners.

use std::{
    cell::RefCell,
    net::{Ipv4Addr, TcpListener, TcpStream},
    rc::Rc,
    sync::{Arc, Mutex, atomic::AtomicU64},
    time::Duration,
};

use millrace_engine::{
    config::BrokerConfig,
    io::{
        buf::Pool,
        file::RealDisk,
        health::DiskHealth,
        probe,
        runtime::{RuntimeOptions, ShardContext, run_shards},
    },
    limits::FRAME_CAP_BYTES,
    meta::Endpoint,
    meta::{Command, Image, MetaHandle, NewTopic, writer},
    shard::{
        LogDirectory, Shard, ShardSetup,
        message::{Arrival, Message},
        semaphore::Semaphore,
    },
    types::{NodeId, ShardId},
};

use crate::{
    conn::{Connections, Shared},
    handler::{Broker, DecodedRequests, LoginTurns, Nodes, ProducerIds, Settings},
    limits,
    session::Sessions,
    wire::Encoder,
};

/// Bytes of Produce requests that may wait for long work.
pub(crate) const LONG_FRAMES_BYTES: usize = 1 << 20;

/// What a broker starts from.
#[derive(Clone)]
struct Start {
    config: Arc<BrokerConfig>,
    meta: MetaHandle,
    image: Arc<Image>,
}

/// Runs `main` on one shard that owns the topics "orders" and "packed", whose batches are to be
/// recompressed.
pub(crate) fn on_a_shard<T: Future<Output = ()> + 'static>(
    main: impl Fn(Rc<Broker>) -> T + Send + Sync + 'static,
) {
    let folder = tempfile::tempdir().expect("a directory");
    let options = RuntimeOptions::for_tests(1);
    probe::machine(&options).expect("as many descriptors as there may be");
    let mut config = BrokerConfig::default();
    config.log_dirs = vec![folder.path().into()];
    let start = with_topics(Arc::new(config));
    let meta = start.meta.clone();
    let main = Arc::new(main);
    let shards = run_shards(&options, move |context| {
        let (start, main) = (start.clone(), main.clone());
        async move {
            let broker = Rc::new(broker(context, start).await);
            main(broker.clone()).await;
            broker.shard.close().await.expect("closed");
        }
    });
    shards.expect("starts").join().expect("ends");
    meta.stop();
}

fn with_topics(config: Arc<BrokerConfig>) -> Start {
    let newest = Arc::new(Mutex::new(None));
    let place = newest.clone();
    let publish = Box::new(move |image| *place.lock().expect("no panic") = Some(image));
    let (meta, _) = writer::start(config.clone(), &DiskHealth::new(), publish, 1).expect("starts");
    let packed = [("compression.type".to_owned(), Some("gzip".to_owned()))];
    for (name, configs) in [("orders", &[][..]), ("packed", &packed)] {
        let configs = configs.iter().cloned().collect();
        let topic = NewTopic { partitions: 1, configs, ..NewTopic::with_defaults(name) };
        meta.execute(Command::CreateTopic(topic)).expect("made");
    }
    let image = newest.lock().expect("no panic").take().expect("published");
    Start { config, meta, image }
}

async fn broker(context: ShardContext<Message>, start: Start) -> Broker {
    let path = start.config.log_dirs[0].clone();
    let disk = RealDisk::open(&path).await.expect("opens");
    let directory = LogDirectory::new(&context.env, &context.pool, path, disk, DiskHealth::new());
    let setup =
        ShardSetup::new(context.id, 1, context.env, context.pool, vec![directory], start.image);
    let shard = Shard::start(setup, context.mesh, None).await;
    let settings = Settings {
        frame_cap_bytes: FRAME_CAP_BYTES,
        idle_timeout: Duration::from_secs(600),
        fetch_max_bytes: 1 << 20,
        auto_create_topics: false,
    };
    let listener =
        Endpoint { listener: "PLAINTEXT".to_owned(), host: "localhost".to_owned(), port: 1 };
    Broker {
        responses: crate::handler::ResponseBudgets::new(shard.pool()),
        shard,
        meta: start.meta,
        quorum: None,
        published: Arc::new(AtomicU64::new(0)),
        config: start.config,
        settings,
        encoder: RefCell::new(Encoder::for_answers(Pool::new(1 << 20))),
        long_frames: Semaphore::new(LONG_FRAMES_BYTES),
        disk_queues: crate::handler::DiskQueues::default(),
        decoded: DecodedRequests::default(),
        listeners: vec![Arc::default()],
        logins: LoginTurns::default(),
        started_ns: 0,
        share_downloads: millrace_engine::shard::DownloadBudget::new(usize::MAX),
        watch_budget: crate::session::watch::WatchBudget::new(usize::MAX),
        describing: Semaphore::new(1),
        changing: Semaphore::new(1),
        wide_responses: Default::default(),
        deleting: Semaphore::new(limits::DELETING_PER_SHARD),
        sessions: RefCell::new(Sessions::new(ShardId(0), 1, 1)),
        producer_ids: ProducerIds::default(),
        dead_letter_topics: RefCell::default(),
        recorder: Rc::default(),
        loads: crate::recorder::LoadBoard::new(1, false),
        topics: Default::default(),
        nodes: Arc::new(Nodes::new(NodeId(1), vec![vec![listener]]).expect("it is one")),
    }
}

/// A connected socket and the other end of it.
pub(crate) fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let address = listener.local_addr().expect("bound");
    let client = TcpStream::connect(address).expect("listening");
    (client, listener.accept().expect("connected").0)
}

/// The broker's end of a connection.
pub(crate) fn arrival(socket: TcpStream) -> Arrival {
    Arrival { accepted: socket.try_into().expect("connected"), listener: 0 }
}

/// `count` connections of which nobody reads or writes. They share a socket.
pub(crate) fn idle(connections: &Rc<Connections>, count: usize) -> (TcpStream, Vec<Rc<Shared>>) {
    let (client, socket) = connected();
    let one = |_| {
        let socket = socket.try_clone().expect("descriptors are left");
        Shared::new(connections, arrival(socket), None)
    };
    (client, (0..count).map(one).collect())
}
