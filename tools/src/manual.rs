//! `millrace completions` and `millrace man`: what shells and `man` are told of our commands. Both
//! are made from the definitions that read the command line, so that they never lag behind.

use std::{fs, io, path::PathBuf};

use clap::Args;
use clap_complete::Shell;

use crate::{
    Millrace,
    failure::{Failure, Outcome},
    output::Output,
};

/// Print a shell completion script
#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

/// Write a man page for each command
#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Directory for the pages, such as /usr/local/share/man/man1; created if missing
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

impl Completions {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut Millrace::definition(), "millrace", &mut script);
        let mut output = Output::new();
        output.bytes(&script)?;
        output.flush()
    }
}

impl Man {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let failure = |error: io::Error| {
            Failure::line(format!("cannot write man pages to {}: {error}", self.dir.display()))
        };
        fs::create_dir_all(&self.dir).map_err(failure)?;
        clap_mangen::generate_to(Millrace::definition(), &self.dir).map_err(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Contradictions among definitions only show when a command is used, in a debug build.
    #[test]
    fn definitions_hold_together() {
        Millrace::definition().debug_assert();
    }
}
