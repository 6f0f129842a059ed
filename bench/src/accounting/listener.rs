//! Whose process answers on a port of this host.

use std::{
    fs,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use procfs_core::{
    FromReadSI,
    net::{TcpNetEntries, TcpNetEntry, TcpState},
};

use super::process::SYSTEM;

/// The process that listens where the first of `servers` (`host:port`, separated by commas) is, if
/// that is on this host and ours to look at.
pub(crate) fn process_behind(servers: &str) -> Option<u32> {
    let addresses = local_addresses(servers);
    let port = addresses.first()?.port();
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"];
    let tables = tables.into_iter().filter_map(|it| TcpNetEntries::from_file(it, &SYSTEM).ok());
    let ip = |socket: &TcpNetEntry| socket.local_address.ip().to_canonical();
    let socket = tables
        .flat_map(|table| table.0)
        .filter(|it| it.state == TcpState::Listen && it.local_address.port() == port)
        .filter(|it| ip(it).is_unspecified() || addresses.iter().any(|to| to.ip() == ip(it)))
        .min_by_key(|it| ip(it).is_unspecified())?;
    let link = format!("socket:[{}]", socket.inode);
    let owner = processes().find(|(_, path)| holds(path, &link));
    owner.map(|it| it.0).or_else(|| only_broker_of(socket.uid))
}

/// The port of the first of `servers`, if that is on this host.
pub(crate) fn local_port(servers: &str) -> Option<u16> {
    Some(local_addresses(servers).first()?.port())
}

fn local_addresses(servers: &str) -> Vec<SocketAddr> {
    let first = servers.split(',').next().unwrap_or_default().trim();
    let all = first.to_socket_addrs().into_iter().flatten();
    all.filter(|address| address.ip().is_loopback() || is_own(address.ip())).collect()
}

/// Only an address of this host can be bound.
fn is_own(address: IpAddr) -> bool {
    std::net::UdpSocket::bind((address, 0)).is_ok()
}

fn processes() -> impl Iterator<Item = (u32, PathBuf)> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
}

/// The sockets of another user's processes are hidden, but their command lines are not.
fn only_broker_of(user: u32) -> Option<u32> {
    let is_broker = |words: &[String]| {
        let has = |word: &str| words.iter().any(|it| it == word);
        has("kafka.Kafka") || has("serve") && words[0].contains("millrace")
    };
    let mut brokers = processes().filter(|(pid, path)| {
        fs::metadata(path).is_ok_and(|it| it.uid() == user)
            && fs::read_link(path.join("exe")).is_err()
            && is_broker(&super::process::command_line(*pid))
    });
    brokers.next().filter(|_| brokers.next().is_none()).map(|it| it.0)
}

fn holds(process: &Path, socket: &str) -> bool {
    let Ok(descriptors) = fs::read_dir(process.join("fd")) else { return false };
    descriptors
        .filter_map(Result::ok)
        .any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.as_os_str() == socket))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn finds_the_process_behind_a_port() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        assert_eq!(process_behind(&format!("{address},other:1")), Some(std::process::id()));
        assert_eq!(process_behind(&address.replace(".1:", ".2:")), None, "another address");
        drop(listener);
        assert_eq!(process_behind(&address), None);
        // Of a network for documentation (RFC 5737): nobody's.
        assert_eq!(process_behind("192.0.2.1:9092"), None);
    }
}
