//! Programs out of Debian packages that are unpacked, not installed: of those that log for a system
//! it can have one, and the machine's own is nobody's to replace.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::install::{self, Outcome, run};

/// One program.
pub(crate) struct Unpacked {
    /// Its packages; what they need and the machine lacks comes with them.
    pub packages: &'static [&'static str],
    /// The program's place in them.
    pub program: &'static str,
    /// The plug-in that speaks Kafka's protocol: where it is, [`MODULES`] stands for.
    pub plugin: &'static str,
}

/// In arguments, the folder of the program's plug-ins.
pub(crate) const MODULES: &str = "@MODULES@";

impl Unpacked {
    /// Fetches and unpacks the packages into `home`.
    ///
    /// # Errors
    /// The package manager's.
    pub(crate) fn install(&self, home: &Path) -> Outcome<()> {
        install::once(home, &self.packages.join(" "), |home| {
            // apt keeps there what is not complete yet.
            fs::create_dir_all(home.join("partial"))?;
            run(Command::new("apt-get").args(["update", "-qq"]))?;
            let mut fetch = Command::new("apt-get");
            fetch.args(["install", "-y", "-qq", "--no-install-recommends", "--reinstall"]);
            fetch.args(["--download-only", "-o"]);
            fetch.arg(format!("Dir::Cache::archives={}/", home.display())).args(self.packages);
            run(fetch.env("DEBIAN_FRONTEND", "noninteractive"))?;
            for entry in fs::read_dir(home)? {
                let path = entry?.path();
                if path.extension().is_some_and(|it| it == "deb") {
                    run(Command::new("dpkg").arg("-x").arg(path).arg(home.join("root")))?;
                }
            }
            Ok(())
        })
    }

    /// The unpacked program, without its arguments, and the folder of its plug-ins.
    ///
    /// # Errors
    /// The plug-in is not there.
    pub(crate) fn command(&self, home: &Path) -> Outcome<(Command, String)> {
        let root = home.join("root");
        let mut folders = BTreeSet::new();
        find_libraries(&root, &mut folders)?;
        let modules = folders.iter().find(|folder| folder.join(self.plugin).exists());
        let modules = modules.ok_or_else(|| format!("no {} in {}", self.plugin, root.display()))?;
        let mut command = Command::new(root.join(self.program));
        command.env("LD_LIBRARY_PATH", std::env::join_paths(&folders)?);
        Ok((command, modules.display().to_string()))
    }
}

/// Adds each folder below `root` that has a shared library.
fn find_libraries(root: &Path, folders: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            find_libraries(&entry.path(), folders)?;
        } else if entry.file_name().to_string_lossy().contains(".so") {
            folders.insert(root.to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_with_libraries_are_found() {
        let root = tempfile::tempdir().expect("a folder");
        fs::create_dir_all(root.path().join("lib/plugins")).expect("made");
        for file in ["lib/liba.so.1", "lib/libb.so", "lib/plugins/omkafka.so", "readme"] {
            fs::write(root.path().join(file), "").expect("made");
        }
        let mut folders = BTreeSet::new();
        find_libraries(root.path(), &mut folders).expect("readable");
        let expected = ["lib", "lib/plugins"].map(|name| root.path().join(name));
        assert_eq!(folders, BTreeSet::from(expected));
    }
}
