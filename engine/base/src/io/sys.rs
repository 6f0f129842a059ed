//! The few system calls that the standard library does not offer, each behind a safe function.
//!
//! Owns no state. Knows nothing of rings or shards. Every function returns the operating system's
//! own error and never retries.

use std::{
    ffi::CString,
    fs::File,
    io,
    mem::MaybeUninit,
    net::SocketAddr,
    ops::Range,
    os::{
        fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
    path::Path,
    time::Duration,
};

use smallvec::SmallVec;

use super::{
    Space,
    buf::{IoRange, Slice, TailBuf},
};

fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

fn count(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}

/// A new blocking eventfd with count 0: blocking, so that a ring read of it waits for a signal.
pub(super) fn eventfd() -> io::Result<File> {
    // SAFETY: takes plain numbers and returns a new descriptor or an error.
    let fd = check(unsafe { libc::eventfd(0, libc::EFD_CLOEXEC) })?;
    // SAFETY: the descriptor is new and nobody else's.
    Ok(File::from(unsafe { OwnedFd::from_raw_fd(fd) }))
}

/// A new timerfd on the monotonic clock, not yet set.
pub(super) fn timerfd() -> io::Result<OwnedFd> {
    // SAFETY: takes plain numbers and returns a new descriptor or an error.
    let fd = check(unsafe { libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_CLOEXEC) })?;
    // SAFETY: the descriptor is new and nobody else's.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Sets a timerfd to expire once, when [`monotonic_ns`] reaches `deadline_ns`.
pub(super) fn set_timer(timer: BorrowedFd<'_>, deadline_ns: u64) -> io::Result<()> {
    let (it_interval, it_value) =
        (timespec(Duration::ZERO), timespec(Duration::from_nanos(deadline_ns)));
    let (setting, no_old) = (libc::itimerspec { it_interval, it_value }, std::ptr::null_mut());
    let flags = libc::TFD_TIMER_ABSTIME;
    // SAFETY: an open descriptor, and `setting` outlives the call that reads it.
    check(unsafe { libc::timerfd_settime(timer.as_raw_fd(), flags, &raw const setting, no_old) })
        .map(drop)
}

fn timespec(time: Duration) -> libc::timespec {
    let tv_sec = time.as_secs().try_into().unwrap_or(libc::time_t::MAX);
    libc::timespec { tv_sec, tv_nsec: time.subsec_nanos().into() }
}

/// Nanoseconds of the monotonic clock, the same on all cores.
pub(super) fn monotonic_ns() -> u64 {
    clock_ns(libc::CLOCK_MONOTONIC)
}

/// Nanoseconds of CPU time that the calling thread has used. This is a real system call.
pub(super) fn thread_cpu_ns() -> u64 {
    clock_ns(libc::CLOCK_THREAD_CPUTIME_ID)
}

fn clock_ns(clock: libc::clockid_t) -> u64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is a valid place for the result.
    let result = unsafe { libc::clock_gettime(clock, &raw mut now) };
    assert_eq!(result, 0, "the clock always exists");
    u64::try_from(now.tv_sec).unwrap_or(0) * 1_000_000_000 + u64::try_from(now.tv_nsec).unwrap_or(0)
}

/// Fills `target` (at most 256 bytes, so that the call is never cut short) with random bytes.
pub(super) fn fill_random(target: &mut [u8]) {
    assert!(target.len() <= 256, "a longer request may be cut short");
    // SAFETY: pointer and length describe `target`.
    let count = unsafe { libc::getrandom(target.as_mut_ptr().cast(), target.len(), 0) };
    assert_eq!(usize::try_from(count), Ok(target.len()), "the kernel's random source answers");
}

/// The CPUs this process may run on, ascending: affinity mask and cpuset, not merely "online".
pub fn allowed_cpus() -> io::Result<Vec<usize>> {
    let mut set = MaybeUninit::<libc::cpu_set_t>::zeroed();
    // SAFETY: pointer and size describe `set`; 0 means the calling thread.
    check(unsafe { libc::sched_getaffinity(0, size_of::<libc::cpu_set_t>(), set.as_mut_ptr()) })?;
    // SAFETY: all zeros is a valid set, and the call filled it in.
    let set = unsafe { set.assume_init() };
    let capacity = size_of::<libc::cpu_set_t>() * 8;
    // SAFETY: every index is below the set's capacity in bits.
    Ok((0..capacity).filter(|&cpu| unsafe { libc::CPU_ISSET(cpu, &set) }).collect())
}

/// The kernel's form of a list of CPUs.
pub(super) fn set_of(cpus: &[usize]) -> libc::cpu_set_t {
    let known = cpus.iter().all(|&cpu| cpu < size_of::<libc::cpu_set_t>() * 8);
    assert!(known, "the kernel named these CPUs in such a set");
    let mut set = MaybeUninit::<libc::cpu_set_t>::zeroed();
    // SAFETY: all zeros is a valid, empty set, and each index is below its capacity in bits.
    unsafe {
        cpus.iter().for_each(|&cpu| libc::CPU_SET(cpu, set.assume_init_mut()));
        set.assume_init()
    }
}

/// The CPU that the calling thread runs on now, or 0 if that is unknown.
pub(super) fn current_cpu() -> usize {
    // SAFETY: takes no arguments and touches no memory.
    usize::try_from(unsafe { libc::sched_getcpu() }).unwrap_or(0)
}

/// Whether the calling thread is known to have no NUMA memory policy, such as `numactl` sets.
pub(super) fn has_default_memory_policy() -> bool {
    let (mut mode, none): (libc::c_int, libc::c_ulong) = (-1, 0);
    // SAFETY: `mode` is a valid place for the result, and there is no node mask or address.
    unsafe { libc::syscall(libc::SYS_get_mempolicy, &raw mut mode, none, none, none, none) };
    mode == libc::MPOL_DEFAULT
}

/// Takes the calling thread's new pages from the NUMA node that it runs on, while that has any.
/// The default policy does the same, but also lets automatic NUMA balancing move the pages.
pub(super) fn set_local_memory_policy() -> io::Result<()> {
    let (mode, none): (libc::c_long, libc::c_ulong) = (libc::MPOL_LOCAL.into(), 0);
    // SAFETY: plain numbers, and no node mask.
    let result = unsafe { libc::syscall(libc::SYS_set_mempolicy, mode, none, none) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Makes glibc's allocator return the whole pages of its free memory. It locks each arena in turn.
pub fn trim_allocator() {
    #[cfg(target_env = "gnu")]
    // SAFETY: takes a plain number, and releases only memory that is free.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Keeps the calling thread on these CPUs; it may run on any of them.
pub fn keep_on(cpus: &[usize]) -> io::Result<()> {
    let set = set_of(cpus);
    // SAFETY: pointer and size describe `set`; 0 means the calling thread.
    check(unsafe { libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const set) })
        .map(drop)
}

/// Sets the calling thread's name in the kernel, which new threads inherit. It is cut to 15 bytes.
pub(super) fn set_thread_name(name: &str) {
    let mut bytes = [0_u8; 16];
    bytes.iter_mut().take(15).zip(name.bytes()).for_each(|(to, from)| *to = from);
    // SAFETY: `bytes` ends in a zero and outlives the call.
    let _only_a_label = unsafe { libc::prctl(libc::PR_SET_NAME, bytes.as_ptr()) };
}

/// Sets the backlog of a listening socket; the kernel cuts it to `net.core.somaxconn`.
pub(super) fn listen(socket: BorrowedFd<'_>, backlog: i32) -> io::Result<()> {
    // SAFETY: plain numbers on an open descriptor.
    check(unsafe { libc::listen(socket.as_raw_fd(), backlog) }).map(drop)
}

/// Makes calls on a socket fail with `WouldBlock` instead of waiting.
pub(super) fn set_nonblocking(socket: BorrowedFd<'_>) -> io::Result<()> {
    let on: libc::c_int = 1;
    // SAFETY: an open descriptor, and `on` outlives the call that reads it.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), libc::FIONBIO, &raw const on) }).map(drop)
}

/// Sets the capacity of a pipe.
pub(super) fn set_pipe_bytes(pipe: BorrowedFd<'_>, bytes: usize) -> io::Result<()> {
    let bytes = libc::c_int::try_from(bytes).unwrap_or(libc::c_int::MAX);
    // SAFETY: an open descriptor and plain numbers.
    check(unsafe { libc::fcntl(pipe.as_raw_fd(), libc::F_SETPIPE_SZ, bytes) }).map(drop)
}

/// Puts references to the pages of `slice` into a pipe, as many as fit. Returns how many bytes.
pub(super) fn vmsplice(pipe: BorrowedFd<'_>, slice: &Slice) -> io::Result<usize> {
    slice.mark_spliced();
    let part = libc::iovec { iov_base: slice.as_ptr().cast_mut().cast(), iov_len: slice.len() };
    // SAFETY: the slice outlives the call. Its pages are only read, and never written again.
    count(unsafe { libc::vmsplice(pipe.as_raw_fd(), &raw const part, 1, libc::SPLICE_F_NONBLOCK) })
}

/// Moves at most `bytes` from a pipe to `target`. It blocks only if the target is blocking.
pub(super) fn splice(
    pipe: BorrowedFd<'_>,
    target: BorrowedFd<'_>,
    bytes: usize,
) -> io::Result<usize> {
    let (from, to, none) = (pipe.as_raw_fd(), target.as_raw_fd(), std::ptr::null_mut());
    // SAFETY: open descriptors and plain numbers.
    count(unsafe { libc::splice(from, none, to, none, bytes, libc::SPLICE_F_NONBLOCK) })
}

/// Whether calls on a socket fail with `WouldBlock` instead of waiting.
pub(super) fn is_nonblocking(socket: BorrowedFd<'_>) -> io::Result<bool> {
    // SAFETY: plain numbers on an open descriptor.
    let flags = check(unsafe { libc::fcntl(socket.as_raw_fd(), libc::F_GETFL) })?;
    Ok(flags & libc::O_NONBLOCK != 0)
}

/// Accepts a connection, and returns its descriptor, which the caller must close.
pub(super) fn accept(listener: BorrowedFd<'_>) -> io::Result<usize> {
    let (address, length) = (std::ptr::null_mut(), std::ptr::null_mut());
    // SAFETY: an open descriptor, and the peer's address is not asked for.
    let fd = unsafe { libc::accept4(listener.as_raw_fd(), address, length, libc::SOCK_CLOEXEC) };
    usize::try_from(fd).map_err(|_| io::Error::last_os_error())
}

/// Appends to `buffer` what a socket has received, without waiting; returns how many bytes.
pub(super) fn receive(socket: BorrowedFd<'_>, buffer: &mut TailBuf) -> io::Result<usize> {
    receive_at_most(socket, buffer, usize::MAX, libc::MSG_DONTWAIT)
}

/// Receives up to `length` bytes into the unwritten part of `buffer`, with the `flags` of `recv`.
pub(super) fn receive_at_most(
    socket: BorrowedFd<'_>,
    buffer: &mut TailBuf,
    length: usize,
    flags: libc::c_int,
) -> io::Result<usize> {
    let (target, length) = (buffer.spare_pointer().cast(), length.min(buffer.spare()));
    // SAFETY: the target is within the unwritten part of the buffer, which no slice covers.
    let received = unsafe { libc::recv(socket.as_raw_fd(), target, length, flags) };
    count(received).inspect(|&bytes| buffer.advance(bytes))
}

/// A non-blocking TCP socket that has begun to connect to `address`.
pub(super) fn start_connect(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    // The layouts of `sockaddr_in` and `sockaddr_in6`.
    let mut raw = u16::try_from(family).expect("a small number").to_ne_bytes().to_vec();
    raw.extend(address.port().to_be_bytes());
    match address {
        SocketAddr::V4(v4) => raw.extend(v4.ip().octets().into_iter().chain([0; 8])),
        SocketAddr::V6(v6) => {
            raw.extend([0; 4].into_iter().chain(v6.ip().octets()));
            raw.extend(v6.scope_id().to_ne_bytes());
        }
    }
    let kind = libc::SOCK_STREAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
    // SAFETY: the call takes plain numbers, and nobody else owns the descriptor that it returns.
    let socket = unsafe { OwnedFd::from_raw_fd(check(libc::socket(family, kind, 0))?) };
    let length = libc::socklen_t::try_from(raw.len()).expect("a few bytes");
    // SAFETY: `raw` is as long as `length` says, and the kernel copies it before the call returns.
    match check(unsafe { libc::connect(socket.as_raw_fd(), raw.as_ptr().cast(), length) }) {
        Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
        _ => Ok(socket),
    }
}

/// Lets the kernel ask now and then whether the other side of a silent connection is still there.
pub(super) fn keep_alive(socket: BorrowedFd<'_>) -> io::Result<()> {
    set_socket_option(socket, libc::SO_KEEPALIVE, 1)
}

/// Sets an integer option of the level `SOL_SOCKET`.
pub(super) fn set_socket_option(socket: BorrowedFd<'_>, name: i32, value: i32) -> io::Result<()> {
    set_option_at(socket, libc::SOL_SOCKET, name, value)
}

/// Sets an integer option of the protocol `level`.
pub(super) fn set_option_at(
    socket: BorrowedFd<'_>,
    level: i32,
    name: i32,
    value: i32,
) -> io::Result<()> {
    let length = libc::socklen_t::try_from(size_of_val(&value)).expect("a few bytes");
    let (fd, source) = (socket.as_raw_fd(), (&raw const value).cast());
    // SAFETY: `value` is as long as `length` says, and read before the call returns.
    check(unsafe { libc::setsockopt(fd, level, name, source, length) }).map(drop)
}

/// The first `N` words of an option. Those that the kernel lacks are zero.
pub(super) fn socket_option<const N: usize>(
    socket: BorrowedFd<'_>,
    level: i32,
    name: i32,
) -> io::Result<[u32; N]> {
    let mut words = [0_u32; N];
    let mut length = libc::socklen_t::try_from(size_of_val(&words)).expect("a few bytes");
    let (fd, target) = (socket.as_raw_fd(), words.as_mut_ptr().cast());
    // SAFETY: `words` is as long as `length` says, and both outlive the call.
    check(unsafe { libc::getsockopt(fd, level, name, target, &raw mut length) })?;
    Ok(words)
}

/// The time since a TCP connection last received an acknowledgement.
pub(super) fn time_since_ack(socket: BorrowedFd<'_>) -> io::Result<Duration> {
    let mut info = MaybeUninit::<libc::tcp_info>::zeroed();
    let mut length = libc::socklen_t::try_from(size_of_val(&info)).expect("a few bytes");
    let (fd, target) = (socket.as_raw_fd(), info.as_mut_ptr().cast());
    // SAFETY: `info` is as long as `length` says, and both outlive the call.
    check(unsafe {
        libc::getsockopt(fd, libc::IPPROTO_TCP, libc::TCP_INFO, target, &raw mut length)
    })?;
    // SAFETY: it consists of integers, and what the kernel did not fill is zero.
    Ok(Duration::from_millis(unsafe { info.assume_init() }.tcpi_last_ack_recv.into()))
}

/// A new descriptor of whatever this process has open under the number `fd`.
pub(super) fn duplicate(fd: i32) -> io::Result<OwnedFd> {
    // SAFETY: takes plain numbers, and fails if nothing is open under `fd`.
    let copy = check(unsafe { libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0) })?;
    // SAFETY: the descriptor is new and nobody else's.
    Ok(unsafe { OwnedFd::from_raw_fd(copy) })
}

/// Shuts a socket down: `libc::SHUT_RD`, `SHUT_WR` or `SHUT_RDWR`.
pub(super) fn shutdown(socket: BorrowedFd<'_>, how: i32) -> io::Result<()> {
    // SAFETY: plain numbers on an open descriptor.
    check(unsafe { libc::shutdown(socket.as_raw_fd(), how) }).map(drop)
}

/// Sends as much of `bytes` as the socket takes at once.
pub(super) fn send_now(socket: BorrowedFd<'_>, bytes: &[u8]) -> io::Result<usize> {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: the kernel reads `bytes` only during the call.
    count(unsafe { libc::send(socket.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), flags) })
}

/// Whether a connection is over in both directions, as after a reset: nothing can be sent on it any
/// more. One whose other side has only sent its last is not.
pub(super) fn is_hung_up(socket: BorrowedFd<'_>) -> io::Result<bool> {
    has_event(socket, libc::POLLHUP)
}

/// Whether `poll` reports this event now.
pub(super) fn has_event(socket: BorrowedFd<'_>, event: i16) -> io::Result<bool> {
    let mut asked = libc::pollfd { fd: socket.as_raw_fd(), events: event, revents: 0 };
    // SAFETY: `asked` is one valid entry, and with a timeout of 0 the call waits for nothing.
    check(unsafe { libc::poll(&raw mut asked, 1, 0) })?;
    Ok(asked.revents & event != 0)
}

/// Raises the soft value of a resource limit to its hard one; returns it, `u64::MAX` if unlimited.
pub(super) fn raise_limit(resource: libc::__rlimit_resource_t) -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a valid place for the result.
    check(unsafe { libc::getrlimit(resource, &raw mut limit) })?;
    if limit.rlim_cur < limit.rlim_max {
        limit.rlim_cur = limit.rlim_max;
        // SAFETY: `limit` is a valid limit of this resource.
        check(unsafe { libc::setrlimit(resource, &raw const limit) })?;
    }
    Ok(limit.rlim_cur)
}

/// The size of a memory page: 4 KiB on x86-64, and 4, 16 or 64 KiB on arm64.
pub(super) fn page_bytes() -> usize {
    // SAFETY: takes a plain number and touches no memory.
    let bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    usize::try_from(bytes).expect("Linux always reports its page size")
}

/// The effective user of this process.
pub(super) fn user_id() -> u32 {
    // SAFETY: takes nothing and cannot fail.
    unsafe { libc::geteuid() }
}

/// The room on the file system that a path lies on. Takes no descriptor.
pub(super) fn space(path: &Path) -> io::Result<Space> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let mut answer = MaybeUninit::<libc::statfs>::zeroed();
    // SAFETY: `path` is a C string and `answer` a valid place for the result.
    check(unsafe { libc::statfs(path.as_ptr(), answer.as_mut_ptr()) })?;
    // SAFETY: all zeros is a valid value, and the call filled it in.
    let found = unsafe { answer.assume_init() };
    let bytes = |blocks: u64| blocks.saturating_mul(block_bytes(&found));
    Ok(Space { total_bytes: bytes(found.f_blocks), usable_bytes: bytes(found.f_bavail) })
}

/// What a file system counts its room in, as statvfs(3) has it.
fn block_bytes(found: &libc::statfs) -> u64 {
    let bytes = if found.f_frsize > 0 { found.f_frsize } else { found.f_bsize };
    u64::try_from(bytes).unwrap_or(0)
}

fn file_system(file: impl AsFd) -> io::Result<libc::statfs> {
    let mut answer = MaybeUninit::<libc::statfs>::zeroed();
    // SAFETY: `answer` is a valid place for the result.
    check(unsafe { libc::fstatfs(file.as_fd().as_raw_fd(), answer.as_mut_ptr()) })?;
    // SAFETY: all zeros is a valid value, and the call filled it in.
    Ok(unsafe { answer.assume_init() })
}

/// Type number of the file system an open file lies on (`statfs(2)`'s `f_type`).
pub(super) fn file_system_type(file: impl AsFd) -> io::Result<i64> {
    Ok(file_system(file)?.f_type)
}

/// Bytes that this user may still write to the file system an open file lies on.
pub(super) fn free_bytes(file: impl AsFd) -> io::Result<u64> {
    let found = file_system(file)?;
    Ok(found.f_bavail.saturating_mul(block_bytes(&found)))
}

/// The alignment in bytes that direct I/O on a file needs; 0 if it has none, `None` if the kernel
/// does not tell (before 6.1).
pub(super) fn direct_alignment(file: impl AsFd) -> io::Result<Option<u64>> {
    let mut answer = MaybeUninit::<libc::statx>::zeroed();
    // SAFETY: the path is an empty C string and `answer` a valid place for the result.
    check(unsafe {
        libc::statx(
            file.as_fd().as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            libc::STATX_DIOALIGN,
            answer.as_mut_ptr(),
        )
    })?;
    // SAFETY: all zeros is a valid value, and the call filled it in.
    let answer = unsafe { answer.assume_init() };
    let needed = answer.stx_dio_mem_align.max(answer.stx_dio_offset_align);
    Ok((answer.stx_mask & libc::STATX_DIOALIGN != 0).then_some(u64::from(needed)))
}

fn signed(bytes: u64) -> io::Result<i64> {
    i64::try_from(bytes).map_err(|_| io::Error::from_raw_os_error(libc::EFBIG))
}

/// Reserves space for a range of a file, where the file system can; it reads as zeros. Returns
/// whether it can.
pub(super) fn allocate(file: BorrowedFd<'_>, offset: u64, length: u64) -> io::Result<bool> {
    let (offset, length) = (signed(offset)?, signed(length)?);
    // SAFETY: plain numbers on an open descriptor.
    match check(unsafe { libc::fallocate(file.as_raw_fd(), 0, offset, length) }) {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => Ok(false),
        other => other.map(|_| true),
    }
}

/// Whether another process holds a record lock (fcntl(2)) on any part of a file.
pub(super) fn has_record_lock(file: BorrowedFd<'_>) -> io::Result<bool> {
    let l_type = libc::F_WRLCK.try_into().expect("a small number");
    let mut lock = libc::flock { l_type, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    // SAFETY: an open descriptor, and `lock` outlives the call that fills it in.
    check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &raw mut lock) })?;
    Ok(i32::from(lock.l_type) != libc::F_UNLCK)
}

/// Takes an advisory read lock on a whole file. The lock lasts until this descriptor is closed.
pub(super) fn take_read_lock(file: BorrowedFd<'_>) -> io::Result<()> {
    let l_type = libc::F_RDLCK.try_into().expect("a small number");
    let lock = libc::flock { l_type, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    // SAFETY: an open descriptor, and `lock` outlives the call that reads it.
    check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const lock) }).map(drop)
}

/// Writes back everything of the file system that has `file` (syncfs(2)).
pub(super) fn sync_file_system(file: BorrowedFd<'_>) -> io::Result<()> {
    // SAFETY: a plain call on an open descriptor.
    check(unsafe { libc::syncfs(file.as_raw_fd()) }).map(drop)
}

/// Cuts or extends a file.
pub(super) fn set_length(file: BorrowedFd<'_>, length: u64) -> io::Result<()> {
    let length = signed(length)?;
    // SAFETY: plain numbers on an open descriptor.
    check(unsafe { libc::ftruncate(file.as_raw_fd(), length) }).map(drop)
}

/// The length of a file in bytes.
pub(super) fn length(file: BorrowedFd<'_>) -> io::Result<u64> {
    Ok(u64::try_from(status(file)?.st_size).unwrap_or(0))
}

/// How many names a file has.
pub(super) fn links(file: BorrowedFd<'_>) -> io::Result<u64> {
    Ok(status(file)?.st_nlink as _)
}

/// What tells `file` from every other open file.
pub(super) fn device_and_inode(file: BorrowedFd<'_>) -> io::Result<(u64, u64)> {
    status(file).map(|it| (it.st_dev, it.st_ino))
}

fn status(file: BorrowedFd<'_>) -> io::Result<libc::stat> {
    let mut answer = MaybeUninit::<libc::stat>::zeroed();
    // SAFETY: `answer` is a valid place for the result.
    check(unsafe { libc::fstat(file.as_raw_fd(), answer.as_mut_ptr()) })?;
    // SAFETY: all zeros is a valid value, and the call filled it in.
    Ok(unsafe { answer.assume_init() })
}

/// `struct fiemap` of `linux/fiemap.h`, with one `struct fiemap_extent` from `logical` on.
#[derive(Default)]
#[repr(C)]
struct ExtentMap {
    start: u64,
    length: u64,
    flags: u32,
    mapped_extents: u32,
    extent_count: u32,
    reserved: u32,
    logical: u64,
    physical: u64,
    extent_length: u64,
    extent_reserved: [u64; 2],
    extent_flags: u32,
    extent_padding: [u32; 3],
}

/// Whether a file has one name, no hole, and plain extents only: none unwritten, none shared.
pub(super) fn is_overwritable(file: BorrowedFd<'_>) -> io::Result<bool> {
    Ok(has_plain_extents(file, 0..length(file)?)? && links(file)? == 1)
}

/// Whether this byte range of a file has no hole and no unwritten or shared extent.
pub(super) fn has_plain_extents(file: BorrowedFd<'_>, range: Range<u64>) -> io::Result<bool> {
    const FS_IOC_FIEMAP: libc::Ioctl = libc::_IOWR::<[u64; 4]>(b'f' as u32, 11);
    const FIEMAP_EXTENT_LAST: u32 = 1;
    let Range { mut start, end } = range;
    while start < end {
        let mut map =
            ExtentMap { start, length: end - start, extent_count: 1, ..ExtentMap::default() };
        // SAFETY: an open descriptor, and `map` has room for the one extent that it asks for.
        check(unsafe { libc::ioctl(file.as_raw_fd(), FS_IOC_FIEMAP, &raw mut map) })?;
        let extent = map.logical..map.logical + map.extent_length;
        if !extent.contains(&start) || map.extent_flags & !FIEMAP_EXTENT_LAST != 0 {
            return Ok(false);
        }
        start = extent.end;
    }
    Ok(true)
}

/// Makes a file's data, and what is needed to find it, durable (fdatasync(2)).
pub(super) fn sync_data(file: BorrowedFd<'_>) -> io::Result<()> {
    // SAFETY: a plain call on an open descriptor.
    check(unsafe { libc::fdatasync(file.as_raw_fd()) }).map(drop)
}

/// Reads at most `length` bytes at `offset` of a file into the unwritten part of `buffer`, whose
/// length stays as it is; returns how many.
pub(super) fn read_into_spare(
    file: BorrowedFd<'_>,
    buffer: &mut TailBuf,
    length: usize,
    offset: u64,
) -> io::Result<usize> {
    assert!(length <= buffer.spare(), "a read stays in its buffer");
    let (target, offset) = (buffer.spare_pointer().cast(), signed(offset)?);
    // SAFETY: the target is within the unwritten part of the buffer, which no slice covers.
    count(unsafe { libc::pread(file.as_raw_fd(), target, length, offset) })
}

/// Writes ranges one after the other at `offset` of a file, with the `flags` of pwritev2(2);
/// returns how many bytes.
pub(super) fn write_ranges(
    file: BorrowedFd<'_>,
    ranges: &[IoRange],
    offset: u64,
    flags: i32,
) -> io::Result<usize> {
    let iovecs: SmallVec<[libc::iovec; 16]> = ranges
        .iter()
        .map(|range| libc::iovec {
            iov_base: range.as_ptr().cast_mut().cast(),
            iov_len: range.len(),
        })
        .collect();
    let parts = libc::c_int::try_from(iovecs.len()).unwrap_or(libc::c_int::MAX);
    let offset = signed(offset)?;
    // SAFETY: each iovec covers a range of a block that `ranges` keeps alive; only the kernel
    // reads it, as these ranges ask for.
    count(unsafe { libc::pwritev2(file.as_raw_fd(), iovecs.as_ptr(), parts, offset, flags) })
}

/// Waits at most `timeout`, or for a signal, until one of the sockets has one of its events or has
/// ended; says of each whether it has.
pub(super) fn wait_ready<'s>(
    sockets: impl Iterator<Item = (BorrowedFd<'s>, i16)>,
    timeout: Duration,
) -> io::Result<Vec<bool>> {
    let entries =
        sockets.map(|(it, events)| libc::pollfd { fd: it.as_raw_fd(), events, revents: 0 });
    let mut entries: SmallVec<[_; 8]> = entries.collect();
    let timeout = timespec(timeout);
    let (count, no_mask) = (entries.len() as libc::nfds_t, std::ptr::null());
    // SAFETY: `count` entries and the timeout live through the call.
    match check(unsafe { libc::ppoll(entries.as_mut_ptr(), count, &raw const timeout, no_mask) }) {
        Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
        _ => Ok(entries.iter().map(|entry| entry.revents != 0).collect()),
    }
}
