//! Checks that a process uses no network address except loopback.

use std::{net::IpAddr, process::Command};

use millrace_tests::install::{self, Outcome};

/// Fails if the process has a TCP or UDP socket on any other address, or on all addresses.
pub(crate) fn check(pid: u32) -> Outcome<()> {
    install::debian("ss", &["iproute2"])?;
    let sockets = Command::new("ss").arg("-Htuanp").output()?.stdout;
    check_listing(&String::from_utf8_lossy(&sockets), pid)
}

fn check_listing(sockets: &str, pid: u32) -> Outcome<()> {
    let owner = format!("pid={pid},");
    let mut own = sockets.lines().filter(|line| line.contains(&owner)).peekable();
    own.peek().ok_or("ss lists no socket of the system")?;
    // A socket that is bound to loopback can reach no other host, so its peer needs no check.
    let is_local = |line: &&str| line.split_whitespace().nth(4).is_some_and(is_loopback);
    own.find(|line| !is_local(line))
        .map_or(Ok(()), |line| Err(format!("a socket is not on loopback: {line}").into()))
}

fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
    host.and_then(|it| it.parse::<IpAddr>().ok()).is_some_and(|it| it.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sockets_on_loopback_pass() {
        let check = |address: &str, pid| {
            let line = format!("tcp LISTEN 0 50 {address} *:* users:((\"java\",pid=7,fd=9))");
            check_listing(&line, pid).is_ok()
        };
        for address in ["127.0.0.1:80", "[::1]:80", "[::ffff:127.0.0.1]:80"] {
            assert!(check(address, 7), "{address}");
        }
        for address in ["*:80", "0.0.0.0:80", "[::]:80", "192.0.2.1:80"] {
            assert!(!check(address, 7), "{address}");
        }
        assert!(!check("127.0.0.1:80", 8), "a listing without the process proves nothing");
    }
}
