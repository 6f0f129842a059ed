//! `kafka-server-start.sh -daemon` and `kafka-server-stop.sh`.

use std::{
    fs,
    net::{SocketAddr, TcpStream},
    path::PathBuf,
    process::{Child, Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{binary, copy_binary, fresh_folder, millrace},
    command::finish,
    kernel,
    port::free_port,
    wire::Connection,
};
use tempfile::TempDir;

const START_LIMIT: Duration = Duration::from_secs(120);

/// The binary under a path of its own, so that `stop` finds only the brokers of this test.
struct Installation {
    folder: TempDir,
    program: PathBuf,
}

impl Installation {
    fn new() -> Self {
        let folder = fresh_folder("daemon");
        let program = folder.path().join("millrace");
        let original = binary().canonicalize().expect("the binary exists");
        fs::hard_link(&original, &program).unwrap_or_else(|_| copy_binary(&program));
        Self { folder, program }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = millrace(&self.program);
        command.args(line.split(' ')).current_dir(self.folder.path());
        command.env_remove("LOG_DIR").env_remove("SIGNAL");
        command
    }

    fn run(&self, line: &str) -> Output {
        finish(self.command(line), "")
    }

    /// Starts a broker in the foreground.
    fn spawn(&self, line: &str) -> Child {
        let mut command = self.command(line);
        kernel::end_with_parent(command.stderr(Stdio::null()));
        command.spawn().expect("the binary starts")
    }

    /// Writes `ID.properties` and returns the address in it.
    fn configure(&self, id: u8) -> SocketAddr {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let text = format!(
            "node.id={id}\nlisteners=PLAINTEXT://{address}\nlog.dirs=data-{id}\nmillrace.shards=1\n"
        );
        fs::write(self.folder.path().join(format!("{id}.properties")), text).expect("written");
        address
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        let _stopped = self.command("stop").env("SIGNAL", "KILL").output();
    }
}

fn wait_for_answer(address: SocketAddr) {
    let start = Instant::now();
    while Connection::open(address).and_then(|mut link| link.api_versions()).is_err() {
        assert!(start.elapsed() < START_LIMIT, "no answer from {address}");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn the_stop_script_ends_the_brokers_of_the_start_script_and_no_others() {
    let installed = Installation::new();
    let [daemon, foreground, plain] = [1, 2, 3].map(|id| installed.configure(id));
    let started = installed.run("kafka-server-start.sh -daemon 1.properties");
    assert!(started.status.success() && started.stdout.is_empty(), "{started:?}");
    let mut of_script = installed.spawn("kafka-server-start.sh 2.properties");
    let mut of_user = installed.spawn("serve 3.properties");
    [daemon, foreground, plain].into_iter().for_each(wait_for_answer);

    let other = Installation::new().run("kafka-server-stop.sh");
    assert_eq!(other.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&other.stderr).contains("No kafka server to stop"));

    let mut stop_one = installed.command("kafka-server-stop.sh --node-id=1");
    stop_one.current_dir("/");
    let stopped = finish(stop_one, "");
    assert!(stopped.status.success(), "{stopped:?}");
    assert!(TcpStream::connect(daemon).is_err(), "the script waits for the end");
    let log = fs::read_to_string(installed.folder.path().join("logs/kafkaServer.out"));
    let log = log.expect("the daemon's log");
    assert!(log.contains(" ready on ") && log.contains("stopped;"), "{log}");
    wait_for_answer(foreground);

    assert!(installed.run("kafka-server-stop.sh").status.success());
    assert!(of_script.wait().expect("our own child").success());
    wait_for_answer(plain);
    of_user.kill().expect("our own child");
    of_user.wait().expect("our own child");
}

#[test]
fn a_daemon_with_a_bad_setting_fails_in_the_foreground() {
    let installed = Installation::new();
    installed.configure(1);
    let line = "kafka-server-start.sh -daemon 1.properties --override num.partitions=many";
    let failed = installed.run(line);
    assert_eq!(failed.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&failed.stderr).contains("num.partitions"), "{failed:?}");
    assert!(!installed.folder.path().join("logs").exists());
}

#[test]
fn a_daemon_refuses_settings_from_a_pipe() {
    let installed = Installation::new();
    let pipe = installed.folder.path().join("pipe");
    std::os::unix::fs::symlink("/dev/stdin", pipe).expect("our own folder");
    for file in ["pipe", "/dev/stdin"] {
        let line = format!("serve --daemon {file} --shards 1 --listen 127.0.0.1:{}", free_port());
        let failed = finish(installed.command(&line), "log.dirs=data\n");
        assert_eq!(failed.status.code(), Some(1));
        assert!(String::from_utf8_lossy(&failed.stderr).contains("not a regular"), "{failed:?}");
    }
    assert!(!installed.folder.path().join("logs").exists());
}

#[test]
fn stop_finds_a_node_id_wherever_the_broker_got_it() {
    let installed = Installation::new();
    // The last broker takes the ID that the one before it stored.
    for (id, flag, variable) in [
        (5, "--set=broker.id=5", None),
        (6, "--kafka-env", Some("KAFKA_NODE_ID")),
        (7, "--set=num.partitions=1", Some("MILLRACE_NODE_ID")),
        (7, "--set=num.partitions=1", None),
    ] {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let line = format!("serve --daemon --shards 1 --data-dir d{id} --listen {address} {flag}");
        let mut start = installed.command(&line);
        start.envs(variable.map(|name| (name, id.to_string())));
        let started = finish(start, "");
        assert!(started.status.success(), "{started:?}");
        wait_for_answer(address);
        let mut other = installed.command("stop --node-id 1");
        other.env("MILLRACE_NODE_ID", "1");
        assert_eq!(finish(other, "").status.code(), Some(1), "{line}");
        let stopped = installed.run(&format!("stop --node-id {id}"));
        assert!(stopped.status.success(), "{line}: {stopped:?}");
    }
}
