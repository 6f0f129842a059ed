//! Measures how long a small write takes to become durable.
//!
//! Like the broker, it overwrites blocks that are already written, with direct I/O if possible. The
//! file has no name, so it disappears however the process ends.

use std::{
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
    time::{Duration, Instant},
};

use millrace_bench::latency::{Distribution, Quantiles};
use millrace_engine::limits::DIRECT_ALIGNMENT_BYTES as BLOCK_BYTES;
use nix::fcntl::OFlag;

use crate::{
    json::Json,
    tune::{
        finding::{Finding, Status},
        host::Host,
        limits::{FSYNC_FILE_BYTES, FSYNC_SAMPLES_MAX, FSYNC_SLOW, FSYNC_TIME_MAX},
    },
};

/// The fsync latency in `directory`, a resolved path.
pub(crate) fn check(host: &Host, directory: &Path) -> Finding {
    let reason = "A produce request waits for at least one fsync. This is the time to write 4 KiB \
                  and flush it. Other load on the disk adds to it.";
    let recommended = format!("p99 of at most {} ms", FSYNC_SLOW.as_millis());
    let finding =
        Finding::new("fsync-latency", recommended, reason).about(directory.to_string_lossy());
    let path = host.join(directory);
    let measured = match measure(&path, OFlag::O_DIRECT) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            measure(&path, OFlag::empty()).map(|latency| (latency, false))
        }
        direct => direct.map(|latency| (latency, true)),
    };
    let (Quantiles { count, p50, p99, max, .. }, is_direct) = match measured {
        Ok(measured) => measured,
        Err(error) => {
            let current = format!("cannot write a temporary file: {error}");
            return finding.found(Status::Unavailable, current);
        }
    };
    let [p50_ms, p99_ms, max_ms] = [p50, p99, max].map(|time| time.as_secs_f64() * 1e3);
    let mode = if is_direct { "direct" } else { "buffered" };
    let current = format!(
        "p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, max {max_ms:.2} ms in {count} {mode} writes"
    );
    let micros = |time: Duration| Json::from(i64::try_from(time.as_micros()).ok());
    finding.found(Status::Note.unless(p99 <= FSYNC_SLOW), current).measured(Json::Object(vec![
        ("samples", count.into()),
        ("p50_us", micros(p50)),
        ("p99_us", micros(p99)),
        ("max_us", micros(max)),
        ("direct", is_direct.into()),
    ]))
}

fn measure(directory: &Path, flags: OFlag) -> io::Result<Quantiles> {
    let file = unnamed_file(directory, flags)?;
    // Random bytes, which no layer can compress or skip.
    let random = RandomState::new();
    let words = (0_u64..).flat_map(|index| random.hash_one(index).to_le_bytes());
    let memory: Vec<u8> = words.take(FSYNC_FILE_BYTES + BLOCK_BYTES).collect();
    let address = memory.as_ptr().addr();
    let noise = &memory[address.next_multiple_of(BLOCK_BYTES) - address..][..FSYNC_FILE_BYTES];
    file.write_all_at(noise, 0)?;
    file.sync_all()?;

    let (mut latency, started) = (Distribution::new(), Instant::now());
    let offsets = (0..FSYNC_FILE_BYTES as u64).step_by(BLOCK_BYTES).cycle();
    // The shift gives each block new contents in every round.
    let blocks = noise.chunks(BLOCK_BYTES).skip(1).cycle();
    for (offset, block) in offsets.zip(blocks).take(FSYNC_SAMPLES_MAX) {
        let began = Instant::now();
        file.write_all_at(block, offset)?;
        file.sync_data()?;
        latency.record(began.elapsed());
        if started.elapsed() >= FSYNC_TIME_MAX {
            break;
        }
    }
    Ok(latency.quantiles())
}

fn unnamed_file(directory: &Path, flags: OFlag) -> io::Result<File> {
    let open = |path: &Path, flags: OFlag| {
        File::options().write(true).mode(0o600).custom_flags(flags.bits()).open(path)
    };
    match open(directory, flags | OFlag::O_TMPFILE) {
        // Some file systems, such as NFS, lack O_TMPFILE. The name exists only until it is open.
        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
            let path = directory.join(format!(".tune-fsync-{}", std::process::id()));
            let file = open(&path, flags | OFlag::O_CREAT | OFlag::O_EXCL);
            // An open that refuses O_DIRECT has already created the file.
            let removed = fs::remove_file(&path);
            file.and_then(|file| removed.map(|()| file))
        }
        file => file,
    }
}
