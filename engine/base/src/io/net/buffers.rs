//! Fixed sizes for the kernel's socket buffers.
//!
//! The kernel grows a buffer by itself, up to the last value of `tcp_wmem` or `tcp_rmem`. Setting a
//! size turns that off. The size is silently capped at `wmem_max` or `rmem_max`, which are often
//! far lower, so asking for a large buffer can give a small one.

use std::os::{
    fd::{AsFd, BorrowedFd},
    unix::net::UnixDatagram,
};

use crate::io::sys;

/// One of the two buffers of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BufferKind {
    /// `SO_SNDBUF`.
    Send,
    /// `SO_RCVBUF`.
    Receive,
}

impl BufferKind {
    /// The size to set if the operator asks for `bytes`. It is less if the kernel caps it, and
    /// `None` if the kernel's automatic size then comes closer.
    #[must_use]
    pub fn for_setting(self, bytes: usize) -> Option<usize> {
        if self.cap_bytes()? >= bytes { Some(bytes) } else { self.for_window(bytes) }
    }

    /// The size to set for `bytes` in flight, or `None` if the automatic size is as good.
    pub fn for_window(self, bytes: usize) -> Option<usize> {
        let bytes = bytes.min(self.cap_bytes()?);
        // The kernel doubles a size that is set.
        (2 * bytes > self.automatic_bytes()?).then_some(bytes)
    }

    /// The name of the sysctl that caps a fixed size.
    #[must_use]
    pub fn cap_name(self) -> &'static str {
        if self == Self::Send { "net.core.wmem_max" } else { "net.core.rmem_max" }
    }

    fn option(self) -> i32 {
        if self == Self::Send { libc::SO_SNDBUF } else { libc::SO_RCVBUF }
    }

    pub(super) fn set(self, socket: BorrowedFd<'_>, bytes: usize) {
        let bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
        let _stays_automatic = sys::set_socket_option(socket, self.option(), bytes);
        if self == Self::Receive {
            // An open connection would keep the window limit of its first buffer.
            let _not_tcp =
                sys::set_option_at(socket, libc::IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, bytes);
        }
    }

    /// Tries a spare socket, because containers on older kernels do not see the sysctl.
    fn cap_bytes(self) -> Option<usize> {
        let spare = UnixDatagram::unbound().ok()?;
        self.set(spare.as_fd(), usize::MAX);
        let [doubled] = sys::socket_option(spare.as_fd(), libc::SOL_SOCKET, self.option()).ok()?;
        Some(doubled as usize / 2)
    }

    fn automatic_bytes(self) -> Option<usize> {
        let name = if self == Self::Send { "tcp_wmem" } else { "tcp_rmem" };
        #[expect(clippy::disallowed_methods, reason = "procfs waits for no device")]
        let sizes = std::fs::read_to_string(format!("/proc/sys/net/ipv4/{name}")).ok()?;
        sizes.split_whitespace().nth(2)?.parse().ok()
    }
}
