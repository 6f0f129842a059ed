//! The process of another client: built on first use, and kept from load to load.

use std::{
    hash::{BuildHasher, RandomState},
    io::{self, BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, TcpStream},
    process::{Child, Command, Stdio},
    sync::Arc,
};

use millrace_client::error::{ClientError, Result};

use super::settings::Settings;
use crate::{
    cache,
    kafka::Installation,
    records::Records,
    run::clock::wake_on_time,
    scenario::{Driver, Scenario},
};

const JAVA_HEAP_MIB: u32 = 1024;

/// A driver, whether it has OpenSSL, and the version of its client if one was chosen.
type Build = (Driver, bool, String);

/// Those that have been needed so far.
#[derive(Debug, Default)]
pub(crate) struct Processes {
    /// Each under its [`Build`].
    running: Vec<(Build, Arc<Process>)>,
}

impl Processes {
    /// That of `scenario`; `None` for ours. Fails with what to install, or with its build's log.
    pub(crate) fn of(&mut self, scenario: &Scenario) -> Result<Option<Arc<Process>>> {
        let (driver, is_secured) = (scenario.driver, scenario.is_secured());
        let key =
            (driver, is_secured && driver == Driver::Librdkafka, scenario.client_version.clone());
        if let Some((_, process)) = self.running.iter().find(|(known, _)| *known == key) {
            return Ok(Some(process.clone()));
        }
        let Some(command) = command(scenario) else { return Ok(None) };
        let failed = |error| unavailable(driver, &error);
        let process = Arc::new(command.and_then(Process::start).map_err(failed)?);
        self.running.push((key, process.clone()));
        Ok(Some(process))
    }
}

/// The error of a driver that cannot be built or started.
pub(crate) fn unavailable(driver: Driver, cause: &io::Error) -> ClientError {
    ClientError::invalid(format!("--driver {driver}: {cause}"))
}

/// Builds the driver of `scenario`, unless the cache has it.
pub(crate) fn build(scenario: &Scenario) -> io::Result<()> {
    command(scenario).transpose().map(drop)
}

fn command(scenario: &Scenario) -> Option<io::Result<Command>> {
    match scenario.driver {
        Driver::Native => None,
        Driver::Librdkafka => Some(librdkafka(scenario.is_secured())),
        Driver::Java => Some(java(&scenario.client_version)),
    }
}

/// With the versions of packages that our own tests use it with. Only a secured load needs
/// OpenSSL's headers.
fn librdkafka(is_secured: bool) -> io::Result<Command> {
    let sources = [
        ("Cargo.toml", include_str!("../../../../drivers/librdkafka.toml")),
        // A link to the workspace's Cargo.lock, because a packaged crate has only its own files.
        ("Cargo.lock", include_str!("../../../../drivers/librdkafka.lock")),
        ("librdkafka.rs", include_str!("../../../../drivers/librdkafka.rs")),
    ];
    let mut build = Command::new("cargo");
    build.args(["build", "--release", "--target-dir", "target"]);
    build.args(is_secured.then_some("--features=rdkafka/ssl"));
    let name = if is_secured { "driver-librdkafka-ssl" } else { "driver-librdkafka" };
    let folder = cache::made(name, &sources, &mut build)?;
    Ok(Command::new(folder.join("target/release/librdkafka-driver")))
}

fn java(version: &str) -> io::Result<Command> {
    let (kafka, name) = match version {
        "" => (Installation::fetch()?, "driver-java".to_owned()),
        _ => (Installation::fetch_client(version)?, format!("driver-java-{version}")),
    };
    let sources = [("Driver.java", include_str!("../../../../drivers/Driver.java"))];
    let mut build = Command::new("javac");
    build.args(["-proc:none", "--release=17", "-cp"]).arg(kafka.lib().join("*")).arg("Driver.java");
    let folder = cache::made(&name, &sources, &mut build)?;
    Ok(kafka.with_classes(&folder).java("Driver", JAVA_HEAP_MIB))
}

/// A driver that listens. It ends with this value, or by itself when this process is killed.
#[derive(Debug)]
pub(crate) struct Process {
    /// Name and version of its client.
    pub(crate) client: String,
    child: Child,
    port: u16,
    /// Keeps other users of this host out: settings of a client can load code.
    secret: u64,
}

impl Process {
    fn start(mut command: Command) -> io::Result<Self> {
        // Inherited, so that its records are as punctual as ours.
        wake_on_time();
        let child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(|error| {
                io::Error::other(format!("cannot run {}: {error}", command.get_program().display()))
            })?;
        let secret = RandomState::new().hash_one(0);
        let mut process = Self { client: String::new(), child, port: 0, secret };
        writeln!(process.child.stdin.as_mut().expect("it is piped"), "{secret}")?;
        let mut lines = BufReader::new(process.child.stdout.take().expect("it is piped")).lines();
        let greeting = lines.by_ref().map_while(io::Result::ok).find_map(|line| {
            let (port, client) = line.split_once(' ')?;
            Some((port.parse().ok()?, client.to_owned()))
        });
        (process.port, process.client) =
            greeting.ok_or_else(|| io::Error::other("the driver process exited during startup"))?;
        Ok(process)
    }

    /// Its process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Gives it the records of the next load.
    pub(crate) fn load_records(&self, records: &Records) -> Result<()> {
        self.order(".records", &records.for_drivers())
    }

    /// Makes the producers of this load send nothing more.
    pub(crate) fn stop(&self) -> Result<()> {
        self.order(".stop", &[])
    }

    fn order(&self, name: &str, body: &[u8]) -> Result<()> {
        let exchange = || {
            let mut socket = self.open_client(&[(name.to_owned(), String::new())].into())?;
            socket.write_all(body)?;
            socket.read_exact(&mut [0; 48])
        };
        exchange().map_err(|error| ClientError::from_io("the driver process", &error))
    }

    /// Asks for a client; returns the connection to it.
    pub(super) fn open_client(&self, settings: &Settings) -> io::Result<TcpStream> {
        let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        socket.set_nodelay(true)?;
        let lines: String = settings
            .iter()
            .map(|(name, it)| format!("{name}={}\n", it.replace('\n', "\0")))
            .collect();
        socket.write_all(format!(".secret={}\n{lines}\n", self.secret).as_bytes())?;
        Ok(socket)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _gone_already = self.child.kill().and_then(|()| self.child.wait());
    }
}
