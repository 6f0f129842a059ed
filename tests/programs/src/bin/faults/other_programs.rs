//! What an operator's tools do to the files of a running broker.
//!
//! Every step runs in a child process, because this process serves the disk (see `disk.rs`).

use std::{path::Path, process::Command};

use millrace_tests::{install::Outcome, power::run, timeouts};

use crate::clients::TOPIC;

/// Reflinks cannot cross file systems, so the copy lies in the data directory until the next start.
const COPY: &str = "copy";

/// Copies the partitions with reflinks, so that each later overwrite is copy-on-write.
pub(crate) fn copy_with_reflinks(data_dir: &Path) -> Outcome<()> {
    let script =
        format!("rm -rf {COPY} && mkdir {COPY} && cp -a --reflink=always {TOPIC}-* {COPY}");
    // The copy fails if a seal renames or removes a file meanwhile.
    timeouts::retry(|| {
        run(Command::new("env").arg("-C").arg(data_dir).args(["sh", "-c", &script]))
    })?;
    run(Command::new("sync").arg("-f").arg(data_dir))
}

/// Removes what [`copy_with_reflinks`] has made.
pub(crate) fn remove_copy(data_dir: &Path) -> Outcome<()> {
    run(Command::new("rm").arg("-rf").arg(data_dir.join(COPY)))
}

/// Turns the zero-filled space of all segments into holes. No append may be in flight: the tool
/// could read zeros and then punch out the records that have replaced them.
pub(crate) fn dig_holes(data_dir: &Path) -> Outcome<()> {
    let mut find = Command::new("find");
    find.arg(data_dir).args(["-ignore_readdir_race", "-path", &format!("*/{TOPIC}-*/*.log")]);
    let segments = find.output()?.stdout;
    if segments.is_empty() {
        return Err(format!("{} has no segments", data_dir.display()).into());
    }
    for segment in String::from_utf8(segments)?.lines() {
        run(Command::new("fallocate").args(["--dig-holes", segment]))?;
    }
    Ok(())
}
