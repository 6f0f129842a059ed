//! What is fetched or built on demand, and kept for the next run in `~/.cache/millrace`.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Says that a folder's command has succeeded with the sources that are in it.
const MADE: &str = "made";

/// The folder `name` of the cache, in which `command` has run on `sources` (name and text of each):
/// now, unless it has before. Processes take turns.
///
/// # Errors
/// When the command is not installed or fails; the text names the file with all that it said.
pub fn made(name: &str, sources: &[(&str, &str)], command: &mut Command) -> io::Result<PathBuf> {
    let home = std::env::home_dir().ok_or_else(|| io::Error::other("HOME is not set"))?;
    let folder = home.join(".cache/millrace").join(name);
    fs::create_dir_all(&folder).map_err(|error| {
        let path = folder.display();
        io::Error::other(format!("cannot create {path}: {error}; set HOME to a writable directory"))
    })?;
    let lock = File::open(&folder)?;
    lock.lock()?;
    let all: String = sources.iter().map(|(_, text)| *text).collect();
    if fs::read_to_string(folder.join(MADE)).is_ok_and(|before| before == all) {
        return Ok(folder);
    }
    fs::write(folder.join(MADE), "")?;
    sources.iter().try_for_each(|(name, text)| fs::write(folder.join(name), text))?;
    run(command.current_dir(&folder), &folder.join("log"))?;
    fs::write(folder.join(MADE), all)?;
    Ok(folder)
}

fn run(command: &mut Command, log: &Path) -> io::Result<()> {
    let (program, said) = (command.get_program().display().to_string(), File::create(log)?);
    match command.stdin(Stdio::null()).stdout(said.try_clone()?).stderr(said).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(io::Error::other(format!("{program} failed; see {}", log.display()))),
        Err(error) => Err(io::Error::other(format!(
            "cannot run {program}: {error}; check that it is installed"
        ))),
    }
}
