//! Keeps the brokers of a ZooKeeper cluster from each serving a part of its records.
//!
//! Such brokers share nothing but ZooKeeper. The first one stores its token in a node there, and
//! any other broker finds that token and does not start. The node is persistent, so that a restart
//! of the first broker lets no other take its place.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs},
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    fields::Fields,
    io::health::DiskHealth,
    meta::LocalMetadata,
};

use super::control;

const REMEDY: &str = "for a cluster, set controller.quorum.voters=1@host1:9093,2@host2:9093 on \
                      every broker, and for a single node millrace.cluster.enable=false";

/// The file in the first log directory that holds the token.
const TOKEN_FILE_NAME: &str = "millrace.zookeeper";
const DEFAULT_PORT: u16 = 2181;
/// How long a new broker waits for a ZooKeeper that is starting, as Kafka does.
const STARTUP_WAIT: Duration = Duration::from_secs(18);
/// How long it waits for a name to resolve. A container gets its name when it starts.
const NAME_WAIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 4096;

/// Refuses a broker with `zookeeper.connect` and without controllers if it is one of several.
pub(super) fn check_alone(config: &Arc<BrokerConfig>, health: &DiskHealth) -> Result<()> {
    let Some(connect) = config.zookeeper().filter(|_| config.cluster.enable.is_none()) else {
        return Ok(());
    };
    let refuse = |cause: String| {
        let text = format!(
            "{cause}, but Millrace forms no cluster through ZooKeeper, so each would run alone; \
             {REMEDY}"
        );
        Err(Error::new(Kind::Invalid, text))
    };
    let is_new = LocalMetadata::open(config, health)?.is_none_or(|it| !it.has_topics());
    if let Some(setting) = config.need_for_other_brokers().filter(|_| is_new) {
        return refuse(format!("{setting} suggests several brokers"));
    }
    let (servers, chroot) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
    let node = format!("/millrace{}", chroot.trim_end_matches('/').replace('/', "-"));
    let token = token(&config.log_dirs[0]).ok();
    let is_first = token.and_then(|token| claim_in_any(servers, &node, &token, is_new));
    match (is_first, config.later_number().filter(|_| is_new)) {
        (Some(false), _) => refuse(format!(
            "another broker has registered at {node} in zookeeper.connect={connect}, so there are \
             or were several brokers"
        )),
        // Kafka would not start either.
        (None, Some(number)) => {
            refuse(format!("ZooKeeper does not respond, and {number} suggests several brokers"))
        }
        (Some(true), _) | (None, None) => {
            millrace_engine::notice!(
                "millrace: Millrace forms no cluster through ZooKeeper, so this broker runs alone; \
                 {REMEDY}"
            );
            Ok(())
        }
    }
}

/// The random text that identifies the log directory. IDs and addresses can be the same for all.
fn token(directory: &Path) -> io::Result<Vec<u8>> {
    let path = directory.join(TOKEN_FILE_NAME);
    if !fs::metadata(&path).is_ok_and(|it| it.len() > 0) {
        fs::write(&path, format!("{:016x}", control::new_incarnation()))?;
        File::open(&path)?.sync_all()?;
        File::open(directory)?.sync_all()?;
    }
    let mut token = Vec::new();
    File::open(&path)?.take(16).read_to_end(&mut token)?;
    Ok(token)
}

/// As [`claim`], at the first of the `servers` that responds.
fn claim_in_any(servers: &str, node: &str, token: &[u8], may_wait: bool) -> Option<bool> {
    let resolve = |server: &str| {
        server.to_socket_addrs().or_else(|_| (server, DEFAULT_PORT).to_socket_addrs()).ok()
    };
    let started = Instant::now();
    loop {
        let addresses: Vec<_> =
            servers.split(',').filter_map(|it| resolve(it.trim())).flatten().collect();
        let is_first = addresses.iter().find_map(|address| claim(address, node, token));
        let is_local =
            |it: &SocketAddr| it.ip() == Ipv4Addr::LOCALHOST || it.ip() == Ipv6Addr::LOCALHOST;
        let wait = match &addresses[..] {
            [] => NAME_WAIT,
            // Kafka's sample file and Testcontainers name a ZooKeeper there that never comes.
            all if all.iter().all(is_local) => Duration::ZERO,
            _ => STARTUP_WAIT,
        };
        if is_first.is_some() || !may_wait || started.elapsed() >= wait {
            return is_first;
        }
        thread::sleep(RETRY_PAUSE);
    }
}

/// Creates `node` unless it exists, and returns whether it holds `token`.
fn claim(address: &SocketAddr, node: &str, token: &[u8]) -> Option<bool> {
    const CREATE: i32 = 1;
    const GET_DATA: i32 = 4;
    const CLOSE_SESSION: i32 = -11;
    const ALL_PERMISSIONS: i32 = 31;
    const SESSION_TIMEOUT_MS: i32 = 10_000;
    let stream = TcpStream::connect_timeout(address, REQUEST_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    let (int, path) = (i32::to_be_bytes, sized(node.as_bytes()));
    // The protocol version and last transaction, the timeout, and a new session's ID and password.
    call(&stream, &[&[0; 12], &int(SESSION_TIMEOUT_MS), &[0; 8], &sized(&[0; 16])])?;
    let acl = [&int(1)[..], &int(ALL_PERMISSIONS), &sized(b"world"), &sized(b"anyone")].concat();
    call(&stream, &[&int(1), &int(CREATE), &path, &sized(token), &acl, &int(0)])?;
    let response = call(&stream, &[&int(2), &int(GET_DATA), &path, &[0]])?;
    let _expires_otherwise = call(&stream, &[&int(3), &int(CLOSE_SESSION)]);
    // The numbers of the request and of the transaction precede the error code.
    let mut fields = Fields::new(response.get(12..)?);
    fields.i32().filter(|error| *error == 0)?;
    Some(fields.nullable_bytes()? == Some(token))
}

/// The bytes after their length.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&i32::try_from(bytes.len()).unwrap_or(i32::MAX).to_be_bytes(), bytes].concat()
}

fn call(mut stream: &TcpStream, request: &[&[u8]]) -> Option<Vec<u8>> {
    stream.write_all(&sized(&request.concat())).ok()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let length = u64::from(u32::from_be_bytes(length));
    let mut response = Vec::new();
    stream.take(length.min(RESPONSE_BYTES_MAX)).read_to_end(&mut response).ok()?;
    (response.len() as u64 == length).then_some(response)
}
