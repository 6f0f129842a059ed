//! The thread and the accept loop of an HTTP listener: that of the metrics, or of the registry.

use std::{
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    os::fd::OwnedFd,
    thread::{self, JoinHandle},
};

use tokio::{
    net::{TcpSocket, TcpStream},
    runtime::{self, Handle},
    sync::oneshot,
};

use crate::limits::ACCEPT_PAUSE;

/// The connections that may wait to be accepted, because hundreds of clients can start at once.
/// The kernel's `somaxconn` also limits them.
const BACKLOG: u32 = 4_096;

/// Accepts connections until it is dropped.
pub(crate) struct Listener {
    address: SocketAddr,
    runtime: Handle,
    /// Dropping the sender ends the thread.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Listener {
    /// Starts the thread `name`, which runs `background` and hands each connection to `serve`.
    /// Fails if threads or descriptors are short.
    pub(crate) fn start(
        name: &str,
        socket: TcpListener,
        background: impl Future<Output = ()> + Send + 'static,
        mut serve: impl FnMut(TcpStream, IpAddr) + Send + 'static,
    ) -> io::Result<Self> {
        let address = socket.local_addr()?;
        socket.set_nonblocking(true)?;
        let runtime = runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let socket = {
            let _context = runtime.enter();
            TcpSocket::from_std_stream(OwnedFd::from(socket).into()).listen(BACKLOG)?
        };
        runtime.spawn(background);
        runtime.spawn(async move {
            loop {
                match socket.accept().await {
                    Ok((stream, peer)) => serve(stream, peer.ip()),
                    // Descriptors or memory are short.
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                }
                // In a burst of connections, each gets its turn before later ones can replace it.
                tokio::task::yield_now().await;
            }
        });
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let _sender_is_dropped = runtime.block_on(stopped);
        };
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { address, runtime: handle, running: Some((stop, thread)) })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _has_ended = thread.join();
        }
    }
}
