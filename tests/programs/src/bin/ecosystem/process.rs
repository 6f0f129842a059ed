//! The process of a program under test, and the configuration files that it starts from.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
};

use millrace_tests::{install::Outcome, kernel};

/// The extensions of configuration files.
const CONFIGURATION: [&str; 4] = ["conf", "json", "properties", "xml"];

/// The folder `name` of `tests/ecosystem`.
pub(crate) fn sources(name: &str) -> PathBuf {
    millrace_tests::folder().join("ecosystem").join(name)
}

/// Copies the configuration files in `sources` to `folder`. `fill` replaces their placeholders.
pub(crate) fn copy_configuration(
    sources: &Path,
    folder: &Path,
    fill: impl Fn(&str) -> String,
) -> Outcome<()> {
    for entry in fs::read_dir(sources)? {
        let path = entry?.path();
        let is_one = CONFIGURATION.iter().any(|it| path.extension() == Some(it.as_ref()));
        if let Some(name) = path.file_name().filter(|_| is_one) {
            fs::write(folder.join(name), fill(&fs::read_to_string(&path)?))?;
        }
    }
    Ok(())
}

/// A running program. It is killed with its children when it is dropped.
pub(crate) struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a program, with all its output in the file `log`.
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> Outcome<Self> {
        let out = File::create(&log)?;
        let error = out.try_clone()?;
        kernel::end_with_parent(command);
        let child = command.stdin(Stdio::null()).stdout(out).stderr(error).spawn();
        Ok(Self { child: child.map_err(|error| format!("{command:?}: {error}"))?, log })
    }

    /// Its process ID.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its exit status, if it has ended.
    pub(crate) fn status(&mut self) -> Outcome<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Its output so far.
    pub(crate) fn log(&self) -> Outcome<String> {
        Ok(String::from_utf8_lossy(&fs::read(&self.log)?).into_owned())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            kernel::end_tree(self.child.id());
            let _killed = self.child.wait();
        }
    }
}
