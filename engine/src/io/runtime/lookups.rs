//! Resolves the host names of other nodes.
//!
//! The system's resolver blocks and cannot be cancelled. Each address therefore gets a thread of
//! its own, which all callers for that address share. A lookup that hangs delays no other address,
//! and shutdown does not wait for it.

use std::{
    collections::BTreeMap,
    io,
    net::{SocketAddr, ToSocketAddrs},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};

use crate::{
    io::{oneshot, sys},
    limits::LOOKUPS_AT_ONCE,
};

/// The error is only a text, so that a name server's refusal never looks like a dead node's.
type Resolved = Result<SocketAddr, String>;

type Waiters = BTreeMap<String, Vec<oneshot::Sender<Resolved>>>;

/// The lookups in progress. Clones share them.
#[derive(Clone)]
pub(in crate::io) struct Lookups {
    /// The CPUs for the threads, which would otherwise inherit the only CPU of a shard.
    cpus: Arc<[usize]>,
    waiters: Arc<Mutex<Waiters>>,
}

impl Lookups {
    pub(super) fn new(cpus: Arc<[usize]>) -> Self {
        Self { cpus, waiters: Arc::default() }
    }

    /// Resolves `HOST:PORT`. It prefers IPv4, as listeners do.
    pub(in crate::io) async fn resolve(&self, address: &str) -> io::Result<SocketAddr> {
        let (sender, receiver) = oneshot::channel();
        self.join(address, sender)?;
        receiver.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    fn join(&self, address: &str, sender: oneshot::Sender<Resolved>) -> io::Result<()> {
        let mut all = self.lock();
        if let Some(waiters) = all.get_mut(address) {
            waiters.retain(oneshot::Sender::is_awaited);
            waiters.push(sender);
            return Ok(());
        }
        if all.len() >= LOOKUPS_AT_ONCE {
            return Err(io::Error::other("too many name lookups hang; check the name server"));
        }
        let (lookups, name) = (self.clone(), address.to_owned());
        #[expect(clippy::disallowed_methods, reason = "one of `LOOKUPS_AT_ONCE`")]
        thread::Builder::new().name("lookup".to_owned()).spawn(move || lookups.run(&name))?;
        all.insert(address.to_owned(), vec![sender]);
        Ok(())
    }

    fn run(&self, address: &str) {
        let _works_on_any_cpu = sys::keep_on(&self.cpus);
        let found = address.to_socket_addrs().map_err(|error| error.to_string());
        let first = found.and_then(|found| {
            found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| "the host has no address".into())
        });
        let waiters = self.lock().remove(address);
        waiters.into_iter().flatten().for_each(|waiter| waiter.send(first.clone()));
    }

    fn lock(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
