//! `max.connections.per.ip` and its overrides. The limits are small, so the shards count together.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    net::{IpAddr, ToSocketAddrs},
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use millrace_engine::{config::ConnectionLimits, io::oneshot};

/// The open connections of each address. It is locked only when a connection opens or closes.
pub(super) type AddressCounts = Arc<Mutex<BTreeMap<IpAddr, usize>>>;

/// One shard's view of the limits.
pub(super) struct AddressLimit {
    counts: AddressCounts,
    /// The overrides that `resolved` was made from.
    written: Vec<(String, usize)>,
    resolved: BTreeMap<IpAddr, usize>,
}

/// A connection's place within its address's limit. Dropping it frees the place.
pub(super) struct Place(AddressCounts, IpAddr);

impl AddressLimit {
    pub(super) fn new(counts: AddressCounts) -> Self {
        Self { counts, written: Vec::new(), resolved: BTreeMap::new() }
    }

    /// A place for a new connection, or `None` if its address has too many.
    pub(super) async fn take(
        &mut self,
        limits: &ConnectionLimits,
        address: IpAddr,
    ) -> Option<Place> {
        if self.written != limits.overrides {
            self.written.clone_from(&limits.overrides);
            self.resolved = resolve_on_thread(self.written.clone()).await;
        }
        let address = address.to_canonical();
        let limit = self.resolved.get(&address).copied().unwrap_or(limits.per_address);
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.get(&address).copied().unwrap_or(0);
        (count < limit).then(|| {
            counts.insert(address, count + 1);
            Place(self.counts.clone(), address)
        })
    }
}

/// A name server may never respond. A thread of a pool would be missing then, and a shutdown would
/// wait for it.
async fn resolve_on_thread(overrides: Vec<(String, usize)>) -> BTreeMap<IpAddr, usize> {
    let (sender, receiver) = oneshot::channel();
    // If no thread can be started, the addresses still have their limits.
    let literal = |(host, limit): &(String, usize)| {
        Some((host.parse::<IpAddr>().ok()?.to_canonical(), *limit))
    };
    let addresses = overrides.iter().filter_map(literal).collect();
    let look_up = move || sender.send(resolve(&overrides));
    if let Err(error) = thread::Builder::new().name("lookup".to_owned()).spawn(look_up) {
        millrace_engine::notice!(
            "millrace: ignoring the host names in max.connections.per.ip.overrides: {error}"
        );
    }
    receiver.await.unwrap_or(addresses)
}

fn resolve(overrides: &[(String, usize)]) -> BTreeMap<IpAddr, usize> {
    let mut limits = BTreeMap::new();
    for (host, limit) in overrides {
        match (host.as_str(), 0).to_socket_addrs() {
            Ok(found) => limits.extend(found.map(|it| (it.ip().to_canonical(), *limit))),
            Err(error) => millrace_engine::notice!(
                "millrace: ignoring {host:?} in max.connections.per.ip.overrides: {error}"
            ),
        }
    }
    limits
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Occupied(mut count) = counts.entry(self.1) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}
