//! The Java programs of `tests/ecosystem`: fetches their libraries by a profile of its `pom.xml`,
//! and compiles their sources.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::install::{self, Outcome, debian, run};

/// Flink's serializer uses reflection on the JVM's own classes.
pub const FLINK_OPTIONS: &[&str] =
    &["--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-opens=java.base/java.util=ALL-UNNAMED"];

/// One program.
pub struct Java {
    /// Its class with a `main`.
    pub class: &'static str,
    /// Its largest heap in MiB.
    pub heap_mib: u32,
    /// What its libraries want of the Java machine.
    pub options: &'static [&'static str],
}

impl Java {
    /// Fetches the libraries of `name` into `home` and compiles the sources in `folder`.
    ///
    /// # Errors
    /// Maven's and the compiler's.
    pub fn install(name: &str, folder: &Path, home: &Path) -> Outcome<()> {
        let pom = folder.with_file_name("pom.xml");
        let sources = sources(folder)?;
        let mut wanted = fs::read_to_string(&pom)?;
        for source in &sources {
            wanted.push_str(&fs::read_to_string(source)?);
        }
        debian("javac", &["default-jdk-headless"])?;
        install::once(home, &wanted, |home| {
            debian("mvn", &["maven"])?;
            let output = format!("-DoutputDirectory={}", home.join("lib").display());
            let mut maven = Command::new("mvn");
            maven.args(["-q", "-B", "dependency:copy-dependencies", "-P", name, "-f"]);
            run(maven.arg(&pom).arg(output))?;
            if sources.is_empty() {
                return Ok(());
            }
            let mut compiler = Command::new("javac");
            compiler.arg("-d").arg(home.join("classes")).arg("-cp").arg(home.join("lib/*"));
            run(compiler.args(&sources))?;
            // Class data sharing works only if the class path has no folders.
            run(Command::new("jar")
                .args(["cf", "lib/own.jar", "-C", "classes", "."])
                .current_dir(home))
        })
    }

    /// The installed program, without its arguments; what it unpacks for itself goes to `folder`.
    #[must_use]
    pub fn command(&self, home: &Path, folder: &Path) -> Command {
        let mut java = Command::new("java");
        java.arg("-XX:+UseSerialGC").arg(format!("-Xmx{}m", self.heap_mib));
        java.arg(format!("-Djava.io.tmpdir={}", folder.display()));
        java.arg("-Dlog4j2.level=WARN").args(self.options);
        java.arg("-cp").arg(home.join("lib/*")).arg(self.class);
        java
    }
}

fn sources(folder: &Path) -> Outcome<Vec<PathBuf>> {
    let entries: Result<Vec<_>, _> = fs::read_dir(folder)?.collect();
    let paths = entries?.into_iter().map(|entry| entry.path());
    let is_source = |path: &PathBuf| path.extension().is_some_and(|it| it == "java");
    let mut sources: Vec<_> = paths.filter(is_source).collect();
    sources.sort();
    Ok(sources)
}
