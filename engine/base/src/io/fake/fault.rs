//! Which operations of the fake disk are to fail, and how.

use std::io;

use super::disk::FakeDisk;

/// Kinds of operation that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultPoint {
    /// `DiskFile::write_at`.
    Write,
    /// The same, after any number of its bytes have reached the file.
    ShortWrite,
    /// `DiskFile::write_zeros`.
    Zeros,
    /// `DiskFile::read_at`.
    Read,
    /// `DiskFile::sync`, and that of the file in `Disk::write_file`.
    Sync,
    /// `Disk::sync_dir`, and that of the parent in `Disk::write_file` and `Disk::create_dir`.
    SyncDir,
    /// `Disk::flush` and `Disk::sync_file_system`.
    Flush,
    /// `Disk::read_file`.
    ReadFile,
    /// What opens a file or a directory; each is of one of the other kinds too.
    Descriptor,
    /// Everything else: names, directories, lengths, small files that are written.
    Other,
    /// All of these.
    Any,
}

/// What happens at one I/O step, for tests that go through all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepFault {
    /// It is the first that does not reach the disk.
    Crash,
    /// It fails with EIO, and the work goes on.
    Io,
    /// It fails with ENOSPC, and the work goes on.
    NoSpace,
}

impl StepFault {
    /// Each of them.
    pub const ALL: [Self; 3] = [Self::Crash, Self::Io, Self::NoSpace];

    /// Has it happen to the operation of `disk` that comes after `step` more of them.
    pub fn set(self, disk: &FakeDisk, step: usize) {
        match self {
            Self::Crash => disk.die_after(step),
            Self::Io => disk.fail(FaultPoint::Any, step, libc::EIO),
            Self::NoSpace => disk.fail(FaultPoint::Any, step, libc::ENOSPC),
        }
    }
}

/// The fault that is set, if one is.
#[derive(Default)]
pub(super) struct Faults(Option<Fault>);

/// Operations that are to fail.
struct Fault {
    point: FaultPoint,
    /// So many of them succeed first.
    left: usize,
    errno: i32,
    /// It is not over with the first one that fails.
    lasts: bool,
}

impl Faults {
    /// The one operation of kind `point` fails that comes after `left` more of them.
    pub(super) fn set(&mut self, point: FaultPoint, left: usize, errno: i32) {
        self.0 = Some(Fault { point, left, errno, lasts: false });
    }

    /// Every operation of kind `point` fails, after `left` more of them.
    pub(super) fn set_lasting(&mut self, point: FaultPoint, left: usize, errno: i32) {
        self.0 = Some(Fault { point, left, errno, lasts: true });
    }

    /// Whether operations are still to succeed before the one that fails.
    pub(super) fn lies_ahead(&self) -> bool {
        self.0.as_ref().is_some_and(|fault| fault.left > 0)
    }

    /// Whether the fault that is set is of this very kind.
    pub(super) fn is_at(&self, point: FaultPoint) -> bool {
        self.0.as_ref().is_some_and(|fault| fault.point == point)
    }

    /// No operation fails any more.
    pub(super) fn heal(&mut self) {
        self.0 = None;
    }

    /// What becomes of an operation that is of the kinds `points`.
    pub(super) fn meet(&mut self, points: &[FaultPoint]) -> io::Result<()> {
        let is_met = |point| point == FaultPoint::Any || points.contains(&point);
        let Some(fault) = self.0.as_mut().filter(|fault| is_met(fault.point)) else {
            return Ok(());
        };
        if fault.left > 0 {
            fault.left -= 1;
            return Ok(());
        }
        let error = io::Error::from_raw_os_error(fault.errno);
        if !fault.lasts {
            self.heal();
        }
        Err(error)
    }
}

impl FakeDisk {
    /// Makes the operation of kind `point` fail that comes after `after` more of them.
    pub fn fail(&self, point: FaultPoint, after: usize, errno: i32) {
        self.state.borrow_mut().faults.set(point, after, errno);
    }

    /// Makes every operation of kind `point` fail until [`FakeDisk::heal`] or a restart.
    pub fn fail_until_healed(&self, point: FaultPoint, errno: i32) {
        self.state.borrow_mut().faults.set_lasting(point, 0, errno);
    }

    /// Takes a fault back.
    pub fn heal(&self) {
        self.state.borrow_mut().faults.heal();
    }

    /// Lets `after` more operations reach the disk, and none behind them until a restart.
    pub(crate) fn die_after(&self, after: usize) {
        self.state.borrow_mut().faults.set_lasting(FaultPoint::Any, after, libc::EIO);
    }

    /// Whether the work so far has not come to the fault that was set.
    #[must_use]
    pub fn fault_lies_ahead(&self) -> bool {
        self.state.borrow().faults.lies_ahead()
    }
}
