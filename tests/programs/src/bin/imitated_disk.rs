//! Runs a command while a file system on an imitated device is mounted.

use std::{
    ffi::OsString,
    fs,
    path::PathBuf,
    process::{Command, ExitCode},
};

use clap::Parser;
use millrace_tests::{
    imitated::{Disk, Model},
    install::Outcome,
};

/// Mount a new file system on an imitated device, run a command, print the device's counters and
/// remove the device with its data. This needs root.
#[derive(Parser)]
struct Flags {
    /// `server`, `basic` or `uneven`, optionally with other figures, as in
    /// basic,latency_us=5000,requests_per_s=600,mb_per_s=25,flush_us=500,p99_percent=320,seed=1
    device: Model,
    #[arg(value_parser = ["ext4", "xfs"])]
    file_system: String,
    /// The empty directory to mount it on; it is created if it is missing
    directory: PathBuf,
    /// Size of the device
    #[arg(long, default_value_t = 8)]
    gib: u16,
    /// The directory that stores the written blocks
    #[arg(long, default_value = "/dev/shm")]
    backing: PathBuf,
    /// The command; IMITATED_DISK has a label for its figures, and IMITATED_STAT the path of the
    /// kernel's counters
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

fn main() -> ExitCode {
    run(&Flags::parse()).unwrap_or_else(|error| {
        eprintln!("imitated_disk: {error}");
        ExitCode::FAILURE
    })
}

fn run(flags: &Flags) -> Outcome<ExitCode> {
    let Flags { device, file_system, directory, gib, backing, command } = flags;
    fs::create_dir_all(directory)?;
    if fs::read_dir(directory)?.next().is_some() {
        return Err(format!("a mount would hide the files in {directory:?}; use another").into());
    }
    let disk = Disk::new(*device, file_system, u32::from(*gib) << 10, backing, directory)?;
    let label = format!("{file_system} on an {device}");
    let stat = format!("{}/stat", disk.loop_device().replace("/dev/", "/sys/block/"));
    let mut child = Command::new(&command[0]);
    child.args(&command[1..]).env("IMITATED_DISK", &label).env("IMITATED_STAT", stat);
    let status = child.status().map_err(|error| format!("cannot run {:?}: {error}", command[0]))?;
    eprintln!("{label}: {:?}", disk.take_counters());
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1).into())
}
