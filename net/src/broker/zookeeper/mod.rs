//! Keeps the brokers of a ZooKeeper cluster from each serving a part of its records.
//!
//! Such brokers share nothing but ZooKeeper. The first one stores its ID in a persistent node
//! there, so that no other takes its place during a restart. Scaled containers have one ID or none,
//! so it also holds an ephemeral node while it runs.

mod session;

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs},
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind},
    io::health::DiskHealth,
    meta::LocalMetadata,
};

use self::session::{Failure, Session};

const REMEDY: &str = "for a cluster, set controller.quorum.voters=1@host1:9093,2@host2:9093 on \
                      every broker, and for a single node millrace.cluster.enable=false";

const DEFAULT_PORT: u16 = 2181;
/// How long a new broker waits for a ZooKeeper that is starting, as Kafka does.
const STARTUP_WAIT: Duration = Duration::from_secs(18);
/// How long it waits for a name to resolve. A container gets its name when it starts.
const NAME_WAIT: Duration = Duration::from_secs(2);
const STARTUP_PAUSE: Duration = Duration::from_millis(250);
/// The pause before a running broker tries again to register.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The broker stays registered until this is dropped.
pub(super) type Registration = SyncSender<()>;

/// Refuses a new broker with `zookeeper.connect` and without controllers if it is one of several.
/// A broker with topics always starts, because nobody else has their records.
pub(super) fn check_alone(
    config: &Arc<BrokerConfig>,
    health: &DiskHealth,
) -> Result<Option<Registration>, Error> {
    let Some(connect) = config.zookeeper().filter(|_| config.cluster.enable.is_none()) else {
        return Ok(None);
    };
    let (servers, chroot) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
    let ensemble = Ensemble {
        servers: servers.to_owned(),
        chroot: chroot.trim_end_matches('/').to_owned(),
        id: config.node_id.map(|id| id.0.to_string()).unwrap_or_default(),
    };
    let is_new = LocalMetadata::open(config, health)?.is_none_or(|it| !it.has_topics());
    let session = if is_new { ensemble.admit(config) } else { Ok(None) };
    let session = session.map_err(|cause| {
        let text = format!(
            "{cause}, but Millrace forms no cluster through ZooKeeper, so each would run alone; \
             {REMEDY}"
        );
        Error::new(Kind::Invalid, text)
    })?;
    millrace_engine::notice!(
        "millrace: Millrace forms no cluster through ZooKeeper, so this broker runs alone; {REMEDY}"
    );
    let (registration, stop) = mpsc::sync_channel(0);
    let thread = thread::Builder::new().name("zookeeper".into());
    let started = thread.spawn(move || ensemble.stay_registered(session, &stop));
    started.map_err(|error| Error::from_io("starting the thread for ZooKeeper", &error))?;
    Ok(Some(registration))
}

/// The parts of `zookeeper.connect`, and this broker's ID, which may be empty.
struct Ensemble {
    servers: String,
    chroot: String,
    id: String,
}

impl Ensemble {
    /// Registers a new broker if ZooKeeper lets it. The error says why there are other brokers.
    fn admit(&self, config: &BrokerConfig) -> Result<Option<Session>, String> {
        if let Some(setting) = config.need_for_other_brokers() {
            return Err(format!("{setting} suggests several brokers"));
        }
        let failure = match self.wait_for_session() {
            None => Failure::NoResponse,
            Some(session) => match self.wait_out_others(&session) {
                Ok(None) => return Ok(Some(session)),
                Ok(Some(node)) => {
                    return Err(format!("another broker has registered at {node} in ZooKeeper"));
                }
                Err(failure) => failure,
            },
        };
        let Some(number) = config.later_number() else { return Ok(None) };
        let problem = match failure {
            Failure::NoResponse => "does not respond".to_owned(),
            Failure::Code(code) => format!("refuses the registration with error {code}"),
        };
        Err(format!("ZooKeeper {problem}, and {number} suggests several brokers"))
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        let resolve = |server: &str| {
            server.to_socket_addrs().or_else(|_| (server, DEFAULT_PORT).to_socket_addrs()).ok()
        };
        self.servers.split(',').filter_map(|it| resolve(it.trim())).flatten().collect()
    }

    fn wait_for_session(&self) -> Option<Session> {
        let is_local =
            |it: &SocketAddr| it.ip() == Ipv4Addr::LOCALHOST || it.ip() == Ipv6Addr::LOCALHOST;
        let started = Instant::now();
        loop {
            let addresses = self.addresses();
            let session = addresses.iter().find_map(Session::open);
            let wait = match &addresses[..] {
                [] => NAME_WAIT,
                // Kafka's sample file and Testcontainers name a ZooKeeper there that never comes.
                all if all.iter().all(is_local) => Duration::ZERO,
                _ => STARTUP_WAIT,
            };
            if session.is_some() || started.elapsed() >= wait {
                return session;
            }
            thread::sleep(STARTUP_PAUSE);
        }
    }

    /// As [`Self::register`], but the node of a predecessor that was killed has time to expire.
    fn wait_out_others(&self, session: &Session) -> Result<Option<String>, Failure> {
        let deadline = Instant::now() + 3 * session.timeout;
        loop {
            let other = self.register(session)?;
            if other.is_none() || Instant::now() >= deadline {
                return Ok(other);
            }
            thread::sleep(STARTUP_PAUSE);
        }
    }

    /// Registers this broker, or returns the node of another one.
    fn register(&self, session: &Session) -> Result<Option<String>, Failure> {
        let kafkas = format!("{}/brokers/ids", self.chroot);
        if session.has_other_child(&kafkas, &self.id)? {
            return Ok(Some(kafkas));
        }
        // The chroot itself may not exist.
        let first = format!("/millrace{}", self.chroot.replace('/', "-"));
        if !session.create(&first, &self.id, false)? && !session.holds(&first, &self.id)? {
            return Ok(Some(first));
        }
        let running = format!("{first}/running");
        Ok((!session.create(&running, "", true)?).then_some(running))
    }

    /// Returns when the sender of `stop` is dropped.
    fn stay_registered(&self, mut session: Option<Session>, stop: &Receiver<()>) {
        loop {
            session = session.filter(Session::ping).or_else(|| {
                let session = self.addresses().iter().find_map(Session::open)?;
                (self.register(&session) == Ok(None)).then_some(session)
            });
            let pause = session.as_ref().map_or(RETRY_PAUSE, |it| it.timeout / 3);
            if stop.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    }
}
