//! Chooses between io_uring and epoll.
//!
//! Each shard chooses for itself, because locked memory can run out between two shards. Shards on
//! different backends work together. A process logs its first fallback only.

use std::{
    rc::Rc,
    sync::{Arc, Once},
};

use super::{Executor, RuntimeOptions, failed};
use crate::{
    error::{Error, Result},
    io::{buf::Pool, port::Port, probe, ring::Ring},
};

/// The kernel interface for a shard's sockets, files and timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoBackend {
    /// io_uring if it is available, and otherwise epoll with a warning.
    Auto,
    /// io_uring. The startup fails if it is unavailable.
    IoUring,
    /// epoll for sockets and timers, and threads for files.
    Epoll,
}

#[cfg(test)]
impl IoBackend {
    /// Whether tests use this backend. A kernel without io_uring needs the variable.
    pub(in crate::io) fn is_tested(self) -> bool {
        self != Self::IoUring || std::env::var_os("MILLRACE_TEST_DENY_IO_URING").is_none()
    }
}

impl RuntimeOptions {
    pub(super) fn check_backend(&self) -> Result<()> {
        if self.executor == Executor::Glommio && self.io_backend == IoBackend::Epoll {
            return Err(failed(
                "millrace.executor=glommio needs io_uring, but millrace.io.backend is epoll; \
                 remove one of the two settings",
            ));
        }
        Ok(())
    }

    /// Whether the shards cannot start without io_uring.
    pub(in crate::io) fn needs_io_uring(&self) -> bool {
        self.io_backend == IoBackend::IoUring || self.executor == Executor::Glommio
    }

    /// The startup error for `cause`, which says why io_uring is unavailable.
    pub(in crate::io) fn explain_no_io_uring(&self, cause: Error) -> Error {
        match self.executor {
            Executor::Own => cause,
            Executor::Glommio => failed(format!(
                "millrace.executor=glommio needs io_uring, but {cause}; only \
                 millrace.executor=native can use epoll"
            )),
        }
    }

    /// The ring for the calling thread, which is the shard of `port`.
    pub(super) fn open_ring(&self, pool: &Pool, port: &Arc<Port>) -> Result<Rc<Ring>> {
        static WARNING: Once = Once::new();
        let on_epoll = || {
            Ring::on_epoll(pool.clone(), port.clone())
                .map_err(|error| failed(format!("cannot set up epoll: {error}; check `ulimit -n`")))
        };
        if self.io_backend == IoBackend::Epoll {
            return on_epoll();
        }
        let cause = match Ring::on_io_uring(pool.clone()) {
            Ok(ring) => return Ok(ring),
            Err(error) => probe::no_ring(&error),
        };
        if self.needs_io_uring() {
            return Err(self.explain_no_io_uring(cause));
        }
        let ring = on_epoll()?;
        WARNING.call_once(|| {
            crate::notice!("millrace: falling back to epoll, which uses more CPU, because {cause}");
        });
        Ok(ring)
    }
}
