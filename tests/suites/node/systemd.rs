//! What a broker tells systemd, received on a socket of the test's own. `packaging/check` runs the
//! units under the real systemd.

use std::{fs, io, os::unix::net::UnixDatagram, path::Path};

use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    command::run,
    kernel::Signal,
    speed::TIMEOUT,
    wire::Connection,
};
use tempfile::TempDir;

/// Stands in for systemd.
struct Manager {
    socket: UnixDatagram,
    _folder: TempDir,
}

impl Manager {
    fn of(node: &mut Node) -> Self {
        // The path of a socket must be short, so it is not in the build's directory.
        let folder = tempfile::tempdir().expect("a temporary directory");
        let path = folder.path().join("notify");
        let socket = UnixDatagram::bind(&path).expect("a fresh path");
        socket.set_read_timeout(Some(TIMEOUT)).expect("a positive timeout");
        notify_at(node, &path);
        Self { socket, _folder: folder }
    }

    fn receive(&self) -> String {
        let mut message = [0; 4096];
        let length = self.socket.recv(&mut message).expect("a notification");
        String::from_utf8(message[..length].to_vec()).expect("text")
    }

    fn assert_nothing_more(&self) {
        self.socket.set_nonblocking(true).expect("an open socket");
        let received = self.socket.recv(&mut [0; 1]).map_err(|error| error.kind());
        assert_eq!(received, Err(io::ErrorKind::WouldBlock));
        self.socket.set_nonblocking(false).expect("an open socket");
    }
}

fn notify_at(node: &mut Node, socket: &Path) {
    node.launch_with(&["env", &format!("NOTIFY_SOCKET={}", socket.display())]);
}

fn single_node() -> Cluster {
    Cluster::configure(&["127.0.0.1"], 1, &[])
}

#[test]
fn a_broker_reports_startup_readiness_and_shutdown() {
    let mut cluster = single_node();
    let node = cluster.node(1);
    let manager = Manager::of(node);
    let data = node.data_dir().join("a\\nMAINPID=1");
    node.set("log.dirs", &data.display().to_string());
    node.spawn();
    assert_eq!(manager.receive(), "STATUS=starting: opening the logs\n");
    let ready = manager.receive();
    assert!(ready.starts_with(&format!("READY=1\nSTATUS=ready on {}", node.address())), "{ready}");
    assert!(ready.contains("MAINPID") && ready.lines().count() == 2, "{ready}");
    let answer = Connection::open(node.address()).and_then(|mut link| link.api_versions());
    assert!(answer.is_ok(), "a ready broker serves clients");
    manager.assert_nothing_more();
    assert!(node.stop(Signal::Terminate).success());
    assert_eq!(manager.receive(), "STOPPING=1\nSTATUS=stopping\n");
    manager.assert_nothing_more();
}

#[test]
fn a_member_is_not_ready_before_it_has_a_quorum() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 2, &[]);
    let first = cluster.node(1);
    let manager = Manager::of(first);
    first.spawn();
    assert!(manager.receive().starts_with("STATUS=starting: waiting for the quorum"));
    eventually("the node logs that it waits", || first.log().contains("waiting").then_some(()));
    manager.assert_nothing_more();
    cluster.node(2).spawn();
    assert!(manager.receive().starts_with("READY=1\n"));
}

#[test]
fn a_failed_startup_is_never_ready() {
    let mut cluster = single_node();
    let node = cluster.node(1);
    let manager = Manager::of(node);
    let file = node.data_dir().with_extension("file");
    fs::write(&file, "").expect("a fresh folder");
    node.set("log.dirs", &file.display().to_string());
    node.spawn();
    assert_eq!(node.wait_for_exit().code(), Some(1));
    assert!(manager.receive().starts_with("STATUS=starting"));
    manager.assert_nothing_more();
}

#[test]
fn a_missing_socket_is_only_a_warning() {
    let mut cluster = single_node();
    let node = cluster.node(1);
    let folder = tempfile::tempdir().expect("a temporary directory");
    notify_at(node, &folder.path().join("missing"));
    node.start();
    assert!(node.log().contains("cannot notify systemd"), "{}", node.log());
    assert!(node.stop(Signal::Terminate).success());
}

#[test]
fn the_packaged_settings_are_all_known_and_keep_to_loopback() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/server.properties");
    let output = run(&["config", "explain", "--strict-config", file], "");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let printed = String::from_utf8_lossy(&output.stdout);
    for start in ["listeners=PLAINTEXT://127.0.0.1:", "millrace.metrics.listener=127.0.0.1:"] {
        assert!(printed.lines().any(|line| line.starts_with(start)), "{printed}");
    }
}
