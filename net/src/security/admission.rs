//! The memory budget and the deadline of one thread's connections that have not authenticated yet.
//!
//! A new connection is always admitted. If the budget is exceeded, the address that uses most loses
//! a connection, so a flood from one host does not keep others out.

use std::{
    cell::RefCell, cmp::Reverse, collections::BTreeMap, net::IpAddr, rc::Rc, time::Duration,
};

use millrace_engine::{
    io::{Clock, race},
    shard::signal::Signal,
};

use crate::limits::UNAUTHENTICATED_BASE_BYTES;

pub(crate) struct Admission {
    budget_bytes: usize,
    timeout: Duration,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    last_number: u64,
    bytes: usize,
    hosts: BTreeMap<IpAddr, Host>,
}

#[derive(Default)]
struct Host {
    bytes: usize,
    connections: BTreeMap<u64, (usize, Rc<Signal>)>,
}

/// One connection's share. Dropping it returns the share.
pub(crate) struct Ticket {
    admission: Rc<Admission>,
    address: IpAddr,
    number: u64,
    evicted: Rc<Signal>,
}

impl Admission {
    pub(crate) fn new(budget_bytes: usize, timeout: Duration) -> Rc<Self> {
        Rc::new(Self { budget_bytes, timeout, state: RefCell::default() })
    }

    pub(crate) fn admit(self: &Rc<Self>, address: IpAddr) -> Ticket {
        let (mut state, evicted) = (self.state.borrow_mut(), Rc::<Signal>::default());
        state.last_number += 1;
        let number = state.last_number;
        state.hosts.entry(address).or_default().connections.insert(number, (0, evicted.clone()));
        state.charge(address, number, UNAUTHENTICATED_BASE_BYTES, self.budget_bytes);
        Ticket { admission: self.clone(), address, number, evicted }
    }
}

impl State {
    fn charge(&mut self, address: IpAddr, number: u64, bytes: usize, budget_bytes: usize) {
        let Some(host) = self.hosts.get_mut(&address) else { return };
        let Some((own, _)) = host.connections.get_mut(&number) else { return };
        *own += bytes;
        host.bytes += bytes;
        self.bytes += bytes;
        while self.bytes > budget_bytes && self.evict().is_some() {}
    }

    /// Among hosts or connections of about the same size, the oldest goes first.
    fn evict(&mut self) -> Option<()> {
        let rank = |bytes: usize, number| (bytes / UNAUTHENTICATED_BASE_BYTES, Reverse(number));
        let of_host = |host: &Host| rank(host.bytes, host.connections.keys().next().copied());
        let (&address, host) = self.hosts.iter().max_by_key(|(_, host)| of_host(host))?;
        let connections = host.connections.iter();
        let (&number, _) = connections.max_by_key(|(number, it)| rank(it.0, Some(**number)))?;
        self.remove(address, number).map(|evicted| evicted.fire())
    }

    fn remove(&mut self, address: IpAddr, number: u64) -> Option<Rc<Signal>> {
        let host = self.hosts.get_mut(&address)?;
        let (bytes, evicted) = host.connections.remove(&number)?;
        host.bytes -= bytes;
        self.bytes -= bytes;
        if host.connections.is_empty() {
            self.hosts.remove(&address);
        }
        Some(evicted)
    }
}

impl Ticket {
    /// Counts received bytes twice, because a parsed copy of them may be kept too.
    pub(crate) fn received(&self, bytes: usize) {
        let Admission { state, budget_bytes, .. } = &*self.admission;
        state.borrow_mut().charge(self.address, self.number, 2 * bytes, *budget_bytes);
    }

    /// Completes with the reason when the connection must be closed.
    pub(crate) async fn expired(&self, clock: &impl Clock) -> &'static str {
        match race(self.evicted.wait(), clock.sleep(self.admission.timeout)).await {
            Some(()) => "too many connections are waiting to authenticate",
            None => "it took longer than millrace.authentication.timeout.ms",
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.admission.state.borrow_mut().remove(self.address, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_evicts_its_own_oldest_connections() {
        let admission = Admission::new(4 * UNAUTHENTICATED_BASE_BYTES, Duration::MAX);
        let good = admission.admit([127, 0, 0, 1].into());
        let flood: Vec<_> = (0..5).map(|_| admission.admit([127, 0, 0, 2].into())).collect();
        let evicted = || flood.iter().map(|it| it.evicted.is_fired()).collect::<Vec<_>>();
        assert_eq!(evicted(), [true, true, false, false, false]);
        flood[4].received(UNAUTHENTICATED_BASE_BYTES);
        assert_eq!(evicted(), [true, true, false, false, true]);
        assert!(!good.evicted.is_fired());
        drop((good, flood));
        let state = admission.state.borrow();
        assert_eq!((state.bytes, state.hosts.len()), (0, 0));
    }
}
