//! The kernel's limits on socket buffers, which bound a connection's bytes per round trip.

use millrace_engine::config::BrokerConfig;

use crate::tune::{
    finding::{Finding, Status},
    host::Host,
    limits::SOCKET_BUFFER_BYTES_RECOMMENDED,
};

/// Checks the cap on each size that is set, and otherwise the limit of the automatic size.
pub(crate) fn check(host: &Host, config: &BrokerConfig) -> [Finding; 2] {
    let sizes = config.socket_buffers();
    let receive_bytes = sizes.receive_bytes.max(sizes.replica_receive_bytes);
    [
        limit(host, "send-buffer", "wmem", sizes.send_bytes),
        limit(host, "receive-buffer", "rmem", receive_bytes),
    ]
}

fn limit(host: &Host, check: &'static str, memory: &str, chosen: Option<usize>) -> Finding {
    let (sysctl, status, reason) = if chosen.is_some() {
        let reason = "The kernel caps the broker's socket buffer settings at this size.";
        (format!("net.core.{memory}_max"), Status::Warning, reason)
    } else {
        let reason = "A connection carries at most one buffer per round trip: 4 MiB give 140 MB/s \
                      at 30 ms. Raise the sysctl's last value if clients or replicas are distant.";
        (format!("net.ipv4.tcp_{memory}"), Status::Note, reason)
    };
    let least = chosen.unwrap_or(SOCKET_BUFFER_BYTES_RECOMMENDED);
    let finding = Finding::new(check, format!("{sysctl} of at least {least}"), reason);
    let path = format!("/proc/sys/{}", sysctl.replace('.', "/"));
    match host.read(&path) {
        Ok(values) => {
            let most = values.split_whitespace().last().unwrap_or_default();
            finding.found(status.unless(most.parse().is_ok_and(|it: usize| it >= least)), most)
        }
        Err(error) => finding.unreadable(&path, &error),
    }
}
