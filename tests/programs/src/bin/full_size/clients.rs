//! Installs and starts the clients of `tests/clients/full_size`. `Run.java` describes their lines.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::Duration,
};

use millrace_tests::{
    cgroup::Cgroup,
    install::{self, Outcome},
    kafka, kernel,
};

use crate::{Arguments, Run};

/// The clients compete for the CPUs like this many threads. Their hundreds of threads, which spin
/// while they wait to retry, would otherwise starve the brokers.
const CPU_WEIGHT: u64 = 4;

fn sources() -> PathBuf {
    millrace_tests::folder().join("clients/full_size")
}

/// The compiled Java clients, and a Python with librdkafka.
pub(crate) struct Installation {
    class_path: String,
    python: PathBuf,
}

impl Installation {
    /// Installs and compiles what the cache lacks.
    pub(crate) fn prepare() -> Outcome<Self> {
        let cache = install::cache("full_size")?;
        let versions = millrace_tests::folder().join("clients/python/requirements.txt");
        install::once(&cache.join("python"), &fs::read_to_string(&versions)?, |home| {
            install::venv(home)?;
            let mut pip = Command::new(home.join("bin/pip"));
            install::run(pip.args(["install", "-q", "confluent-kafka", "-c"]).arg(&versions))
        })?;
        let (jars, classes) = (install::java_client(kafka::VERSION)?, cache.join("classes"));
        let class_path = format!("{}/*:{}", jars.display(), classes.display());
        let mut files: Vec<_> = fs::read_dir(sources())?.flatten().map(|it| it.path()).collect();
        files.retain(|path| path.extension().is_some_and(|it| it == "java"));
        files.sort();
        let text: String = files.iter().map(fs::read_to_string).collect::<Result<_, _>>()?;
        install::once(&classes, &text, |home| {
            let mut compiler = Command::new("javac");
            install::run(compiler.args(["-cp", &class_path, "-d"]).arg(home).args(&files))
        })?;
        Ok(Self { class_path, python: cache.join("python/bin/python") })
    }

    /// Starts the clients of `run`.
    pub(crate) fn start(
        &self,
        run: Run,
        arguments: &Arguments,
        bootstrap: &str,
    ) -> Outcome<Clients> {
        let mut java = Command::new("java");
        java.args(if run.is_backlog() { ["-Xms1g", "-Xmx1g"] } else { ["-Xms3g", "-Xmx3g"] });
        java.args(["-XX:+UseParallelGC", "-XX:+ExitOnOutOfMemoryError"]);
        java.args([
            format!("-Dbootstrap={bootstrap}"),
            format!("-Dpercent={}", arguments.percent),
            format!("-Dplant={}", arguments.plant_faults),
            format!("-Drun={run:?}"),
            format!("-Dseconds={}", arguments.seconds),
            format!("-Dpython={}", self.python.display()),
            format!("-Dsources={}", sources().display()),
        ]);
        java.args(["-cp", &self.class_path, "Run"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let cgroup = Cgroup::with_cpu_weight(CPU_WEIGHT).ok_or("cannot share the CPUs")?;
        cgroup.confinement().apply(&mut java);
        kernel::end_with_parent(&mut java);
        let mut process = java.spawn()?;
        let output = BufReader::new(process.stdout.take().ok_or("no pipe")?);
        let (sender, lines) = mpsc::sync_channel(100);
        thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Ok(Clients { process, lines, _cgroup: cgroup })
    }
}

/// The running clients, which are killed on drop.
pub(crate) struct Clients {
    process: Child,
    /// What they print.
    pub lines: Receiver<String>,
    _cgroup: Cgroup,
}

impl Clients {
    /// Tells them that the killed node is ready again.
    pub(crate) fn confirm_restart(&mut self) -> Outcome<()> {
        Ok(self.process.stdin.as_mut().ok_or("no pipe")?.write_all(b"\n")?)
    }

    /// Waits for their exit, and fails unless they have run all their checks.
    pub(crate) fn wait(&mut self) -> Outcome<()> {
        let status = self.process.wait()?;
        if status.success() {
            Ok(())
        } else {
            Err(format!("the clients ended with {status}").into())
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            kernel::end_tree(self.process.id());
            let _killed = self.process.wait();
            // The cgroup can be removed only after the grandchildren have ended too.
            thread::sleep(Duration::from_secs(2));
        }
    }
}
