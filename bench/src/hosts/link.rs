//! Connections inside the hosts' network, from the worker that leads the loads to every worker.
//!
//! Each worker takes one connection, with a secret that has travelled only over `ssh` or `kubectl`,
//! and then closes its port.

use std::{
    fs::File,
    io::{self, Read},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use super::{
    Host, greeting,
    pipe::{POLL_INTERVAL, Pipe},
    ports::free_port,
};

/// How long a port stays open for the leader.
const LISTEN_LIMIT: Duration = Duration::from_secs(120);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How the leader reaches one worker.
#[derive(Serialize, Deserialize)]
pub(crate) struct Invitation {
    address: SocketAddr,
    secret: String,
}

/// Listens on `address`. Another thread gives the leader's connection to `serve`.
pub(crate) fn invite(
    address: &str,
    serve: impl FnOnce(&Pipe) + Send + 'static,
) -> io::Result<Invitation> {
    let listener = TcpListener::bind((address, free_port(address, &[])?))?;
    listener.set_nonblocking(true)?;
    let mut random = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut random)?;
    let secret = format!("{:032x}", u128::from_be_bytes(random));
    let invitation = Invitation { address: listener.local_addr()?, secret: secret.clone() };
    thread::Builder::new().spawn(move || {
        let pipe = accept(&listener, &secret);
        drop(listener);
        pipe.as_ref().map(serve)
    })?;
    Ok(invitation)
}

fn accept(listener: &TcpListener, secret: &str) -> Option<Pipe> {
    let began = Instant::now();
    while began.elapsed() < LISTEN_LIMIT {
        match listener.accept().and_then(|(socket, _)| greeting::answer(socket, secret)) {
            Ok(Some(pipe)) => return Some(pipe),
            _ => thread::sleep(POLL_INTERVAL / 10),
        }
    }
    None
}

impl Invitation {
    /// Connects to the worker called `name`.
    pub(crate) fn follow(&self, name: &str) -> Result<Arc<Host>> {
        let place = format!("{name} at {}", self.address);
        let socket = TcpStream::connect_timeout(&self.address, CONNECT_TIMEOUT)
            .map_err(|error| ClientError::invalid(format!("cannot reach {place}: {error}")))?;
        Ok(Arc::new(Host::new(name, greeting::call(socket, &place, &self.secret)?)))
    }
}
