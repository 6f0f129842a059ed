//! Suites that are the integration tests of a crate, one process for each test function.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::install::{self, Outcome, run};

use crate::case::{Case, Verdict};

/// Name of the crate's source in a suite's folder.
const SOURCE: &str = "package";
/// Name of the list of its built test programs.
const PROGRAMS: &str = "programs";

/// A crate of crates.io that comes with its tests.
pub(crate) struct Package {
    /// Its name there, which is also that of its folder in the cache.
    pub name: &'static str,
    /// Its version.
    pub version: &'static str,
    /// Names and versions of packages that it is built with instead of those in its lock file,
    /// which the compiler does not take any more.
    pub newer: &'static [(&'static str, &'static str)],
}

impl Package {
    /// Fetches the crate and builds its integration tests.
    ///
    /// # Errors
    /// Cargo's.
    pub(crate) fn install(&self) -> Outcome<PathBuf> {
        let home = install::cache("suites")?.join(self.name);
        install::once(&home, self.version, |home| {
            let source = home.join(SOURCE);
            run(Command::new("cp").arg("-r").arg(self.fetch(&home.join("ask"))?).arg(&source))?;
            stand_alone(&source)?;
            for (package, version) in self.newer {
                let mut update = install::cargo();
                update.args(["update", "--package", package, "--precise", version]);
                run(update.current_dir(&source))?;
            }
            let mut build = install::cargo();
            build.args(["test", "--no-run", "--test", "*", "--message-format", "json"]);
            // What newer compilers warn of is nothing that this can change.
            build.env("RUSTFLAGS", "--cap-lints=warn").current_dir(&source);
            let messages = install::output(&mut build)?;
            let programs = programs(&messages);
            if programs.is_empty() {
                return Err(format!("{} has no integration tests", self.name).into());
            }
            Ok(fs::write(home.join(PROGRAMS), programs.join("\n"))?)
        })?;
        Ok(home)
    }

    /// Where cargo unpacks the crate for a package in `folder` that depends on it.
    fn fetch(&self, folder: &Path) -> Outcome<PathBuf> {
        let (name, version) = (self.name, self.version);
        let manifest = format!(
            "[package]\nname = \"ask\"\nversion = \"0.0.0\"\nedition = \"2021\"\n\n[dependencies]\n\
             {name} = \"={version}\"\n\n[workspace]\n"
        );
        fs::create_dir_all(folder.join("src"))?;
        fs::write(folder.join("src/lib.rs"), "")?;
        fs::write(folder.join("Cargo.toml"), manifest)?;
        let mut ask = install::cargo();
        ask.args(["metadata", "--format-version=1"]).current_dir(folder);
        unpacked(&install::output(&mut ask)?, &format!("{name}-{version}"))
    }

    /// The tests that the built programs list, each with `limit` and `environment`.
    ///
    /// # Errors
    /// A program does not run.
    pub(crate) fn cases(
        &self,
        home: &Path,
        limit: Duration,
        environment: &[(&str, &str)],
    ) -> Outcome<Vec<Case>> {
        let source = home.join(SOURCE);
        let mut cases = Vec::new();
        for program in fs::read_to_string(home.join(PROGRAMS))?.lines() {
            let mut list = Command::new(program);
            list.args(["--list", "--format", "terse"]).current_dir(&source);
            let tests = install::output(&mut list)?;
            for test in listed(&tests) {
                let mut command = Command::new(program);
                command.args([test, "--exact", "--nocapture", "--test-threads=1"]);
                command.current_dir(&source).envs(environment.iter().copied());
                let name = format!("{}::{test}", target(program));
                cases.push(Case { name, command, limit, read: verdict });
            }
        }
        Ok(cases)
    }
}

/// The folder of the package whose name and version begin so, by what `cargo metadata` says.
///
/// # Errors
/// It names none.
pub(crate) fn unpacked(metadata: &str, package: &str) -> Outcome<PathBuf> {
    let paths = metadata.split("\"manifest_path\":\"").skip(1);
    let mut folders = paths.filter_map(|rest| rest.split("/Cargo.toml\"").next());
    let is_it = |folder: &&str| folder.rsplit('/').next().is_some_and(|it| it.starts_with(package));
    let found = folders.find(is_it).map(PathBuf::from);
    found.ok_or_else(|| format!("cargo metadata does not name {package}").into())
}

/// Lets a package from the registry be built with the tool chain at hand, whichever it names, and
/// not as a part of the workspace around the cache.
fn stand_alone(package: &Path) -> Outcome<()> {
    let tool_chain = package.join("rust-toolchain.toml");
    if tool_chain.exists() {
        fs::remove_file(tool_chain)?;
    }
    let manifest = package.join("Cargo.toml");
    let text = fs::read_to_string(&manifest)?;
    Ok(fs::write(manifest, text + "\n[workspace]\n")?)
}

/// The test programs among cargo's messages, which are JSON, one a line.
fn programs(messages: &str) -> Vec<&str> {
    let tests = messages.lines().filter(|line| line.contains("\"kind\":[\"test\"]"));
    tests.filter_map(|line| line.split("\"executable\":\"").nth(1)?.split('"').next()).collect()
}

/// The name of the file of tests that cargo made a program of.
fn target(program: &str) -> &str {
    let file = program.rsplit('/').next().unwrap_or(program);
    file.rsplit_once('-').map_or(file, |(target, _hash)| target)
}

/// The names that a test program lists.
fn listed(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter_map(|line| line.strip_suffix(": test"))
}

/// What the harness says of the one test that is run.
fn verdict(said: &str) -> Verdict {
    let ended = |counts: &str| said.contains(&format!("test result: ok. {counts}"));
    if ended("1 passed; 0 failed; 0 ignored") {
        Verdict::Passed
    } else if ended("0 passed; 0 failed; 1 ignored") {
        Verdict::Skipped
    } else {
        Verdict::Failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_programs_are_found_among_all_that_cargo_makes() {
        let messages = concat!(
            r#"{"reason":"compiler-artifact","target":{"kind":["lib"],"name":"a"},"#,
            r#""executable":null,"fresh":true}"#,
            "\n",
            r#"{"reason":"compiler-artifact","target":{"kind":["test"],"name":"test_admin"},"#,
            r#""executable":"/t/debug/deps/test_admin-0f3c","fresh":false}"#,
            "\n",
            r#"{"reason":"build-finished","success":true}"#,
        );
        assert_eq!(programs(messages), ["/t/debug/deps/test_admin-0f3c"]);
        assert_eq!(target("/t/debug/deps/test_admin-0f3c"), "test_admin");
    }

    #[test]
    fn a_package_is_found_by_its_name_and_version() {
        let metadata = concat!(
            r#"{"packages":[{"name":"a-sys","manifest_path":"/r/a-sys-1.2.3+4/Cargo.toml","#,
            r#""metadata":null},{"name":"a","manifest_path":"/r/a-1.2.3/Cargo.toml"}]}"#,
        );
        let folder = |package| unpacked(metadata, package).ok();
        assert_eq!(folder("a-1.2.3"), Some("/r/a-1.2.3".into()));
        assert_eq!(folder("a-sys-"), Some("/r/a-sys-1.2.3+4".into()));
        assert_eq!(folder("b-"), None);
    }

    #[test]
    fn the_lines_of_the_harness_are_read() {
        let list = "test_configs: test\nutils::tests::test_populate: test\nbig: benchmark\n";
        assert_eq!(
            listed(list).collect::<Vec<_>>(),
            ["test_configs", "utils::tests::test_populate"]
        );
        let end = |word: &str, counts: &str| {
            let rest = "0 measured; 6 filtered out; finished in 0.01s";
            verdict(&format!("\nrunning 1 test\n\ntest result: {word}. {counts}; {rest}\n"))
        };
        assert_eq!(end("ok", "1 passed; 0 failed; 0 ignored"), Verdict::Passed);
        assert_eq!(end("ok", "0 passed; 0 failed; 1 ignored"), Verdict::Skipped);
        assert_eq!(end("ok", "0 passed; 0 failed; 0 ignored"), Verdict::Failed);
    }
}
