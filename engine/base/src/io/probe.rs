//! Start-up checks: what the runtime needs of the machine, before any of it runs.
//!
//! Owns nothing but the lock on a data directory. Each failure is one line that says what is
//! wrong, where, and what to do; nothing here panics or tries to go on with less.

#![expect(clippy::disallowed_methods, reason = "no shard runs yet that could stall")]

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    os::{fd::AsFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
};

use super::{buf::Pool, file, net::Listener, ring::Ring, runtime::RuntimeOptions, sys};
use crate::{
    error::{Error, Kind, Result},
    limits::{
        BIND_RETRIES, BIND_RETRY_INTERVAL, DESCRIPTORS_MIN, DESCRIPTORS_PER_SHARD,
        FREE_DISK_MIN_BYTES,
    },
    types::IDENTITY_FILE_NAME,
};

/// Name of the lock file in a data directory; Kafka's.
const LOCK_FILE: &str = ".lock";

fn failed(message: String) -> Error {
    Error::new(Kind::Fatal, message)
}

/// Checks that `options` can run on this machine, and raises the limits of this process as far as
/// it may. io_uring is checked unless the options allow epoll.
pub fn machine(options: &RuntimeOptions) -> Result<()> {
    options.check()?;
    let shards = u64::try_from(options.shards).unwrap_or(u64::MAX);
    // How much a ring takes of it depends on the kernel: each shard finds out when it makes its
    // own.
    sys::raise_limit(libc::RLIMIT_MEMLOCK)
        .map_err(|error| failed(format!("cannot raise the locked memory limit: {error}")))?;
    descriptors(DESCRIPTORS_MIN + shards * DESCRIPTORS_PER_SHARD)?;
    if options.needs_io_uring() {
        ring().map_err(|error| options.explain_no_io_uring(error))?;
    }
    Ok(())
}

/// Allows this process all the open files that it may have; returns how many. Fails, in one line,
/// where these are fewer than `needed`.
pub fn descriptors(needed: u64) -> Result<u64> {
    let limit = sys::raise_limit(libc::RLIMIT_NOFILE)
        .map_err(|error| failed(format!("cannot raise the open file limit: {error}")))?;
    if limit >= needed {
        return Ok(limit);
    }
    Err(failed(format!(
        "the open file limit is {limit}, but at least {needed} are needed; raise it with \
         `ulimit -n` or systemd's LimitNOFILE="
    )))
}

/// Builds the same ring as a shard. Its pool stays empty, because nothing is received.
fn ring() -> Result<()> {
    Ring::on_io_uring(Pool::new(0)).map(drop).map_err(|error| no_ring(&error))
}

fn kernel_release() -> String {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    release.trim().to_owned()
}

/// The major and the minor version of the running kernel, or zeros.
pub(super) fn kernel_version() -> [u32; 2] {
    let release = kernel_release();
    let mut numbers = release.split(|it: char| !it.is_ascii_digit());
    [(); 2].map(|()| numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0))
}

/// Why io_uring cannot be had, and what to do.
pub(super) fn no_ring(error: &io::Error) -> Error {
    if error.raw_os_error().is_none() {
        return failed(format!(
            "kernel {} lacks required io_uring features; upgrade to Linux 6.0 or newer",
            kernel_release()
        ));
    }
    let setting = fs::read_to_string("/proc/sys/kernel/io_uring_disabled").unwrap_or_default();
    failed(format!("io_uring is {} ({error})", ring_advice(error, setting.trim())))
}

/// What to do about `error` where `kernel.io_uring_disabled` is `setting`.
fn ring_advice(error: &io::Error, setting: &str) -> &'static str {
    match (error.raw_os_error(), setting) {
        (Some(libc::EPERM), "1" | "2") => {
            "disabled; run `sysctl kernel.io_uring_disabled=0` on the host"
        }
        (Some(libc::EPERM), _) => {
            "forbidden, most likely by seccomp; run the container with a profile that allows \
             io_uring_setup, io_uring_enter and io_uring_register"
        }
        (Some(libc::ENOSYS), _) => {
            "missing or blocked; use Linux 6.0 or newer, with io_uring enabled"
        }
        (Some(libc::ENOMEM), _) => {
            "out of locked memory; run fewer shards with --shards, or raise the limit with \
             `ulimit -l`, systemd's LimitMEMLOCK= or Docker's `--ulimit memlock=-1`"
        }
        (Some(libc::EMFILE | libc::ENFILE), _) => "out of file descriptors; raise `ulimit -n`",
        (Some(libc::EINVAL), _) => {
            "incomplete, because this kernel refuses a ring or its buffers; try another kernel"
        }
        _ => "refused by the kernel; check the kernel log",
    }
}

/// A data directory that this process holds the lock of; dropping it gives the lock up.
#[derive(Debug)]
pub struct DataDir {
    _lock: File,
}

/// Makes the data directory `path` if absent, durably in the one above it, locks it for this
/// process, and checks that it can be written to. Blocks; call it before shards run.
pub fn data_dir(path: &Path) -> Result<DataDir> {
    let explain = |error: &io::Error| explain_dir(path, error);
    if let Err(error) = file::check_mounted(path) {
        let text = format!("log directory {}: {error}", path.display());
        // A node that has its data here has not mistaken the place.
        if !path.join(IDENTITY_FILE_NAME).exists() {
            return Err(failed(text));
        }
        crate::notice!("millrace: {text}");
    }
    file::create_data_dir(path).map_err(|error| explain(&error))?;
    let lock = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path.join(LOCK_FILE))
        .map_err(|error| explain(&error))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(failed(format!(
                "{}: in use by another process; stop that process or choose another directory",
                path.display()
            )));
        }
        Err(TryLockError::Error(error)) => return Err(explain(&error)),
    }
    let free_bytes = sys::free_bytes(&lock).map_err(|error| explain(&error))?;
    if free_bytes < FREE_DISK_MIN_BYTES && !holds_data(path) {
        return Err(failed(format!(
            "{}: {} MiB free, at least {} MiB needed; free some space or choose another directory",
            path.display(),
            free_bytes >> 20,
            FREE_DISK_MIN_BYTES >> 20
        )));
    }
    let scratch = format!(".direct-probe-{}", std::process::id());
    file::examine(path, &scratch).map_err(|error| explain(&error))?;
    Ok(DataDir { _lock: lock })
}

/// Whether a broker runs on the data directory `path`: ours, or Kafka, with its own kind of lock.
pub fn is_in_use(path: &Path) -> bool {
    File::open(path.join(LOCK_FILE)).is_ok_and(|lock| {
        matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock))
            || sys::has_record_lock(lock.as_fd()).unwrap_or(false)
    })
}

/// Whether an earlier process has stored something there: what is read, and retention, which makes
/// room, need a start.
fn holds_data(path: &Path) -> bool {
    let is_ours = |entry: fs::DirEntry| {
        entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.file_name() != "lost+found"
    };
    fs::read_dir(path).is_ok_and(|entries| entries.flatten().any(is_ours))
}

/// Checks that no two of `dirs`, which exist, are the same directory by way of `..` or a link: its
/// partitions would be opened twice. Blocks; call it before shards run.
pub fn distinct(dirs: &[PathBuf]) -> Result<()> {
    let mut places: Vec<((u64, u64), &Path)> = Vec::with_capacity(dirs.len());
    for dir in dirs {
        let found = fs::metadata(dir).map_err(|error| explain_dir(dir, &error))?;
        let place = (found.dev(), found.ino());
        if let Some((_, earlier)) = places.iter().find(|(known, _)| *known == place) {
            return Err(failed(format!(
                "log.dirs: {} and {} are the same directory; list it only once",
                earlier.display(),
                dir.display()
            )));
        }
        places.push((place, dir));
    }
    Ok(())
}

fn explain_dir(path: &Path, error: &io::Error) -> Error {
    let advice = match error.raw_os_error() {
        Some(libc::EACCES | libc::EPERM) => match fs::metadata(path) {
            Ok(found) => format!(
                "user {} owns it but this process runs as user {}; `chown` it or run as the owner",
                found.uid(),
                sys::user_id()
            ),
            Err(_) => {
                "this user cannot access a parent directory; `chmod` or `chown` it".to_owned()
            }
        },
        Some(libc::EROFS) => "the file system is mounted read-only; remount it writable, or add \
                              the directory to systemd's ReadWritePaths="
            .to_owned(),
        Some(libc::ENOSPC | libc::EDQUOT) => {
            "the disk is full; free some space or choose another directory".to_owned()
        }
        Some(libc::ENOTDIR | libc::EEXIST) => {
            "a file is in the way; move it or choose another directory".to_owned()
        }
        _ => "check the disk and the kernel log".to_owned(),
    };
    failed(format!("{}: {error}: {advice}", path.display()))
}

/// Binds `address`, and tries again for a while where it is in use: the kernel takes down the ring
/// of a killed process after that process is gone, and its listening socket with the ring.
fn bind(address: SocketAddr, backlog: i32) -> io::Result<Listener> {
    for _ in 0..BIND_RETRIES {
        match Listener::bind(address, backlog) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                std::thread::sleep(BIND_RETRY_INTERVAL);
            }
            bound => return bound,
        }
    }
    Listener::bind(address, backlog)
}

/// The address that stands for all of this host's.
#[must_use]
pub fn every_address() -> IpAddr {
    let apart = fs::read_to_string("/proc/sys/net/ipv6/bindv6only");
    every_address_where(&apart.unwrap_or_default())
}

/// `::` takes IPv4 too, but where IPv6 is off, which leaves no `net.ipv6.bindv6only`, or where that
/// keeps the two apart.
fn every_address_where(bindv6only: &str) -> IpAddr {
    match bindv6only.trim() {
        "0" => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Listens on `address` with room for `backlog` connections that wait to be accepted; a failure
/// says what to do.
pub fn listen(address: SocketAddr, backlog: i32) -> Result<Listener> {
    bind(address, backlog).map_err(|error| {
        let advice = match error.raw_os_error() {
            Some(libc::EADDRINUSE) => "another process listens there; stop it or change the port",
            Some(libc::EADDRNOTAVAIL) => "this host has no such address; change `listeners`",
            Some(libc::EACCES) => "ports below 1024 need privileges; choose a higher one",
            _ => "check `listeners`",
        };
        failed(format!("cannot listen on {address}: {error}: {advice}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_line(error: &Error, part: &str) {
        let text = error.to_string();
        assert!(text.contains(part) && !text.contains('\n'), "{text}");
    }

    #[test]
    fn this_machine_will_do() {
        machine(&RuntimeOptions::for_tests(2)).expect("tests run here");
        assert!(descriptors(0).expect("raised") >= DESCRIPTORS_MIN);
        let many = RuntimeOptions { shards: 250, ..RuntimeOptions::default() };
        one_line(&super::machine(&many).expect_err("too many"), "250 shards");
        one_line(&descriptors(u64::MAX).expect_err("too many"), "ulimit -n");
    }

    #[test]
    fn a_ring_that_is_refused_is_explained() {
        for (code, setting, part) in [
            (libc::EPERM, "1", "sysctl kernel.io_uring_disabled=0"),
            (libc::EPERM, "2", "sysctl kernel.io_uring_disabled=0"),
            (libc::EPERM, "0", "seccomp"),
            (libc::EPERM, "", "seccomp"),
            (libc::ENOSYS, "0", "Linux 6.0"),
            (libc::ENOMEM, "0", "--shards"),
            (libc::EMFILE, "0", "ulimit -n"),
            (libc::EINVAL, "0", "another kernel"),
            (libc::EIO, "0", "refused"),
        ] {
            let advice = ring_advice(&io::Error::from_raw_os_error(code), setting);
            assert!(advice.contains(part), "{code}, {setting}: {advice}");
        }
        one_line(&no_ring(&io::Error::from_raw_os_error(libc::ENOSYS)), "Linux 6.0");
        one_line(&no_ring(&io::ErrorKind::Unsupported.into()), "lacks required io_uring features");
    }

    /// The second was refused as in use by another process.
    #[test]
    fn one_directory_by_two_names_is_refused_by_both() {
        let parent = tempfile::tempdir().expect("can be made");
        let [first, second] = ["first", "second"].map(|name| parent.path().join(name));
        for dir in [&first, &second] {
            fs::create_dir(dir).expect("can be made");
        }
        let link = parent.path().join("link");
        std::os::unix::fs::symlink(&first, &link).expect("can be made");
        distinct(&[first.clone(), second.clone()]).expect("two directories");
        for again in [second.join("../first"), link] {
            let error = distinct(&[first.clone(), second.clone(), again.clone()]);
            let named = format!("{} and {}", first.display(), again.display());
            one_line(&error.expect_err("the same"), &named);
        }
    }

    #[test]
    fn a_data_directory_is_for_one_process() {
        let parent = tempfile::tempdir().expect("can be made");
        let path = parent.path().join("data");
        let dir = data_dir(&path).expect("new");
        assert!(path.join(LOCK_FILE).exists());
        one_line(&data_dir(&path).expect_err("locked"), "another process");
        drop(dir);
        data_dir(&path).expect("free again");
        let file = parent.path().join("file");
        fs::write(&file, "").expect("can be written");
        one_line(&data_dir(&file).expect_err("a file"), "in the way");
        one_line(&data_dir(Path::new("/proc/nothing")).expect_err("refused"), "/proc/nothing");
    }

    #[test]
    fn every_address_is_of_ipv4_where_ipv6_does_not_include_it() {
        for (apart, expected) in [("0\n", "::"), ("1\n", "0.0.0.0"), ("", "0.0.0.0")] {
            assert_eq!(every_address_where(apart).to_string(), expected, "{apart:?}");
        }
    }

    #[test]
    fn a_taken_port_is_explained() {
        let taken = listen("127.0.0.1:0".parse().expect("an address"), 16).expect("a free port");
        one_line(&listen(taken.local_address(), 16).expect_err("taken"), "change the port");
        let foreign = "192.0.2.1:0".parse().expect("an address");
        one_line(&listen(foreign, 16).expect_err("not ours"), "no such address");
    }
}
