//! One program beside a broker of its own: started, watched until it has left what is wanted, and
//! ended.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use millrace_tests::{
    broker::fresh_folder,
    install::{self, Outcome, run, venv},
    java::Java,
    server::Server,
    transcript::{Transcript, tail},
};

use crate::{
    process::{self, Process},
    results::{self, Results},
    unpacked::{MODULES, Unpacked},
    words::{LINES, Wanted},
};

/// A start of several Java machines in one on two cores, and the work itself.
const LIMIT: Duration = Duration::from_secs(240);
/// What is right has to stay so: who does work twice shows it a little later.
const QUIET: Duration = Duration::from_secs(3);
/// The input is ten minutes old: no program waits for the end of a window.
const AGE_MINUTES: i64 = 10;

/// A program and what it is to do.
pub(crate) struct Case {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its folder in `tests/ecosystem`.
    pub folder: &'static str,
    /// How it is installed and called.
    pub program: Program,
    /// Its arguments; `@FOLDER@` is that of the run, `@BOOTSTRAP@` the broker's address.
    pub arguments: &'static [&'static str],
    /// What it is to leave, for a first line of this time in ms.
    pub wanted: fn(i64) -> Wanted,
    /// Whether it ends by itself.
    pub ends: bool,
}

/// A kind of program.
pub(crate) enum Program {
    /// In Java.
    Java(Java),
    /// A script in Python, with its packages in `requirements.txt`.
    Python(&'static str),
    /// A script for Node.js, with its packages in `package-lock.json`.
    Node(&'static str),
    /// Of Debian.
    Unpacked(Unpacked),
}

impl Case {
    /// Fetches and builds it, once; the folder where it is.
    ///
    /// # Errors
    /// The package managers' and compilers'.
    pub(crate) fn install(&self) -> Outcome<PathBuf> {
        let home = install::cache("ecosystem")?.join(self.folder);
        let folder = self.sources();
        match &self.program {
            Program::Java(_) => Java::install(self.folder, &folder, &home)?,
            Program::Unpacked(program) => program.install(&home)?,
            Program::Node(_) => {
                install::npm()?;
                let lock = fs::read_to_string(folder.join("package-lock.json"))?;
                install::once(&home, &lock, |home| {
                    fs::write(home.join("package-lock.json"), &lock)?;
                    fs::copy(folder.join("package.json"), home.join("package.json"))?;
                    let options =
                        ["--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"];
                    run(Command::new("npm").arg("ci").args(options).current_dir(home))
                })?;
            }
            Program::Python(_) => {
                let packages = folder.join("requirements.txt");
                install::once(&home, &fs::read_to_string(&packages)?, |home| {
                    venv(home)?;
                    let mut pip = Command::new(home.join("bin/pip"));
                    run(pip.args(["install", "-q", "-r"]).arg(&packages))
                })?;
            }
        }
        Ok(home)
    }

    /// Where its own files are.
    pub(crate) fn sources(&self) -> PathBuf {
        process::sources(self.folder)
    }

    /// Runs it once against a fresh broker. What it says goes into `transcript`, and where it fails
    /// what the broker says too.
    ///
    /// # Errors
    /// It does not leave what is wanted, or not in time.
    pub(crate) fn run(
        &self,
        home: &Path,
        is_kafka: bool,
        transcript: &mut Transcript,
    ) -> Outcome<()> {
        let settings = [("group.initial.rebalance.delay.ms", "0")];
        let server = Server::start_one(is_kafka, None, None, &settings);
        let folder = fresh_folder("ecosystem");
        let setting = Setting { folder: folder.path(), bootstrap: server.bootstrap() };
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let start_ms = (i64::try_from(now.as_secs())? / 60 - AGE_MINUTES) * 60_000;
        results::give(&setting.bootstrap, start_ms)?;
        fs::write(setting.folder.join("lines.txt"), LINES.join("\n") + "\n")?;
        process::copy_configuration(&self.sources(), setting.folder, |text| setting.fill(text))?;
        let mut command = self.command(home, &setting)?;
        let mut process = Process::start(&mut command, setting.folder.join("said"))?;
        let judged = self.watch(&setting, start_ms, &mut process);
        let mut said = process.log()?;
        let heading = match &judged {
            Ok(()) => format!("{}: passed", self.name),
            Err(error) => {
                said = format!("{said}\n---- the broker\n{}", server.log());
                // The transcript may go with the machine.
                println!("{}", tail(&said));
                format!("{}: {error}", self.name)
            }
        };
        transcript.add(&heading, &command, &said)?;
        judged
    }

    fn command(&self, home: &Path, setting: &Setting) -> Outcome<Command> {
        let (mut command, modules) = match &self.program {
            Program::Java(program) => (program.command(home, setting.folder), String::new()),
            Program::Unpacked(program) => program.command(home)?,
            Program::Node(script) => {
                let mut command = Command::new("node");
                command.arg(self.sources().join(script));
                command.env("NODE_PATH", home.join("node_modules"));
                (command, String::new())
            }
            Program::Python(script) => {
                let mut command = Command::new(home.join("bin/python"));
                command.arg(self.sources().join(script));
                (command, String::new())
            }
        };
        let arguments = self.arguments.iter().map(|it| setting.fill(it).replace(MODULES, &modules));
        command.args(arguments).current_dir(setting.folder);
        Ok(command)
    }

    /// Waits until it has left what is wanted and leaves it so, and has ended if it is to.
    fn watch(&self, setting: &Setting, start_ms: i64, process: &mut Process) -> Outcome<()> {
        let wanted = (self.wanted)(start_ms);
        let mut results = Results::connect(&setting.bootstrap, setting.folder)?;
        let mut deadline = Instant::now() + LIMIT;
        let mut right_since = None;
        let mut has_ended = false;
        loop {
            let difference = results.difference(&wanted)?;
            right_since =
                if difference.is_none() { right_since.or(Some(Instant::now())) } else { None };
            let is_settled = right_since.is_some_and(|since: Instant| since.elapsed() >= QUIET);
            if let Some(status) = process.status()?
                && !has_ended
            {
                if !status.success() || !self.ends {
                    return Err(format!("ended with {status}").into());
                }
                // Nothing more comes but what is on its way.
                (has_ended, deadline) = (true, Instant::now() + 3 * QUIET);
            }
            if is_settled && has_ended == self.ends {
                return Ok(());
            }
            if Instant::now() > deadline {
                let late = || format!("not done within {} s", LIMIT.as_secs());
                return Err(difference.unwrap_or_else(late).into());
            }
        }
    }
}

/// Where a case runs.
struct Setting<'a> {
    folder: &'a Path,
    bootstrap: String,
}

impl Setting<'_> {
    /// A text with its places filled in.
    fn fill(&self, text: &str) -> String {
        let folder = self.folder.display().to_string();
        text.replace("@FOLDER@", &folder).replace("@BOOTSTRAP@", &self.bootstrap)
    }
}
