//! What sysfs says about the request queue of a block device.

#![expect(clippy::disallowed_methods, reason = "asked once for a disk, on a blocking thread")]

use std::{fs, path::Path};

/// Where the kernel shows each block device by its number.
pub(super) const BLOCK_DEVICES: &str = "/sys/dev/block";

/// Whether the queue of `device` has the attribute `name` with this `value`. A device that is not
/// in `devices` has none.
pub(super) fn has(devices: &Path, device: u64, name: &str, value: &str) -> bool {
    let number = format!("{}:{}", libc::major(device), libc::minor(device));
    // A partition has the queue of its disk, which is the folder above its own.
    ["queue", "../queue"].iter().any(|queue| {
        let attribute = devices.join(&number).join(queue).join(name);
        fs::read_to_string(attribute).is_ok_and(|text| text.trim() == value)
    })
}

/// Whether one request can make a write durable, without a flush of the device's cache.
pub(super) fn writes_through(device: u64) -> bool {
    let devices = Path::new(BLOCK_DEVICES);
    has(devices, device, "write_cache", "write through") || has(devices, device, "fua", "1")
}
