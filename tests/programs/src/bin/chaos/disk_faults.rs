//! Fills, freezes and corrupts a node's file system.
//!
//! Other processes do all of it, because this one serves the disks and must open nothing on them.

use std::{
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use millrace_tests::{install::Outcome, power::run};

/// A position in the value of the first record of a segment, where the clients write ASCII.
const IN_FIRST_VALUE: usize = 68;

/// The length of a journal's header.
const JOURNAL_HEADER_BYTES: usize = 4096;

/// A fault of a file system, which lasts until this is dropped or this process ends.
pub(crate) struct Sickness(Child);

impl Sickness {
    /// Takes all free blocks of the file system at `point`.
    pub(crate) fn fill(point: &Path) -> Outcome<Self> {
        let fill = "fallocate -l 1G filler || dd if=/dev/zero of=rest bs=4k oflag=direct || :
                    [ $(stat -f -c %a .) = 0 ]";
        Self::start(point, fill, "rm -f filler rest; sync -f .")
    }

    /// Freezes the file system at `point`, so that even writes to the page cache block.
    pub(crate) fn freeze(point: &Path) -> Outcome<Self> {
        Self::start(point, "fsfreeze --freeze .", "fsfreeze --unfreeze .")
    }

    fn start(point: &Path, begin: &str, end: &str) -> Outcome<Self> {
        // The working directory still names the file system after a lazy unmount.
        let script = format!(
            "cd \"$0\"; mountpoint -q .; trap '{end}' EXIT; trap '' PIPE
             {{ {begin}; }} 2> /dev/null; echo begun; read -r _"
        );
        let mut shell = Command::new("sh");
        shell.args(["-ec", &script]).arg(point).stdin(Stdio::piped()).stdout(Stdio::piped());
        // In a process group of its own, Ctrl-C does not stop it from ending the fault.
        let mut sickness = Self(shell.process_group(0).spawn()?);
        let output = BufReader::new(sickness.0.stdout.take().ok_or("no pipe")?);
        output
            .lines()
            .next()
            .ok_or_else(|| format!("failed in {}: {begin}", point.display()))??;
        Ok(sickness)
    }
}

impl Drop for Sickness {
    fn drop(&mut self) {
        // This closes the shell's input first.
        let _has_ended = self.0.wait();
    }
}

/// The files in `folder` with this extension, ordered by name. It is an error if there is none.
pub(crate) fn files(folder: &Path, extension: &str) -> Outcome<Vec<PathBuf>> {
    let mut list = Command::new("sh");
    let output = list.args(["-c", r#"ls "$0"/*."$1""#]).arg(folder).arg(extension).output()?;
    if !output.status.success() {
        return Err(format!("{} has no .{extension} file", folder.display()).into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().map(PathBuf::from).collect())
}

/// Flips a bit in the first record of a journal.
pub(crate) fn corrupt_journal(file: &Path) -> Outcome<()> {
    with_byte(file, JOURNAL_HEADER_BYTES + IN_FIRST_VALUE, FLIP)
}

/// Flips a bit in the first record of a segment.
pub(crate) fn corrupt_segment(file: &Path) -> Outcome<()> {
    with_byte(file, IN_FIRST_VALUE, FLIP)
}

/// Fails while a segment still has the bit that [`corrupt_segment`] has flipped.
pub(crate) fn check_repaired(file: &Path) -> Outcome<()> {
    with_byte(file, IN_FIRST_VALUE, "[ $byte -lt 128 ]")
        .map_err(|_| format!("{} is still corrupt", file.display()).into())
}

const FLIP: &str = r#"printf "\\$(printf %o $((byte ^ 128)))" |
    dd of="$0" bs=1 seek=$1 conv=notrunc,nocreat,fsync"#;

/// Runs `script` with the file as `$0`, the position as `$1` and the value there as `$byte`.
fn with_byte(file: &Path, position: usize, script: &str) -> Outcome<()> {
    let script = format!(r#"byte=$(($(od -An -tu1 -j $1 -N 1 "$0" || :) + 0)); {script}"#);
    run(Command::new("sh").args(["-ec", &script]).arg(file).arg(position.to_string()))
}
