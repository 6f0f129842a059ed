//! The child process in which a broker's registry parses schemas. No user starts it.

use std::{ffi::OsString, fs, io, process::ExitCode};

use millrace_net::broker::WorkerCommand;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The first argument of the process.
const FLAG: &str = "--schema-worker";

/// The shards go first, and a job still gets a tenth of a busy core.
const NICE: i32 = 10;

/// A package upgrade replaces the program's file while the broker runs, but not this link.
pub(crate) fn command() -> WorkerCommand {
    WorkerCommand::new("/proc/self/exe".into(), vec![FLAG.into()])
}

/// Serves jobs until the broker closes the socket, if `arguments` are those of a worker.
pub(crate) fn run_if_asked(arguments: &[OsString]) -> Option<ExitCode> {
    let [_, flag, memory_bytes, job_seconds] = arguments else { return None };
    let number = |text: &OsString| text.to_str()?.parse().ok().filter(|_| flag == FLAG);
    let served = serve(number(memory_bytes)?, number(job_seconds)?);
    Some(if served.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn serve(memory_bytes: u64, job_seconds: u64) -> io::Result<()> {
    // If memory runs out all the same, the kernel is to choose this process.
    let _only_a_preference = fs::write("/proc/self/oom_score_adj", "1000");
    let _may_be_lower_already = millrace_engine::io::set_nice(NICE);
    limit(Resource::RLIMIT_CORE, 0)?;
    limit(Resource::RLIMIT_DATA, memory_bytes)?;
    // From here on, it can open neither a file nor a socket.
    limit(Resource::RLIMIT_NOFILE, 0)?;
    let mut before_job = || {
        let used_seconds = millrace_engine::io::thread_cpu_ns().div_ceil(1_000_000_000);
        let _the_broker_also_has_a_timeout =
            limit(Resource::RLIMIT_CPU, used_seconds + job_seconds);
    };
    millrace_formats::serve(&mut io::stdin().lock(), &mut io::stdout().lock(), &mut before_job)
}

fn limit(resource: Resource, soft: u64) -> io::Result<()> {
    let (_, hard) = getrlimit(resource)?;
    Ok(setrlimit(resource, soft.min(hard), hard)?)
}
