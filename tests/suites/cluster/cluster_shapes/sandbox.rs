//! A host with its own network, mounts and name, on which fixed ports and host names are safe.
//!
//! It resolves only the names of its own hosts file, and reaches only the sandboxes that it is
//! connected to. No namespace has a name, so each ends with its last process.

use std::{
    env, fs,
    io::{BufRead, BufReader},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use millrace_tests::{
    broker::{SHARE_CPUS, binary, millrace},
    cluster_admin::STEADY,
    command, kernel, mount,
};

const SETUP: &str = "ip link set lo up
    echo 1 > /proc/sys/net/ipv4/ip_forward
    echo \"$0\" > /proc/sys/kernel/hostname
    echo 'hosts: files' > nsswitch.conf
    mount --bind hosts /etc/hosts
    [ ! -f /etc/nsswitch.conf ] || mount --bind nsswitch.conf /etc/nsswitch.conf
    echo ready
    read -r _";

/// Whether this machine can make sandboxes. If not, it says that the test is skipped.
pub(crate) fn is_available() -> bool {
    mount::may_mount_with(&["ip", "nsenter", "unshare"])
}

/// Writes `millrace` and the replacements for Kafka's scripts to a new folder.
pub(crate) fn install_programs(folder: &Path) {
    fs::create_dir(folder).expect("our own folder");
    symlink(binary(), folder.join("millrace")).expect("our own folder");
    let output = command::run(&["shims", "install", &folder.to_string_lossy()], "");
    assert!(output.status.success(), "{output:?}");
}

pub(crate) struct Sandbox {
    /// Keeps the namespaces alive, and ends when its input closes.
    holder: Child,
    folder: PathBuf,
    programs: PathBuf,
}

impl Sandbox {
    /// Its commands run in `folder`, and have `programs` first on their path.
    pub(crate) fn new(name: &str, folder: &Path, programs: &Path) -> Self {
        fs::create_dir_all(folder).expect("our own folder");
        fs::write(folder.join("hosts"), "127.0.0.1 localhost\n").expect("our own folder");
        let mut holder = Command::new("unshare");
        holder.args(["--net", "--mount", "--uts", "sh", "-ec", SETUP, name]).current_dir(folder);
        let holder = holder.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut holder = holder.expect("unshare starts");
        let line = BufReader::new(holder.stdout.take().expect("piped above")).lines().next();
        assert_eq!(line.and_then(Result::ok).as_deref(), Some("ready"), "no namespaces");
        Self { holder, folder: folder.to_owned(), programs: programs.to_owned() }
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Replaces the names that it resolves, apart from `localhost`.
    pub(crate) fn set_hosts(&self, lines: &str) {
        let text = format!("127.0.0.1 localhost\n{lines}");
        fs::write(self.folder.join("hosts"), text).expect("our own folder");
    }

    /// A program in the sandbox. Brokers that it starts have one shard, and outlast a stalled host.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = millrace(Path::new("nsenter"));
        command.args(["--net", "--mount", "--uts", "--target", &self.holder.id().to_string()]);
        command.args(["env", "-C"]).arg(&self.folder).arg(program).stdin(Stdio::null());
        let path = format!("{}:{}", self.programs.display(), env::var("PATH").unwrap_or_default());
        command.env("PATH", path).env("HOME", &self.folder).env_remove("XDG_CONFIG_HOME");
        let small = [("millrace.shards", "1"), SHARE_CPUS, ("millrace.spin.us", "0")];
        for (name, value) in small.iter().chain(&STEADY) {
            let name = name.trim_start_matches("millrace.").replace('.', "_").to_uppercase();
            command.env(format!("MILLRACE_{name}"), value);
        }
        kernel::end_with_parent(&mut command);
        command
    }

    /// Runs a shell script that must succeed.
    pub(crate) fn shell(&self, script: &str) {
        let output = self.command("sh").args(["-ec", script]).output().expect("nsenter starts");
        assert!(output.status.success(), "{script}: {output:?}");
    }

    /// Makes this sandbox the router of `other`, on the subnet `10.77.SUBNET.0/24`.
    pub(crate) fn connect(&self, other: &Self, subnet: usize) {
        self.shell(&format!(
            "ip link add name to{subnet} type veth peer name eth0 netns {}
             ip address add 10.77.{subnet}.1/24 dev to{subnet}
             ip link set to{subnet} up",
            other.holder.id()
        ));
    }

    /// Replaces its address with another one of its subnet.
    pub(crate) fn set_address(&self, address: &str) {
        let (subnet, _) = address.rsplit_once('.').expect("an IPv4 address");
        self.shell(&format!(
            "ip -4 address flush dev eth0
             ip address add {address}/24 dev eth0
             ip link set eth0 up
             ip route replace default via {subnet}.1"
        ));
    }

    /// Whether any process in it listens on a TCP port.
    pub(crate) fn has_listener(&self) -> bool {
        ["tcp", "tcp6"].iter().any(|table| {
            let sockets = fs::read_to_string(format!("/proc/{}/net/{table}", self.holder.id()));
            sockets.unwrap_or_default().lines().any(|it| it.split_whitespace().nth(3) == Some("0A"))
        })
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Waiting closes its input.
        let _may_have_ended = self.holder.wait();
    }
}
