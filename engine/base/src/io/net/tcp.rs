//! The kernel's side of a connection: its receive buffer, its progress and its round-trip time.

use std::{sync::LazyLock, time::Duration};

use super::{BufferKind, Stream};
use crate::io::{probe, sys};

/// `SO_BUF_LOCK` of `asm-generic/socket.h`, since Linux 5.14, and its flag `SOCK_RCVBUF_LOCK`.
const BUFFER_LOCK: i32 = 72;
const RECEIVE_LOCK: i32 = 2;

/// The index of `tcpi_min_rtt` in `struct tcp_info`, as an array of 32-bit words.
const MIN_RTT_WORD: usize = 37;

/// The index of the first of the two words of `tcpi_bytes_acked`.
const BYTES_ACKED_WORD: usize = 30;

impl Stream {
    /// Whether bytes have arrived that the owner has not read.
    #[must_use]
    pub fn has_input(&self) -> bool {
        self.has_unread() || sys::has_event(self.descriptor(), libc::POLLIN).unwrap_or(false)
    }

    /// Whether a few bytes can be sent without waiting for the other side.
    #[must_use]
    pub fn is_writable(&self) -> bool {
        sys::has_event(self.descriptor(), libc::POLLOUT).unwrap_or(false)
    }

    /// The memory that the kernel may use for unread bytes. It grows with the connection's rate.
    #[must_use]
    pub fn receive_buffer_bytes(&self) -> usize {
        let option = sys::socket_option(self.descriptor(), libc::SOL_SOCKET, libc::SO_RCVBUF);
        option.map_or(0, |[bytes]| bytes as usize)
    }

    /// Keeps the receive buffer at its size, or at `least_bytes` if that is more. It never shrinks,
    /// because the kernel would drop packets that it has asked for. Before Linux 5.14, a larger
    /// buffer goes on growing.
    pub fn fix_receive_buffer(&self, least_bytes: usize) {
        let (name, value) = match self.receive_buffer_bytes() < least_bytes {
            // The kernel doubles the value.
            true => (libc::SO_RCVBUF, i32::try_from(least_bytes / 2).unwrap_or(i32::MAX)),
            false => (BUFFER_LOCK, self.buffer_locks() | RECEIVE_LOCK),
        };
        let _unsupported = sys::set_socket_option(self.descriptor(), name, value);
    }

    /// Undoes [`Stream::fix_receive_buffer`], since Linux 5.14.
    pub fn let_receive_buffer_grow(&self) {
        let locks = self.buffer_locks() & !RECEIVE_LOCK;
        let _unsupported = sys::set_socket_option(self.descriptor(), BUFFER_LOCK, locks);
    }

    /// Limits the unread bytes that the other side is invited to send. Unlike a smaller buffer,
    /// that drops nothing that is on its way. The kernel raises the limit if the buffer grows.
    ///
    /// It does nothing before Linux 6.7, where a window that is closed at that moment may never
    /// open again ("tcp: fix mid stream window clamp").
    pub fn limit_receive_window(&self, bytes: usize) {
        if !Self::can_limit_receive_window() {
            return;
        }
        let (name, bytes) = (libc::TCP_WINDOW_CLAMP, i32::try_from(bytes).unwrap_or(i32::MAX));
        let _not_tcp = sys::set_option_at(self.descriptor(), libc::IPPROTO_TCP, name, bytes);
    }

    /// Whether [`Stream::limit_receive_window`] has an effect on this kernel.
    #[must_use]
    pub fn can_limit_receive_window() -> bool {
        static IS_SAFE: LazyLock<bool> = LazyLock::new(|| probe::kernel_version() >= [6, 7]);
        *IS_SAFE
    }

    fn buffer_locks(&self) -> i32 {
        let option = sys::socket_option(self.descriptor(), libc::SOL_SOCKET, BUFFER_LOCK);
        option.map_or(0, |[locks]| locks.cast_signed())
    }

    /// Gives a buffer a fixed size, which the kernel doubles for its own overhead.
    pub fn set_buffer(&self, kind: BufferKind, bytes: usize) {
        kind.set(self.descriptor(), bytes);
    }

    /// The shortest recent round trip. Unlike the average, it has no delayed acknowledgements.
    #[must_use]
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.tcp_info()[MIN_RTT_WORD].into())
    }

    /// A number that changes when the other side acknowledges bytes. After its receive buffer has
    /// filled, that happens only if its application reads.
    #[must_use]
    pub fn send_progress(&self) -> u32 {
        let words = self.tcp_info();
        words[BYTES_ACKED_WORD] ^ words[BYTES_ACKED_WORD + 1]
    }

    /// What the kernel does not report is zero.
    fn tcp_info(&self) -> [u32; MIN_RTT_WORD + 1] {
        sys::socket_option(self.descriptor(), libc::IPPROTO_TCP, libc::TCP_INFO)
            .unwrap_or([0; MIN_RTT_WORD + 1])
    }
}
