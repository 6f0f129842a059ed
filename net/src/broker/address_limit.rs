//! `max.connections.per.ip` and its overrides. The limits are small, so the shards count together.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    net::{IpAddr, ToSocketAddrs},
    sync::{Arc, Mutex, PoisonError},
};

use millrace_engine::{
    config::ConnectionLimits,
    io::{Spawn, runtime::RealEnv},
};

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
        env: &RealEnv,
        limits: &ConnectionLimits,
        address: IpAddr,
    ) -> Option<Place> {
        if self.written != limits.overrides {
            self.written.clone_from(&limits.overrides);
            let written = self.written.clone();
            self.resolved = env.run_long(move || resolve(&written)).await;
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
