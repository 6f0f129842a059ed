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
    types::lean::LeanSort,
};

/// The error is only a text, so that a name server's refusal never looks like a dead node's.
type Resolved = Result<Vec<SocketAddr>, String>;

type Waiters = BTreeMap<String, Vec<oneshot::Sender<Resolved>>>;

/// For each name that has several addresses, the order in which they are tried.
type Orders = BTreeMap<String, Vec<SocketAddr>>;

/// The lookups in progress. Clones share them.
#[derive(Clone)]
pub(in crate::io) struct Lookups {
    /// The CPUs for the threads, which would otherwise inherit the only CPU of a shard.
    cpus: Arc<[usize]>,
    waiters: Arc<Mutex<Waiters>>,
    orders: Arc<Mutex<Orders>>,
}

impl Lookups {
    pub(super) fn new(cpus: Arc<[usize]>) -> Self {
        Self { cpus, waiters: Arc::default(), orders: Arc::default() }
    }

    /// Resolves `HOST:PORT`. If there are IPv4 addresses, it returns only those, as listeners
    /// prefer them too.
    pub(in crate::io) async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let (sender, receiver) = oneshot::channel();
        self.join(address, sender)?;
        receiver.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    /// Makes `failed` the last choice for the name in `address`.
    pub(in crate::io) fn demote(&self, address: &str, failed: SocketAddr) {
        if let Some(order) = self.orders().get_mut(address) {
            order.lean_sort_by_key(|it| *it == failed);
        }
    }

    /// Makes the first choice the last one, if the name has several and more than `tried`.
    pub(in crate::io) fn rotate(&self, address: &str, tried: usize) -> bool {
        let mut orders = self.orders();
        let Some(order) = orders.get_mut(address).filter(|it| it.len() > tried) else {
            return false;
        };
        order.rotate_left(1);
        true
    }

    /// Keeps the order of the addresses that were known before, and puts new ones last.
    fn in_order(&self, address: &str, mut found: Vec<SocketAddr>) -> Vec<SocketAddr> {
        if found.iter().any(SocketAddr::is_ipv4) {
            found.retain(SocketAddr::is_ipv4);
        }
        let mut orders = self.orders();
        let before = orders.remove(address).unwrap_or_default();
        found.lean_sort_by_key(|new| before.iter().position(|it| it == new).unwrap_or(usize::MAX));
        found.dedup();
        if found.len() > 1 {
            if orders.len() >= LOOKUPS_AT_ONCE {
                orders.pop_first();
            }
            orders.insert(address.to_owned(), found.clone());
        }
        found
    }

    fn orders(&self) -> MutexGuard<'_, Orders> {
        self.orders.lock().unwrap_or_else(PoisonError::into_inner)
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
        let found = found.map(|found| self.in_order(address, found.collect()));
        let waiters = self.lock().remove(address);
        waiters.into_iter().flatten().for_each(|waiter| waiter.send(found.clone()));
    }

    fn lock(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
