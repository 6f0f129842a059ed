//! All that programs of others said while they were put to the test, in one file.
//!
//! Owns the file, which begins anew with each run and has a heading for each process with its
//! command, so that a failure needs no second run to be understood, and one that is wanted can be
//! copied from there.

use std::{
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
    process::Command,
};

/// The file of one run.
#[derive(Debug)]
pub struct Transcript {
    path: PathBuf,
    file: File,
}

impl Transcript {
    /// Begins the file at `path` anew.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn begin(path: PathBuf) -> io::Result<Self> {
        Ok(Self { file: File::create(&path)?, path })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Adds what a process said, below `heading` and the command that repeats it.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn add(&mut self, heading: &str, command: &Command, said: &str) -> io::Result<()> {
        writeln!(self.file, "==== {heading}\n{command:?}\n{said}")
    }
}

/// The last lines of a long text.
#[must_use]
pub fn tail(text: &str) -> String {
    const LINES: usize = 60;
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stands_above_what_it_said() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut transcript = Transcript::begin(folder.path().join("a.txt")).expect("writable");
        let mut command = Command::new("reader");
        command.arg("first topic").env("BROKER", "here");
        transcript.add("reads: passed", &command, "one\ntwo").expect("writable");
        let text = std::fs::read_to_string(transcript.path()).expect("just written");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!([lines[0], lines[2], lines[3]], ["==== reads: passed", "one", "two"]);
        assert!(lines[1].contains("BROKER=\"here\" \"reader\" \"first topic\""), "{}", lines[1]);
    }
}
