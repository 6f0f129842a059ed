//! sarama's functional tests, by way of the proxy that they break connections with.

use std::{
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    install::{self, Outcome, run},
    kernel,
};

use crate::{
    brokers::Nodes,
    case::Case,
    go_module::{self, Module},
    terms::{LeftOut, SEVERAL_BROKERS, Terms},
};

/// What the authors' compose file gives each broker. Clients reach this one by way of the proxy.
pub(crate) const TERMS: Terms = Terms {
    advertised_port: Some(FIRST_PROXY),
    settings: &[("auto.create.topics.enable", "false"), ("group.initial.rebalance.delay.ms", "0")],
    left_out: &[
        LeftOut { tests: &["TestFuncAdminAlterPartitionReassignments"], reason: SEVERAL_BROKERS },
        LeftOut { tests: &["TestFuncAdminDescribeLogDirs"], reason: "five brokers" },
        LeftOut {
            tests: &[
                "TestConsumerFetchFollowerFailover",
                "TestFuncAdminListConsumerGroupOffsets",
                "TestFuncIdempotentBufferedSequence",
                "TestFuncJavaInteropCooperativeRebalance",
                "TestFuncTxnProduceWithBrokerFailure",
                "TestJava*",
            ],
            reason: "brokers in containers",
        },
    ],
    ..Terms::PLAIN
};

const MODULE: Module = Module {
    name: "sarama",
    module: "github.com/IBM/sarama@v1.62.0",
    package: "",
    tags: "functional",
};

/// The same tests with the replication factor that the authors wrote.
const REPLICATED_MODULE: Module = Module { name: "sarama-replicated", ..MODULE };

const PROXY_MODULE: &str = "github.com/Shopify/toxiproxy/v2@v2.12.0";

/// Where the tests look for the proxy's own interface, and for five brokers from this port on.
const PROXY_ADDRESS: &str = "127.0.0.1:8474";
const FIRST_PROXY: u16 = 29_091;

const START_LIMIT: Duration = Duration::from_secs(10);

/// Fetches and builds the tests and the proxy.
///
/// # Errors
/// The package managers' and the compiler's.
pub(crate) fn install(nodes: Nodes) -> Outcome<PathBuf> {
    let home = install::cache("suites")?.join("toxiproxy");
    let go = install::go()?;
    install::once(&home, PROXY_MODULE, |home| {
        let source = go_module::fetch(&go, PROXY_MODULE, home)?;
        let mut build = Command::new(&go);
        build.args(["build", "-mod=mod", "-o"]).arg(home.join("toxiproxy")).arg("./cmd/server");
        run(build.current_dir(source))
    })?;
    if nodes == Nodes::Three {
        return REPLICATED_MODULE.install(|_| Ok(()));
    }
    MODULE.install(|source| {
        // Three replicas of each topic are more than one broker can have.
        let file = source.join("functional_test.go");
        let text = fs::read_to_string(&file)?;
        Ok(fs::write(file, text.replace("ReplicationFactor: 3,", "ReplicationFactor: 1,"))?)
    })
}

/// The tests that the authors call functional. The program itself would list all others too.
///
/// # Errors
/// The source cannot be read.
pub(crate) fn cases(home: &Path) -> Outcome<Vec<Case>> {
    let address = format!("http://{PROXY_ADDRESS}");
    let environment = [("TOXIPROXY_ADDR", address.as_str()), ("KAFKA_VERSION", "4.2.0")];
    let mut cases = Vec::new();
    for entry in fs::read_dir(MODULE.folder(home))? {
        let path = entry?.path();
        let name = path.file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
        if name.starts_with("functional_") {
            let source = fs::read_to_string(&path)?;
            let limit = Duration::from_secs(300);
            cases.extend(functions(&source).map(|it| MODULE.case(home, it, limit, &environment)));
        }
    }
    cases.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(cases)
}

/// The test functions that a Go file declares.
fn functions(source: &str) -> impl Iterator<Item = &str> {
    let declared = source.lines().filter_map(|line| line.strip_prefix("func "));
    let tests = declared.filter_map(|line| line.split_once("(t *testing.T) {"));
    tests.map(|(name, _)| name).filter(|name| name.starts_with("Test"))
}

/// The running proxy; ends with this value.
pub(crate) struct Proxy(Child);

impl Proxy {
    /// Starts it in front of the brokers at `addresses`, which stand in for all five.
    ///
    /// # Errors
    /// It does not start.
    pub(crate) fn start(addresses: &[String]) -> Outcome<Self> {
        let home = install::cache("suites/toxiproxy")?;
        let configuration = home.join("proxies.json");
        fs::write(&configuration, proxies(addresses))?;
        let (host, port) = PROXY_ADDRESS.split_once(':').ok_or("an address has a port")?;
        let mut command = Command::new(home.join("toxiproxy"));
        command.args(["-host", host, "-port", port, "-config"]).arg(configuration);
        kernel::end_with_parent(&mut command);
        let silent = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let proxy = Self(silent.spawn()?);
        let started = Instant::now();
        while TcpStream::connect(PROXY_ADDRESS).is_err() {
            if started.elapsed() > START_LIMIT {
                return Err(format!("{command:?} does not listen on {PROXY_ADDRESS}").into());
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(proxy)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // Both fail only where it is gone already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The proxy's configuration: the five names that the tests use lead to the brokers in turn.
fn proxies(addresses: &[String]) -> String {
    let proxy = |(number, address): (u16, &String)| {
        let port = FIRST_PROXY - 1 + number;
        format!(r#"{{"name":"kafka{number}","listen":"127.0.0.1:{port}","upstream":"{address}"}}"#)
    };
    format!(
        "[{}]\n",
        (1..=5).zip(addresses.iter().cycle()).map(proxy).collect::<Vec<_>>().join(",")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_test_functions_are_taken() {
        let source = "func TestMain(m *testing.M) {\n\tos.Exit(1)\n}\n\
                      func TestFuncA(t *testing.T) {\n\tt.Run(\"func TestB\", nil)\n}\n\
                      func resetProxies(t testing.TB) {\n}\n";
        assert_eq!(functions(source).collect::<Vec<_>>(), ["TestFuncA"]);
    }

    #[test]
    fn each_broker_of_the_tests_is_the_one_there_is() {
        let text = proxies(&["127.0.0.1:9092".to_owned()]);
        assert_eq!(text.matches(r#""upstream":"127.0.0.1:9092""#).count(), 5);
        assert!(text.starts_with(r#"[{"name":"kafka1","listen":"127.0.0.1:29091","#), "{text}");
    }
}
