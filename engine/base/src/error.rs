//! The engine's few error kinds, each of which says what the caller is to do.
//!
//! Kafka's error codes are not known here: a shard makes a `shard::failure::Failure` of each kind,
//! and `net::handler` answers each of those with a code. A failed flush is told from all other I/O
//! errors by its type, `FlushFailed`, never by its code or text.

use std::{fmt, io};

/// What the caller can do about a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Nothing changed; the same call may succeed later.
    Retry,
    /// The partition is not owned here (any more); ask the metadata image again.
    NotOwner,
    /// The caller's epoch is older than the one in force.
    Fenced,
    /// No room: disk, memory budget or a limit of `limits`.
    Full,
    /// The input breaks a rule; repeating it cannot help.
    Invalid,
    /// Stored bytes do not check out; they are kept and never served.
    Corrupt,
    /// A write or flush failed: final for that file or disk in this process.
    Fatal,
}

/// A failure of the engine: its kind and one line for the operator (what, where, what to do).
#[derive(Clone, Debug)]
pub struct Error {
    kind: Kind,
    message: String,
    os_code: Option<i32>,
    is_final: bool,
    is_at_limit: bool,
}

/// The engine's result.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// An error of `kind` with one line of text.
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), os_code: None, is_final: false, is_at_limit: false }
    }

    /// A [`Kind::Full`] whose cause is a limit of the broker, and not a disk.
    pub fn at_limit(message: impl Into<String>) -> Self {
        Self { is_at_limit: true, ..Self::new(Kind::Full, message) }
    }

    /// Whether it comes from [`Error::at_limit`].
    pub fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }

    /// An I/O failure of `what` (a path or an action): `Full` for ENOSPC and EDQUOT, but not of a
    /// flush, else `Fatal`.
    #[must_use]
    pub fn from_io(what: &str, error: &io::Error) -> Self {
        let kind = if Self::is_full(error) { Kind::Full } else { Kind::Fatal };
        let os_code = error.raw_os_error();
        let is_final = FlushFailed::is(error) || os_code == Some(libc::EIO);
        Self { os_code, is_final, ..Self::new(kind, format!("{what}: {error}")) }
    }

    /// As [`Error::from_io`], but invalid data is corruption.
    pub fn from_read(what: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => Self::new(Kind::Corrupt, format!("{what}: {error}")),
            _ => Self::from_io(what, error),
        }
    }

    /// What only another start can mend: a file system where a flush has failed, or one that is not
    /// there.
    pub fn until_restart(message: impl Into<String>) -> Self {
        Self { is_final: true, ..Self::new(Kind::Fatal, message) }
    }

    /// Whether the same call is not to be tried again in this process: the device itself failed,
    /// and what it lost may look durable the next time, or only another start can mend it.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.is_final
    }

    /// Whether an I/O call changed nothing because disk space (ENOSPC, EDQUOT) or file descriptors
    /// (EMFILE, ENFILE) ran out, so that it can be retried. A failed fsync never qualifies.
    #[must_use]
    pub fn is_out_of_resources(error: &io::Error) -> bool {
        is_exhaustion_code(error.raw_os_error())
    }

    /// Whether this error comes from an I/O error that [`Error::is_out_of_resources`].
    #[must_use]
    pub fn is_resource_exhaustion(&self) -> bool {
        is_exhaustion_code(self.os_code)
    }

    /// Whether an I/O call failed because the disk is full.
    pub fn is_full(error: &io::Error) -> bool {
        matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT))
    }

    /// The system's own code (`errno`) of an I/O failure; `None` for any other.
    #[must_use]
    pub fn os_code(&self) -> Option<i32> {
        self.os_code
    }

    /// What the caller can do.
    #[must_use]
    pub fn kind(&self) -> Kind {
        self.kind
    }
}

fn is_exhaustion_code(code: Option<i32>) -> bool {
    matches!(code, Some(libc::ENOSPC | libc::EDQUOT | libc::EMFILE | libc::ENFILE))
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// A flush that failed, as the inside of an [`io::Error`]. The device may have lost anything that
/// was written before and says so once, whatever code it gives: the error has none, so that nobody
/// takes ENOSPC for want of room.
#[derive(Debug)]
pub struct FlushFailed(String);

impl FlushFailed {
    /// What a flush answered, marked as such.
    pub fn mark(error: io::Error) -> io::Error {
        if Self::is(&error) { error } else { io::Error::other(Self(format!("flush: {error}"))) }
    }

    /// The answer where an earlier flush has failed, for this reason.
    pub(crate) fn before(reason: &str) -> io::Error {
        io::Error::other(Self(reason.to_owned()))
    }

    /// Whether `error` is one.
    pub fn is(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<Self>())
    }
}

impl fmt::Display for FlushFailed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for FlushFailed {}

#[cfg(test)]
mod tests {
    use super::*;

    /// A flush's EIO had no code any more, and its ENOSPC was taken for want of room: either was
    /// tried again, and the second flush succeeded.
    #[test]
    fn a_failed_flush_is_final_whatever_its_code() {
        for code in [libc::EIO, libc::ENOSPC, libc::EDQUOT, libc::EMFILE, libc::EROFS] {
            let error = FlushFailed::mark(FlushFailed::mark(io::Error::from_raw_os_error(code)));
            assert!(FlushFailed::is(&error) && !Error::is_out_of_resources(&error), "{error}");
            let error = Error::from_io("a", &error);
            assert_eq!((error.kind(), error.is_final()), (Kind::Fatal, true), "{error}");
            assert!(error.to_string().starts_with("a: flush: "), "{error}");
        }
        let other = |code| Error::from_io("a", &io::Error::from_raw_os_error(code));
        let finality = [libc::EIO, libc::ENOSPC, libc::EMFILE, libc::EACCES]
            .map(|code| (other(code).kind(), other(code).is_final()));
        let (fatal, full) = (Kind::Fatal, Kind::Full);
        assert_eq!(finality, [(fatal, true), (full, false), (fatal, false), (fatal, false)]);
    }
}
