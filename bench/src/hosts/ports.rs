//! The ports on which brokers and workers listen if the benchmark starts them.

use std::{io, net::TcpListener, ops::Range};

use crate::payload::new_run;

/// Below those that the kernel gives to outgoing connections, which could take one meanwhile.
const PORTS: Range<u16> = 10_000..19_000;
const PORTS_IN_A_ROW: u16 = 8;

/// One with free ones behind it, for a broker with a port for each core. It is none of `taken`.
pub(crate) fn free_port(address: &str, taken: &[u16]) -> io::Result<u16> {
    let own = TcpListener::bind((address, 0)).and_then(|it| it.local_addr());
    let own = own.map_err(|it| io::Error::other(format!("cannot listen on {address}: {it}")))?;
    let is_free = |port| !taken.contains(&port) && TcpListener::bind((own.ip(), port)).is_ok();
    let firsts = PORTS.step_by(PORTS_IN_A_ROW.into());
    let mut firsts =
        firsts.clone().cycle().skip(new_run() as usize % firsts.len()).take(firsts.len());
    let found = firsts.find(|first| (*first..first + PORTS_IN_A_ROW).all(is_free));
    found.ok_or_else(|| io::Error::other(format!("no free port on {address}")))
}
