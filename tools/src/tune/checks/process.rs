//! What the kernel allows a process: resource limits, the listen backlog and io_uring.

use millrace_engine::{
    config::BrokerConfig,
    io::{probe, runtime::RuntimeOptions},
};

use crate::tune::{
    finding::{Finding, Status},
    host::Host,
    limits::{LOCKED_BYTES_PER_SHARD, OPEN_FILES_RECOMMENDED},
    tunable::Tunable,
};

const LIMITS: &str = "/proc/self/limits";

/// The limits of this process, which a broker started in the same way would have.
pub(crate) fn limits(host: &Host, config: &BrokerConfig) -> [Finding; 3] {
    let files = "Each connection needs a descriptor, and each partition several. This is the hard \
                 limit of this shell; a service takes its own from LimitNOFILE=.";
    let locked = "Some kernels count each shard's io_uring as locked memory, in bytes. This is \
                  the hard limit of this shell; a service takes its own from LimitMEMLOCK=.";
    let cpus = config.cpu_list.as_ref().map(|cpus| cpus.as_slice().len());
    let shards = config.shards.or(cpus).unwrap_or_else(|| RuntimeOptions::default().shards);
    let locked_bytes = LOCKED_BYTES_PER_SHARD * shards as u64;
    [
        hard_limit(host, "open-files", "Max open files", OPEN_FILES_RECOMMENDED, files),
        hard_limit(host, "locked-memory", "Max locked memory", locked_bytes, locked),
        listen_backlog(host, config.socket_listen_backlog_size),
    ]
}

/// The broker raises its soft limits itself, so only the hard limit matters.
fn hard_limit(
    host: &Host,
    check: &'static str,
    row: &str,
    least: u64,
    reason: &'static str,
) -> Finding {
    let finding = Finding::new(check, format!("at least {least}"), reason);
    let table = match host.read(LIMITS) {
        Ok(table) => table,
        Err(error) => return finding.unreadable(LIMITS, &error),
    };
    let hard = table.lines().find_map(|line| line.strip_prefix(row)?.split_whitespace().nth(1));
    let Some(hard) = hard else {
        return finding.found(Status::Unavailable, format!("{LIMITS} has no row '{row}'"));
    };
    let is_enough = hard == "unlimited" || hard.parse().is_ok_and(|hard: u64| hard >= least);
    finding.found(Status::Warning.unless(is_enough), hard)
}

fn listen_backlog(host: &Host, wanted: i32) -> Finding {
    let reason = "The kernel caps socket.listen.backlog.size at net.core.somaxconn, and drops \
                  further connection attempts when many clients reconnect at once.";
    let is_enough = |value: &str| value.parse().is_ok_and(|value: i32| value >= wanted);
    let current = Tunable::ListenBacklog.read(host);
    let finding = Finding::new("listen-backlog", wanted.to_string(), reason);
    finding.tuning(Tunable::ListenBacklog, current, is_enough)
}

/// Creates a ring as the broker does at startup. This asks the running kernel, also with `--root`.
pub(crate) fn io_uring(host: &Host) -> Finding {
    let reason = "The broker is fastest with io_uring. It needs multishot receives (Linux 6.0), \
                  and saves CPU time with deferred task work (Linux 6.1).";
    let finding = Finding::new("io-uring", "allowed, on Linux 6.1 or newer", reason);
    if let Err(error) = probe::machine(&RuntimeOptions { shards: 1, ..RuntimeOptions::default() }) {
        return finding.found(Status::Warning, error.to_string());
    }
    // The probe passes for root, but the broker usually runs as another user.
    if host.read("/proc/sys/kernel/io_uring_disabled").is_ok_and(|value| value == "1") {
        let current =
            "allowed only for root and kernel.io_uring_group (kernel.io_uring_disabled=1)";
        return finding.found(Status::Warning, current);
    }
    match host.read("/proc/sys/kernel/osrelease") {
        Ok(release) if release.starts_with("6.0.") => {
            finding.found(Status::Note, format!("no deferred task work on Linux {release}"))
        }
        Ok(release) => {
            finding.found(Status::Ok, format!("allowed, with all features, on Linux {release}"))
        }
        Err(_) => finding.found(Status::Ok, "allowed, with the required features"),
    }
}
