//! SIGTERM and SIGINT: a broker that runs is asked to stop, a start is given up.
//!
//! After a crash a start may read through large logs for minutes. It loses nothing where it ends:
//! the next one begins again.

use std::{
    io, process,
    sync::{
        Arc,
        atomic::AtomicBool,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use signal_hook::{
    consts::{SIGHUP, SIGINT, SIGTERM},
    flag,
    iterator::{Handle, Signals},
    low_level,
};

/// How long a signal waits for the end of a start, which may have let in its first clients already.
const START_GRACE: Duration = Duration::from_secs(1);

type Stop = Box<dyn Fn() + Send>;

/// Both signals, taken over from the system until [`Watch::end`].
pub(crate) struct Watch {
    handle: Handle,
    running: mpsc::SyncSender<Stop>,
    waiter: thread::JoinHandle<()>,
}

impl Watch {
    /// Takes the signals over. Until [`Watch::running`] is called, one ends the process.
    pub(crate) fn begin() -> io::Result<Self> {
        let mut signals = Signals::new([SIGTERM, SIGINT])?;
        let handle = signals.handle();
        let (running, started) = mpsc::sync_channel::<Stop>(1);
        let waiter = thread::spawn(move || {
            let Some(signal) = signals.forever().next() else { return };
            match started.recv_timeout(START_GRACE) {
                Ok(stop) => stop(),
                Err(RecvTimeoutError::Timeout) => end_by(signal),
                // The start has failed and says why.
                Err(RecvTimeoutError::Disconnected) => {}
            }
        });
        Ok(Self { handle, running, waiter })
    }

    /// From now on the first signal calls `stop`, and others do nothing.
    pub(crate) fn running(&self, stop: impl Fn() + Send + 'static) {
        // The waiter takes the only one, or has ended the process.
        let _ = self.running.send(Box::new(stop));
    }

    /// Waits for no signal any more.
    pub(crate) fn end(self) {
        self.handle.close();
        // The thread ends with its signals; it cannot panic.
        let _ = self.waiter.join();
    }
}

/// A flag that the first signal sets, for a command that has something to finish; a second one ends
/// the process.
pub(crate) fn flag() -> io::Result<Arc<AtomicBool>> {
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGTERM, SIGINT] {
        // In this order: the first one finds the flag unset.
        flag::register_conditional_default(signal, stop.clone())?;
        flag::register(signal, stop.clone())?;
    }
    Ok(stop)
}

/// As [`flag()`], and a closed terminal sets it too, unless `nohup` ignores that.
pub(crate) fn flag_with_hangup() -> io::Result<Arc<AtomicBool>> {
    let stop = flag()?;
    if let Some(signal) = hangup() {
        flag::register(signal, stop.clone())?;
    }
    Ok(stop)
}

/// Makes the signals of [`flag_with_hangup`] end the process while `is_fatal` is set.
pub(crate) fn end_while(is_fatal: &Arc<AtomicBool>) -> io::Result<()> {
    let mut signals = [SIGTERM, SIGINT].into_iter().chain(hangup());
    signals.try_for_each(|it| flag::register_conditional_default(it, is_fatal.clone()).map(drop))
}

/// Flushes the log and ends the process, whatever its other threads are doing.
pub(crate) fn exit_now(code: i32) -> ! {
    millrace_engine::notice::flush();
    low_level::exit(code)
}

/// SIGHUP, unless it is ignored.
fn hangup() -> Option<i32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status
        .lines()
        .find_map(|it| u64::from_str_radix(it.strip_prefix("SigIgn:")?.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & (1 << (SIGHUP - 1)) == 0).then_some(SIGHUP)
}

/// Ends the process as `signal` does where nobody takes it over.
fn end_by(signal: i32) -> ! {
    millrace_engine::notice!("millrace: stopped before it was ready");
    millrace_engine::notice::flush();
    // The kernel keeps the first process of a container from such an end.
    if process::id() != 1 {
        let _ = low_level::emulate_default_handler(signal);
    }
    low_level::exit(128 + signal)
}
