//! Suspends a process with SIGSTOP, so that it answers nothing and disturbs no measurement.
//!
//! Invariant: while a [`Suspended`] exists, no thread of its process runs.

use std::{
    io, thread,
    time::{Duration, Instant},
};

use crate::{
    kernel::{self, Signal},
    speed::TIMEOUT,
};

/// A suspended process. It resumes when this is dropped.
#[derive(Debug)]
pub struct Suspended(u32);

impl Suspended {
    /// Suspends the process with this id and waits until all its threads have stopped. A thread
    /// that waits for a CPU handles the signal late.
    pub fn new(pid: u32) -> io::Result<Self> {
        if !kernel::signal(pid, Signal::Stop) {
            return Err(io::Error::other(format!("process {pid} is gone")));
        }
        let suspended = Self(pid);
        let asked = Instant::now();
        while !kernel::is_suspended(pid)? {
            if asked.elapsed() > TIMEOUT {
                return Err(io::Error::other(format!("process {pid} does not stop")));
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(suspended)
    }
}

impl Drop for Suspended {
    fn drop(&mut self) {
        // This fails only if the process has ended.
        let _gone = kernel::signal(self.0, Signal::Continue);
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_suspended_process_does_no_work_until_it_resumes() {
        let output = tempfile::NamedTempFile::new().expect("a file");
        let written = || output.as_file().metadata().expect("it is open").len();
        let mut busy = Command::new("sh");
        kernel::end_with_parent(&mut busy);
        busy.args(["-c", "while :; do echo; done"]).stdout(output.reopen().expect("it exists"));
        let mut busy = busy.spawn().expect("there is a shell");
        for _ in 0..20 {
            let suspended = Suspended::new(busy.id()).expect("it runs");
            let before = written();
            thread::sleep(Duration::from_millis(2));
            assert_eq!(written(), before);
            drop(suspended);
            let resumed = Instant::now();
            while written() == before {
                assert!(resumed.elapsed() < TIMEOUT, "the process does not resume");
                thread::sleep(Duration::from_millis(1));
            }
        }
        busy.kill().expect("our own child");
        busy.wait().expect("our own child");
    }
}
