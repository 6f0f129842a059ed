//! Apache Kafka from its own Maven jars: the broker to compare with, and its tools.
//!
//! Owns the process; jars and set-up are the bench's.
//! Invariant: no process outlives its fixture.

use std::{
    fs::{self, File},
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Stdio},
    time::{Duration, Instant},
};

use millrace_bench::kafka::{HEAP_MIB, Node};
pub use millrace_bench::kafka::{Installation, VERSION};
use tempfile::TempDir;

use crate::{
    broker::fresh_folder,
    kernel::{self, Signal},
    port::free_port,
    wire::Connection,
};

/// A JVM on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// How to start Apache Kafka.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Port on 127.0.0.1; a free one if not given.
    pub port: Option<u16>,
    /// Port that clients are told to use (a proxy's), if another.
    pub advertised_port: Option<u16>,
    /// Heap in MiB; 1024, Kafka's own default, if not given.
    pub heap_mib: Option<u32>,
    /// Directory for all of its files; a fresh one if not given.
    pub folder: Option<PathBuf>,
    /// Lines of `server.properties`, over those that a single node needs.
    pub settings: Vec<(String, String)>,
    /// Further arguments to the tool that prepares its directory.
    pub format: Vec<String>,
}

/// A running Apache Kafka, one node, broker and controller.
#[derive(Debug)]
pub struct Kafka {
    installation: Installation,
    heap_mib: u32,
    folder: PathBuf,
    process: Child,
    address: SocketAddr,
    _temporary: Option<TempDir>,
}

impl Kafka {
    /// Starts a node and waits until it answers.
    pub fn start(options: Options) -> io::Result<Self> {
        let installation = Installation::fetch()?;
        let temporary = options.folder.is_none().then(|| fresh_folder("kafka"));
        let folder = match (&options.folder, &temporary) {
            (Some(folder), _) => folder.clone(),
            (None, Some(temporary)) => temporary.path().to_path_buf(),
            (None, None) => unreachable!("a folder is given or made"),
        };
        fs::create_dir_all(&folder)?;
        let port = options.port.unwrap_or_else(free_port);
        let advertised_port = options.advertised_port.unwrap_or(port);
        let node = Node {
            port,
            advertised_port,
            controller_port: free_port(),
            settings: &options.settings,
        };
        installation.format(&folder, &node, &options.format)?;
        let heap_mib = options.heap_mib.unwrap_or(HEAP_MIB);
        let process = run(&installation, &folder, heap_mib)?;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let mut kafka =
            Self { installation, heap_mib, folder, process, address, _temporary: temporary };
        kafka.wait_for_answer()?;
        Ok(kafka)
    }

    fn wait_for_answer(&mut self) -> io::Result<()> {
        let started = Instant::now();
        while started.elapsed() < START_TIMEOUT {
            if let Some(status) = self.process.try_wait()? {
                return Err(io::Error::other(format!("Kafka: {status}\n{}", self.log())));
            }
            if Connection::open(self.address).and_then(|mut link| link.api_versions()).is_ok() {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Err(io::Error::other(format!("Kafka does not answer\n{}", self.log())))
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// The directory of its partitions.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Its jars and tools.
    #[must_use]
    pub fn installation(&self) -> &Installation {
        &self.installation
    }

    /// All that it wrote.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("server.log")).unwrap_or_default()
    }

    /// Whether the process still runs.
    pub fn is_running(&mut self) -> bool {
        self.process.try_wait().is_ok_and(|ended| ended.is_none())
    }

    /// Ends it at once, and waits until it is gone.
    pub fn kill(&mut self) {
        let _ = kernel::signal(self.pid(), Signal::Kill);
        let _ = self.process.wait();
    }

    /// Asks it to stop and waits until it has.
    pub fn stop(&mut self) {
        let _ = kernel::signal(self.pid(), Signal::Terminate);
        let _ = self.process.wait();
    }

    /// Starts it again on the same directory and port, after it ended.
    pub fn restart(&mut self) -> io::Result<()> {
        self.process = run(&self.installation, &self.folder, self.heap_mib)?;
        self.wait_for_answer()
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        self.kill();
    }
}

fn run(installation: &Installation, folder: &Path, heap_mib: u32) -> io::Result<Child> {
    let log = File::options().create(true).append(true).open(folder.join("server.log"))?;
    let mut java = installation.broker(folder, heap_mib);
    java.stdin(Stdio::null());
    kernel::end_with_parent(&mut java);
    java.stdout(log.try_clone()?).stderr(log).spawn()
}
