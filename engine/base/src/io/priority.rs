//! The scheduling priority of a helper process.

use std::io;

/// Gives the calling thread this nice value. Only a privileged process can lower it.
pub fn set_nice(nice: i32) -> io::Result<()> {
    // SAFETY: the call takes only integers, and touches no memory of this process.
    match unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, nice) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
