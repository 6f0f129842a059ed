//! The nodes of one folder of `tests/fixtures/clusters`, each on a host of its own.

use std::{
    fs::{self, File},
    path::Path,
    process::{Child, Command},
};

use millrace_tests::{
    broker::fresh_folder,
    cluster::eventually,
    command,
    kernel::{self, Signal},
    speed::TIMEOUT,
};
use tempfile::TempDir;

use super::sandbox::{self, Sandbox};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/clusters");

pub(crate) struct Node {
    pub id: i64,
    pub host: String,
    /// `combined`, `controller` or `broker`.
    pub role: String,
    /// The last two numbers of its address.
    address: (usize, usize),
    sandbox: Sandbox,
    process: Option<Child>,
    runs: usize,
}

impl Node {
    fn address(&self) -> String {
        format!("10.77.{}.{}", self.address.0, self.address.1)
    }

    /// As in a container, only the host itself resolves the first label of its name.
    fn own_hosts_line(&self) -> String {
        format!("{} {} {}\n", self.address(), self.host, first_label(&self.host))
    }

    /// What all its runs have printed.
    fn log(&self) -> String {
        let bytes = fs::read(self.sandbox.folder().join("server.log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn assert_not_ended(&mut self) {
        let ended = self.process.as_mut().and_then(|it| it.try_wait().expect("our own child"));
        assert_eq!(ended, None, "{} has ended", self.host);
    }
}

fn first_label(host: &str) -> &str {
    host.split('.').next().unwrap_or(host)
}

/// The nodes are killed when it is dropped, and a test that panics prints the ends of their logs.
pub(crate) struct Site {
    pub nodes: Vec<Node>,
    /// The host of the clients, which also routes between the nodes.
    clients: Sandbox,
    _folder: TempDir,
}

impl Site {
    /// The stopped nodes of a shape. No host resolves another's name yet.
    pub(crate) fn new(shape: &str) -> Self {
        let folder = fresh_folder("shape");
        let (root, programs) = (folder.path(), folder.path().join("bin"));
        sandbox::install_programs(&programs);
        let clients = Sandbox::new("clients", root, &programs);
        clients.shell(&format!("cp '{FIXTURES}/{shape}'/* .; cp '{FIXTURES}'/*.sh bin"));
        let list = fs::read_to_string(root.join("nodes")).expect("a list of nodes");
        let nodes = (1..).zip(list.lines()).map(|(subnet, line)| {
            let [id, host, role] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line} is not ID HOST ROLE");
            };
            let sandbox = Sandbox::new(first_label(host), &root.join(host), &programs);
            clients.connect(&sandbox, subnet);
            let (id, host, role) = (id.parse().expect("an ID"), host.into(), role.into());
            let node =
                Node { id, host, role, address: (subnet, 2), sandbox, process: None, runs: 0 };
            node.sandbox.set_address(&node.address());
            node.sandbox.set_hosts(&node.own_hosts_line());
            node
        });
        Self { nodes: nodes.collect(), clients, _folder: folder }
    }

    /// The text of one of the shape's files.
    pub(crate) fn file(&self, name: &str) -> String {
        fs::read_to_string(self.clients.folder().join(name)).expect("a file of the shape")
    }

    /// Runs one of the shape's scripts on the clients' host, if the shape has it.
    pub(crate) fn run_script(&self, name: &str) {
        if self.clients.folder().join(name).exists() {
            self.clients.shell(&format!("sh {name}"));
        }
    }

    /// Whether the settings hold IP addresses in place of names.
    pub(crate) fn has_addresses_in_files(&self) -> bool {
        self.file(&format!("{}.properties", self.nodes[0].role)).contains("<address of ")
    }

    /// Makes every host resolve every name to its current address, also with Kubernetes's suffix.
    pub(crate) fn publish_names(&self) {
        let line = |it: &Node| format!("{} {1} {1}.cluster.local\n", it.address(), it.host);
        let lines: String = self.nodes.iter().map(line).collect();
        self.clients.set_hosts(&lines);
        self.nodes.iter().for_each(|it| it.sandbox.set_hosts(&(it.own_hosts_line() + &lines)));
    }

    /// Gives a stopped node an address that it has never had.
    pub(crate) fn move_node(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.address.1 += 1;
        node.sandbox.set_address(&node.address());
        self.publish_names();
    }

    /// Writes a node's settings, and starts the script that formats and runs it.
    pub(crate) fn spawn(&mut self, at: usize) {
        let node = &self.nodes[at];
        let text = self.file(&format!("{}.properties", node.role));
        let text = text.replace("<id>", &node.id.to_string()).replace("<host>", &node.host);
        let text = self.nodes.iter().fold(text, |text, it| {
            text.replace(&format!("<address of {}>", it.host), &it.address())
        });
        let folder = node.sandbox.folder();
        fs::write(folder.join("server.properties"), text).expect("our own folder");
        let process = logged(node.sandbox.command("sh"), folder).arg("../start.sh").spawn();
        self.nodes[at].process = Some(process.expect("nsenter starts"));
        self.nodes[at].runs += 1;
    }

    fn wait_for_all(&mut self, what: &str, condition: impl Fn(&Node) -> bool) {
        eventually(what, || {
            self.nodes.iter_mut().for_each(Node::assert_not_ended);
            self.nodes.iter().all(&condition).then_some(())
        });
    }

    pub(crate) fn wait_until_listening(&mut self) {
        self.wait_for_all("all nodes listen", |node| node.sandbox.has_listener());
    }

    pub(crate) fn wait_until_ready(&mut self) {
        self.wait_for_all("all nodes are ready", |node| {
            node.log().matches(" ready on ").count() == node.runs
        });
    }

    /// Stops these nodes at once, with SIGTERM.
    pub(crate) fn stop(&mut self, places: &[usize]) {
        let take = |at: &usize| self.nodes[*at].process.take().expect("the node runs");
        let processes: Vec<_> = places.iter().map(take).collect();
        assert!(processes.iter().all(|it| kernel::signal(it.id(), Signal::Terminate)));
        for mut process in processes {
            let status = kernel::wait_within(TIMEOUT, &mut process).expect("our own child");
            assert!(status.is_some_and(|it| it.success()), "a node ended with {status:?}");
        }
    }

    /// What a command on the clients' host prints. It must succeed.
    pub(crate) fn client(&self, line: &str, input: &str) -> String {
        let mut client = self.clients.command("env");
        client.args(line.split(' '));
        let output = command::finish(client, input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }
}

fn logged(mut command: Command, folder: &Path) -> Command {
    let log = File::options().create(true).append(true).open(folder.join("server.log"));
    let log = log.expect("a log file");
    command.stdout(log.try_clone().expect("a descriptor")).stderr(log);
    command
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Some(mut process) = node.process.take() {
                let _may_have_ended = (process.kill(), process.wait());
            }
            if std::thread::panicking() {
                let log = node.log();
                let lines: Vec<_> = log.lines().collect();
                eprintln!("{}:\n{}", node.host, lines[lines.len().saturating_sub(20)..].join("\n"));
            }
        }
    }
}
