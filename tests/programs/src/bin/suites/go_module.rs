//! Suites that are tests of a Go module, one process for each test function.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::install::{self, Outcome, run};

use crate::case::{Case, Verdict};

/// Name of the built tests in a suite's folder.
const PROGRAM: &str = "suite.test";
/// Name of the module's source in it.
const SOURCE: &str = "module";

/// A module of the Go proxy and the package in it whose tests are run.
pub(crate) struct Module {
    /// Name of its folder in the cache.
    pub name: &'static str,
    /// Its path and version.
    pub module: &'static str,
    /// The package, as a folder in it.
    pub package: &'static str,
    /// Build tags of its tests, with commas between them.
    pub tags: &'static str,
}

impl Module {
    /// Fetches the module, lets `adapt` change its source, and builds the tests of its package.
    ///
    /// # Errors
    /// The package managers', the compiler's and those of `adapt`.
    pub(crate) fn install(&self, adapt: impl FnOnce(&Path) -> Outcome<()>) -> Outcome<PathBuf> {
        let home = install::cache("suites")?.join(self.name);
        let go = install::go()?;
        install::once(&home, &format!("{} {}", self.module, self.package), |home| {
            adapt(&fetch(&go, self.module, home)?)?;
            let mut build = Command::new(&go);
            build.args(["test", "-mod=mod", "-tags", self.tags, "-c", "-o"]);
            build.arg(home.join(PROGRAM)).arg(".");
            run(build.current_dir(self.folder(home)))
        })?;
        Ok(home)
    }

    /// The tests that the built program lists, each with `limit` and `environment`.
    ///
    /// # Errors
    /// The program does not run.
    pub(crate) fn cases(
        &self,
        home: &Path,
        limit: Duration,
        environment: &[(&str, &str)],
    ) -> Outcome<Vec<Case>> {
        let mut list = Command::new(home.join(PROGRAM));
        list.args(["-test.list", "^Test"]).envs(environment.iter().copied());
        let names = install::output(list.current_dir(self.folder(home)))?;
        let names = names.lines().filter(|line| line.starts_with("Test"));
        Ok(names.map(|name| self.case(home, name, limit, environment)).collect())
    }

    /// One of its tests, or a part of one, as `test/part`.
    pub(crate) fn case(
        &self,
        home: &Path,
        name: &str,
        limit: Duration,
        environment: &[(&str, &str)],
    ) -> Case {
        let mut command = Command::new(home.join(PROGRAM));
        let levels: Vec<_> = name.split('/').map(|level| format!(r"^\Q{level}\E$")).collect();
        command.args(["-test.v", "-test.run", &levels.join("/")]);
        command.current_dir(self.folder(home)).envs(environment.iter().copied());
        Case { name: name.to_owned(), command, limit, read: verdict }
    }

    /// Where its tests are written and expect to run.
    pub(crate) fn folder(&self, home: &Path) -> PathBuf {
        home.join(SOURCE).join(self.package)
    }
}

/// Copies a module from the Go proxy into `home`, as Go's own copy is read-only; where it is.
///
/// # Errors
/// Go's.
pub(crate) fn fetch(go: &Path, module: &str, home: &Path) -> Outcome<PathBuf> {
    let mut download = Command::new(go);
    download.args(["mod", "download", "-json", module]);
    let answer = install::output(download.current_dir(home))?;
    let folder = folder_in(&answer).ok_or_else(|| format!("no folder of {module} in {answer}"))?;
    let source = home.join(SOURCE);
    run(Command::new("cp").args(["-r", "--no-preserve=mode", folder]).arg(&source))?;
    Ok(source)
}

/// What `go mod download -json` says of where the module is.
fn folder_in(answer: &str) -> Option<&str> {
    answer.split("\"Dir\": \"").nth(1)?.split('"').next()
}

/// What `-test.v` says of the one test function that is run; its parts have lines further right.
fn verdict(said: &str) -> Verdict {
    if said.lines().any(|line| line.starts_with("--- SKIP: ")) {
        return Verdict::Skipped;
    }
    let is_there = !said.contains("testing: warning: no tests to run");
    if is_there { Verdict::Passed } else { Verdict::Failed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_of_a_module_is_found() {
        let answer =
            "{\n\t\"Path\": \"a.b/c\",\n\t\"Dir\": \"/go/mod/a.b/c@v1\",\n\t\"Sum\": \"\"\n}";
        assert_eq!(folder_in(answer), Some("/go/mod/a.b/c@v1"));
        assert_eq!(folder_in("{\n\t\"Error\": \"not found\"\n}"), None);
    }

    #[test]
    fn a_test_that_passes_skips_or_is_not_there_is_told_apart() {
        let parts =
            "=== RUN   TestA\n    --- SKIP: TestA/x (0.00s)\n--- PASS: TestA (0.01s)\nPASS\n";
        assert_eq!(verdict(parts), Verdict::Passed);
        let skip = "=== RUN   TestB\n    b_test.go:7: why\n--- SKIP: TestB (0.00s)\nPASS\n";
        assert_eq!(verdict(skip), Verdict::Skipped);
        assert_eq!(verdict("testing: warning: no tests to run\nPASS\n"), Verdict::Failed);
    }
}
