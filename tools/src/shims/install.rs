//! `millrace shims`: scripts named as Kafka's.
//!
//! Scripts and no links to the program, which could tell by what name it was called: many callers
//! write `sh kafka-topics.sh`, which no program survives, and whoever looks into the file sees what
//! it is.

use std::{
    env,
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::{ffi::OsStrExt, fs::OpenOptionsExt},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};

use super::{tool::Tool, tools};
use crate::{
    failure::{Failure, Outcome},
    output::Output,
    table::Table,
};

/// By this line a script is known as ours.
const MARK: &str = "# Written by `millrace shims install`: Kafka's flags, answered by Millrace.";

/// Bytes of a file in which the line is looked for.
const MARK_WITHIN_BYTES: u64 = 512;

/// Scripts named as Kafka's.
#[derive(Debug, Subcommand)]
pub(crate) enum Shims {
    /// Write wrapper scripts with the names of Kafka's tools, so that existing scripts keep working
    Install(Install),
    /// List the supported Kafka tools and the millrace command that each one runs
    List,
}

/// Write wrapper scripts with the names of Kafka's tools, so that existing scripts keep working
#[derive(Debug, Args)]
pub(crate) struct Install {
    /// Directory for the scripts, such as /usr/local/bin; created if missing
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Path of the binary that the scripts run, stored as an absolute path; a bare name is looked
    /// up in PATH first [default: this binary]
    #[arg(long, value_name = "PROGRAM")]
    program: Option<PathBuf>,
    /// Overwrite files that Millrace did not write, such as Kafka's own scripts
    #[arg(long)]
    force: bool,
}

impl Shims {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Install(action) => action.run(),
            Self::List => list(),
        }
    }
}

fn list() -> Outcome {
    let mut table = Table::new(&[("KAFKA", 0), ("MILLRACE", 0)]);
    for tool in tools() {
        table.row(vec![tool.name.to_owned(), tool.command.join(" ")]);
    }
    table.print_alone()
}

impl Install {
    fn run(self) -> Outcome {
        let program = match self.program {
            Some(program) => absolute(&program).map_err(|error| failure(&program, &error))?,
            None => env::current_exe().map_err(|error| {
                Failure::line(format!(
                    "cannot find the path of the millrace binary ({error}); pass --program"
                ))
            })?,
        };
        fs::create_dir_all(&self.dir).map_err(|error| failure(&self.dir, &error))?;
        // Packages of Debian and others leave out the suffix.
        let scripts: Vec<(PathBuf, &Tool)> = tools()
            .flat_map(|tool| ["", ".sh"].map(|suffix| (format!("{}{suffix}", tool.name), tool)))
            .map(|(name, tool)| (self.dir.join(name), tool))
            .collect();
        for (path, _) in &scripts {
            if !self.force && !is_free(path).map_err(|error| failure(path, &error))? {
                let path = path.display();
                return Err(Failure::line(format!(
                    "{path} exists and was not written by Millrace; pass --force to replace it"
                )));
            }
        }
        for (path, tool) in &scripts {
            write(path, &script(&program, tool)).map_err(|error| failure(path, &error))?;
        }
        let mut output = Output::new();
        output.line(&format!("Wrote {} scripts to {}.", scripts.len(), self.dir.display()))?;
        output.flush()
    }
}

/// The scripts run from any directory and with any `PATH`. Links are kept, so that an upgrade can
/// redirect them.
fn absolute(program: &Path) -> io::Result<PathBuf> {
    let is_bare = !program.as_os_str().as_bytes().contains(&b'/');
    let search_path = env::var_os("PATH").filter(|_| is_bare);
    let found = search_path.and_then(|dirs| {
        env::split_paths(&dirs).map(|it| it.join(program)).find(|it| it.is_file())
    });
    std::path::absolute(found.as_deref().unwrap_or(program))
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    Failure::line(format!("{}: {error}", path.display()))
}

/// Whether there is nothing at `path`, or a script of ours.
fn is_free(path: &Path) -> io::Result<bool> {
    let file = match File::open(path) {
        // A link to nowhere is somebody's.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(!path.is_symlink()),
        other => other?,
    };
    let mut start = Vec::new();
    file.take(MARK_WITHIN_BYTES).read_to_end(&mut start)?;
    Ok(start.windows(MARK.len()).any(|text| text == MARK.as_bytes()))
}

/// In place of what is there: writing into it would change what a link leads to.
fn write(path: &Path, script: &[u8]) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o755).open(path)?;
    file.write_all(script)
}

fn script(program: &Path, tool: &Tool) -> Vec<u8> {
    let program = shlex::bytes::try_quote(program.as_os_str().as_bytes());
    let before = format!("#!/bin/sh\n{MARK}\nexec ");
    let after = format!(" {} \"$@\"\n", tool.name);
    [before.as_bytes(), &program.expect("a path has no NUL"), after.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_program_can_be_named() {
        let tool = tools().next().expect("there are tools");
        let script = script(Path::new("/it's here/millrace"), tool);
        let last = String::from_utf8(script).expect("text");
        let last = last.lines().last().expect("three lines");
        assert_eq!(last, format!("exec \"/it's here/millrace\" {} \"$@\"", tool.name));
    }
}
