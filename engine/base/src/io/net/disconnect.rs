//! Closes the client connections of this process without the help of the shards that own them.
//!
//! A stuck shard cannot close its sockets, and its clients would wait for their request timeout.
//! The sockets are found in `/proc/self/fd`, so the data path keeps no shared list of them.

#![expect(clippy::disallowed_methods, reason = "the seam itself: it runs on a pool thread")]

use std::{
    fs, io,
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    os::fd::{AsFd, OwnedFd},
};

use crate::{io::sys, limits::ACCEPTED_WAITING_MAX};

/// Shuts down every connection that came in at one of `listeners`, and those that wait to be
/// accepted there. Each owner sees the end of its stream and closes its descriptor. Blocks.
///
/// # Errors
/// `/proc` is not mounted.
pub fn disconnect_clients(listeners: &[SocketAddr]) -> io::Result<()> {
    let is_client_side = |local: SocketAddr| {
        let is_at = |it: &SocketAddr| it.ip().is_unspecified() || it.ip() == local.ip();
        listeners.iter().any(|it| it.port() == local.port() && is_at(it))
    };
    for entry in fs::read_dir("/proc/self/fd")?.flatten() {
        // The copy keeps the socket, even if its owner closes the number and reuses it.
        let Some(socket) = copy_if_socket(&entry).map(TcpStream::from) else { continue };
        if !socket.local_addr().is_ok_and(is_client_side) {
            continue;
        }
        if socket.peer_addr().is_ok() {
            let _may_be_closed = socket.shutdown(Shutdown::Both);
        } else {
            drop_backlog(&TcpListener::from(OwnedFd::from(socket)))?;
        }
    }
    Ok(())
}

fn copy_if_socket(entry: &fs::DirEntry) -> Option<OwnedFd> {
    fs::read_link(entry.path()).ok()?.to_str()?.strip_prefix("socket:")?;
    sys::duplicate(entry.file_name().to_str()?.parse().ok()?).ok()
}

/// The flag is shared with the shard's descriptor, so it is restored.
fn drop_backlog(listener: &TcpListener) -> io::Result<()> {
    let was_nonblocking = sys::is_nonblocking(listener.as_fd())?;
    listener.set_nonblocking(true)?;
    listener.incoming().map_while(Result::ok).take(ACCEPTED_WAITING_MAX).for_each(drop);
    listener.set_nonblocking(was_nonblocking)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    #[test]
    fn only_connections_of_the_named_listeners_end_accepted_or_not() {
        let [clients, peers] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("bound"));
        let address = |listener: &TcpListener| listener.local_addr().expect("bound");
        let connect = |listener| TcpStream::connect(address(listener)).expect("it listens");
        let (served, mut peer) = (connect(&clients), connect(&peers));
        let (_stuck, mut link) = (clients.accept().expect("one"), peers.accept().expect("one").0);
        let waiting = connect(&clients);
        disconnect_clients(&[address(&clients)]).expect("there is /proc");
        for mut client in [served, waiting] {
            assert_eq!(client.read(&mut [0]).expect("closed"), 0);
        }
        link.write_all(&[7]).expect("open");
        assert_eq!(peer.read(&mut [0]).expect("open"), 1);
    }
}
