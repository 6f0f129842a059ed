//! Nothing is created below a mount point whose volume is not mounted.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::Stdio,
};

use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    kernel,
    mount::may_mount_with,
    port::free_port,
};
use tempfile::TempDir;

const REFUSAL: &str = "which is not mounted";

/// A folder with the empty mount points `volume`, `my disk` and `bound`, and its own `fstab`.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(fresh_folder("fstab"));
        for name in ["volume", "my disk", "bound", "units"] {
            fs::create_dir(host.path(name)).expect("our own folder");
        }
        let root = host.0.path().display();
        let fstab = format!(
            "# /dev/old {root} ext4 defaults\n\
             /dev/root / ext4 defaults 0 1\n\
             /swapfile none swap sw\n\
             LABEL=data\t{root}/volume/  ext4 nofail,x-systemd.automount 0 2\n\
             LABEL=more {root}/my\\040disk xfs noauto\n\
             {root}/volume {root}/bound none bind\n"
        );
        fs::write(host.path("fstab"), fstab).expect("our own folder");
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The command that runs its arguments in the folder, with that `fstab` and after `setup`.
    fn launcher(&self, setup: &str) -> Vec<String> {
        let script = format!("cd \"$0\"; mount --bind fstab /etc/fstab; {setup}\n exec \"$@\"");
        let root = self.0.path().to_string_lossy();
        ["unshare", "--mount", "sh", "-ec", &script, &root].map(str::to_owned).into()
    }

    /// What `millrace` says until it ends or is ready, and whether it has done its job.
    fn run(&self, setup: &str, arguments: &[&str]) -> (bool, String) {
        let launcher = self.launcher(setup);
        let mut command = millrace(Path::new(&launcher[0]));
        command.args(&launcher[1..]).arg(binary()).args(arguments);
        kernel::end_with_parent(command.stdout(Stdio::null()).stderr(Stdio::piped()));
        let mut child = command.spawn().expect("unshare starts");
        let mut said = String::new();
        for line in BufReader::new(child.stderr.take().expect("piped")).lines() {
            said += &(line.expect("text") + "\n");
            if said.contains("ready") {
                kernel::end_tree(child.id());
                break;
            }
        }
        (child.wait().expect("our own child").success() || said.contains("ready"), said)
    }

    fn serve(&self, setup: &str, dirs: &str) -> (bool, String) {
        let address = format!("127.0.0.1:{}", free_port());
        self.run(setup, &["serve", "--shards", "1", "--listen", &address, "--data-dir", dirs])
    }

    fn assert_refused(&self, (has_worked, said): (bool, String)) {
        assert!(!has_worked && said.contains(REFUSAL) && said.contains("mount it"), "{said}");
        for name in ["volume", "my disk"] {
            assert_eq!(fs::read_dir(self.path(name)).expect("listed").count(), 0, "{said}");
        }
    }
}

#[test]
fn no_log_directory_is_created_where_a_volume_is_missing() {
    if !may_mount_with(&["unshare"]) {
        return;
    }
    let host = Host::new();
    for (setup, dirs) in [
        ("", &*host.path("volume/kafka").to_string_lossy()),
        ("", "volume"),
        ("", "units/../my disk/a/b"),
        ("", "first,volume/second"),
        ("ln -s volume/kafka link", "link"),
        ("mount --bind volume bound", "bound/kafka"),
        // This is what `ReadWritePaths=` of a systemd service does.
        ("mount --bind volume volume", "volume/kafka"),
    ] {
        host.assert_refused(host.serve(setup, dirs));
    }
    host.assert_refused(host.run("", &["storage", "format", "--data-dir", "volume/kafka"]));
    let port = free_port().to_string();
    let arguments = ["dev-cluster", "--nodes", "2", "--port", &port, "--data-dir", "volume/dev"];
    host.assert_refused(host.run("", &arguments));
    if Path::new("/etc/systemd/system").exists() {
        let unit = format!("[Mount]\nWhat=/dev/none\nWhere={}\n", host.path("other").display());
        fs::write(host.path("units/other.mount"), unit).expect("our own folder");
        host.assert_refused(host.serve("mount --bind units /etc/systemd/system", "other/kafka"));
    }
}

#[test]
fn a_node_starts_on_its_volume_beside_one_and_on_data_that_it_has() {
    if !may_mount_with(&["unshare"]) {
        return;
    }
    let host = Host::new();
    for (setup, dirs) in [
        ("mkdir disk; mount --bind disk volume", "volume/kafka"),
        ("mount --bind disk volume; mount --bind volume bound", "bound/kafka"),
        ("", "volume-2"),
    ] {
        let (has_worked, said) = host.serve(setup, dirs);
        assert!(has_worked && !said.contains(REFUSAL), "{said}");
    }
    let (has_worked, said) = host.serve("mv volume-2 volume/kafka", "volume/kafka");
    assert!(has_worked && said.contains(REFUSAL), "{said}");
}

#[test]
fn neither_a_member_nor_a_bucket_begins_where_a_volume_is_missing() {
    if !may_mount_with(&["unshare"]) {
        return;
    }
    let host = Host::new();
    let launcher = host.launcher("");
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &[]);
    let node = cluster.node(1);
    let own = node.data_dir().to_string_lossy().into_owned();
    node.launch_with(&Vec::from_iter(launcher.iter().map(String::as_str)));
    node.set("log.dirs", &host.path("volume/kafka").to_string_lossy());
    node.spawn();
    eventually("it decides", || (node.has_exited() || node.log().contains("ready")).then_some(()));
    host.assert_refused((!node.has_exited(), node.log()));
    node.wait_for_exit();
    node.set("log.dirs", &own);
    node.set("millrace.tier.url", &format!("file://{}", host.path("volume/bucket").display()));
    node.start();
    eventually("it has tried the bucket", || {
        (node.latest_log().contains(REFUSAL) || host.path("volume/bucket").exists()).then_some(())
    });
    host.assert_refused((false, node.latest_log()));
}
