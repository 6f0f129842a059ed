//! What is fetched or built on demand, and kept for the next run in `~/.cache/millrace`.

use std::{
    cell::RefCell,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Says that a folder's command has succeeded with the sources that are in it.
const MADE: &str = "made";

/// The variables that name another cache, and a folder with Kafka's jars.
const ROOT: &str = "MILLRACE_BENCH_CACHE";
const KAFKA_LIB: &str = "MILLRACE_KAFKA_LIB";

thread_local! {
    /// The folders that were asked for during [`files_for_workers`].
    static USED: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

fn root() -> io::Result<PathBuf> {
    let default = || Some(std::env::home_dir()?.join(".cache/millrace"));
    let root = std::env::var_os(ROOT).map(PathBuf::from).or_else(default);
    std::path::absolute(root.ok_or_else(|| io::Error::other("HOME is not set"))?)
}

/// The variables with which a worker and its JVMs use only the worker's directory.
pub(crate) fn worker_environment() -> Vec<(&'static str, &'static str)> {
    let java = ("JAVA_TOOL_OPTIONS", "-XX:-UsePerfData -Djava.io.tmpdir=.");
    let lib = std::env::var_os(KAFKA_LIB).map(|_| (KAFKA_LIB, "lib"));
    [(ROOT, "cache"), java].into_iter().chain(lib).collect()
}

/// Calls `build`, and returns the files with which it has nothing left to do on a worker: each
/// with its path here, and in the worker's directory.
pub(crate) fn files_for_workers(
    build: impl FnOnce() -> io::Result<()>,
) -> io::Result<Vec<(PathBuf, PathBuf)>> {
    USED.set(Some(Vec::new()));
    let (built, used) = (build(), USED.take().unwrap_or_default());
    built?;
    let lib = std::env::var_os(KAFKA_LIB).filter(|_| used.iter().any(|it| it == "java"));
    let mut folders = Vec::from_iter(lib.map(|it| (PathBuf::from(it), PathBuf::from("lib"))));
    for name in used {
        for path in ["", "lib", "target/release"].map(|it| Path::new(&name).join(it)) {
            folders.push((root()?.join(&path), Path::new("cache").join(path)));
        }
    }
    let files = folders.iter().flat_map(|(from, to)| {
        let entries = fs::read_dir(from).into_iter().flatten().flatten();
        entries.map(|it| (it.path(), to.join(it.file_name())))
    });
    Ok(files.filter(|it| it.0.is_file()).collect())
}

/// The folder `name` of the cache, in which `command` has run on `sources` (name and text of each):
/// now, unless it has before. Processes take turns.
///
/// # Errors
/// When the command is not installed or fails; the text names the file with all that it said.
pub(crate) fn made(
    name: &str,
    sources: &[(&str, &str)],
    command: &mut Command,
) -> io::Result<PathBuf> {
    let folder = root()?.join(name);
    USED.with_borrow_mut(|used| used.iter_mut().for_each(|it| it.push(name.to_owned())));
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
