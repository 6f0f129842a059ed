//! The I/O scheduler, the write cache and the costs of a block device.

use millrace_engine::config::BrokerConfig;

use crate::tune::{
    devices::BlockDevice,
    finding::{Finding, Status},
    host::Host,
    tunable::Tunable,
};

const WRITE_BACK: &str = "write back";

/// The findings about `device`. A device on top of others leaves the scheduling to those, unless
/// it queues requests itself, as dm-multipath does.
pub(crate) fn check(host: &Host, device: &BlockDevice) -> Vec<Finding> {
    let has_queues = host.resolve(device.directory().join("mq")).is_ok();
    let scheduler = (has_queues || device.lower(host).is_empty()).then(|| scheduler(host, device));
    scheduler.into_iter().chain([write_cache(host, device)]).collect()
}

fn scheduler(host: &Host, disk: &BlockDevice) -> Finding {
    let queue = |name| host.read(disk.directory().join("queue").join(name)).unwrap_or_default();
    // Before Linux 6.10, a zoned disk depends on mq-deadline to keep its writes in order.
    let needs_order = queue("rotational") == "1" || queue("zoned").starts_with("host-");
    let finding = if needs_order && queue("scheduler").contains("mq-deadline") {
        let reason = "mq-deadline sorts requests for a rotating disk and bounds their wait. none \
                      is fine too if a RAID controller or a hypervisor does that.";
        Finding::new("io-scheduler", "mq-deadline", reason)
    } else {
        let reason = "A solid-state disk needs no sorting of requests, so a scheduler only adds \
                      latency and CPU time.";
        Finding::new("io-scheduler", "none", reason)
    };
    let tunable = Tunable::Scheduler(disk.name());
    let current = tunable.read(host);
    let is_fine = |name: &str| name == "none" || needs_order && name == "mq-deadline";
    finding.about(disk.name()).tuning(tunable, current, is_fine)
}

fn write_cache(host: &Host, device: &BlockDevice) -> Finding {
    let finding = |reason| {
        let recommended = "write back, unless the device has no volatile cache";
        Finding::new("write-cache", recommended, reason).about(device.name())
    };
    let flushed = "With write back, the kernel flushes the device's cache at each fsync. Never \
                   write \"write through\" to queue/write_cache: the flushes stop, but the cache \
                   stays on.";
    let skipped = "The kernel sends this device no flushes, although a volatile cache is under \
                   it. A power cut can lose acknowledged records. Write \"write back\" to its \
                   queue/write_cache, unless a battery protects that cache.";
    let claimed = "The kernel sends this device no flushes. That is safe only if it has no write \
                   cache, or one with power-loss protection. Otherwise a power cut can lose \
                   acknowledged records, so check its data sheet.";
    let path = device.directory().join("queue/write_cache");
    match host.read(&path) {
        Err(error) => finding(flushed).unreadable(&path.to_string_lossy(), &error),
        Ok(mode) if mode == WRITE_BACK => finding(flushed).found(Status::Ok, mode),
        Ok(mode) if device.stack(host).iter().any(|device| reports_cache(host, device)) => {
            finding(skipped).found(Status::Warning, mode)
        }
        Ok(mode) => finding(claimed).found(Status::Note, mode),
    }
}

/// What a commit costs on `device`, and the caps that the broker will assume for it.
pub(crate) fn costs(host: &Host, config: &BrokerConfig, device: &BlockDevice) -> Finding {
    let reason = "The broker writes small batches twice while the device has room, and once when \
                  it is full. It learns the device's caps under load, and shows them as \
                  millrace_disk_bandwidth_bytes_per_second and \
                  millrace_disk_max_requests_per_second. millrace.disk.bytes.per.second and \
                  millrace.disk.requests.per.second state them instead.";
    let finding = Finding::new("device-costs", "learned, or as in its data sheet", reason)
        .about(device.name());
    let queue = |name| host.read(device.directory().join("queue").join(name));
    let commit = match queue("write_cache") {
        Err(_) => "the requests of a commit are unknown",
        Ok(mode) if mode != WRITE_BACK => "a commit is one write",
        Ok(_) if queue("fua").is_ok_and(|it| it == "1") => "a commit is one write with FUA",
        Ok(_) => "a commit is a write and a flush",
    };
    let cap = |stated: u64, unit: &str| match stated {
        0 => format!("{unit} are learned"),
        _ => format!("{stated} {unit}"),
    };
    let bytes = cap(config.disk_bytes_per_second(), "bytes/s");
    let requests = cap(config.disk_requests_per_second(), "requests/s");
    finding.found(Status::Ok, format!("{commit}; {bytes}; {requests}"))
}

/// Whether the block layer, or the virtio or SCSI driver, knows of a write-back cache.
fn reports_cache(host: &Host, device: &BlockDevice) -> bool {
    let scsi = device.directory().join("device/scsi_disk");
    let of_scsi = host.list(&scsi).into_iter().map(|name| scsi.join(name).join("cache_type"));
    let others = ["queue/write_cache", "cache_type"].map(|name| device.directory().join(name));
    of_scsi.chain(others).any(|path| host.read(path).is_ok_and(|it| it.starts_with(WRITE_BACK)))
}
