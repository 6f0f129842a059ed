//! Whose process answers on a port of this host.

use std::{
    fs,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    path::Path,
};

/// State of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The process that listens where the first of `servers` (`host:port`, separated by commas) is, if
/// that is on this host and ours to look at.
#[must_use]
pub fn process_behind(servers: &str) -> Option<u32> {
    let port = local_port(servers)?;
    let inode = ["/proc/net/tcp", "/proc/net/tcp6"]
        .into_iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .find_map(|table| inode_of(&table, port))?;
    owner(&format!("socket:[{inode}]"))
}

/// The port of the first of `servers`, if that is on this host.
pub(crate) fn local_port(servers: &str) -> Option<u16> {
    let first = servers.split(',').next()?.trim();
    let is_here = |address: &SocketAddr| address.ip().is_loopback() || is_own(address.ip());
    Some(first.to_socket_addrs().ok()?.find(is_here)?.port())
}

/// Only an address of this host can be bound.
fn is_own(address: IpAddr) -> bool {
    std::net::UdpSocket::bind((address, 0)).is_ok()
}

fn inode_of(table: &str, port: u16) -> Option<String> {
    let suffix = format!(":{port:04X}");
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let row = rows.find(|row| row.len() > 9 && row[1].ends_with(&suffix) && row[3] == LISTEN)?;
    Some(row[9].to_owned())
}

fn owner(socket: &str) -> Option<u32> {
    let processes = fs::read_dir("/proc").ok()?.filter_map(Result::ok);
    let mut numbered = processes.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse::<u32>().ok()?;
        Some((pid, entry.path()))
    });
    numbered.find(|(_, path)| holds(path, socket)).map(|(pid, _)| pid)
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
        drop(listener);
        assert_eq!(process_behind(&address), None);
        // Of a network for documentation (RFC 5737): nobody's.
        assert_eq!(process_behind("192.0.2.1:9092"), None);
    }
}
