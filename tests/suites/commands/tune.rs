//! `millrace tune` on a fake `/sys` and `/proc`. Only `check` ever runs without `--root`.

use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    path::PathBuf,
    process::{Command, Output},
};

use millrace_engine::config::CpuList;
use millrace_tests::{
    broker::{binary, millrace},
    command::finish,
    kernel::Confinement,
};
use serde_json::{Value, json};
use tempfile::TempDir;

const STATE: &str = "var/lib/millrace-tune/state.json";
const BOOT_ID: &str = "proc/sys/kernel/random/boot_id";
const MOUNTS: &str = "proc/self/mountinfo";
const SWAPPINESS: &str = "proc/sys/vm/swappiness";
const HUGE_PAGES: &str = "sys/kernel/mm/transparent_hugepage/enabled";
const CPUS: &str = "sys/devices/system/cpu";
const CLOCK: &str = "sys/devices/system/clocksource/clocksource0/current_clocksource";
const CLOCKS: &str = "sys/devices/system/clocksource/clocksource0/available_clocksource";
const NVME: &str = "sys/devices/pci0/0:1/nvme/nvme0/nvme0n1";
const SDA: &str = "sys/devices/pci0/0:2/host0/block/sda";
const MD: &str = "sys/devices/virtual/block/md0";
const DM: &str = "sys/devices/virtual/block/dm-0";
const CARD: &str = "sys/devices/pci0/0:3";

/// Each file that `apply` must change: its text at first, its original value and its new value.
const TUNED: [(&str, &str, &str, &str); 13] = [
    (
        "sys/devices/system/cpu/cpu0/cpufreq/scaling_governor",
        "powersave",
        "powersave",
        "performance",
    ),
    (
        "sys/devices/system/cpu/cpu1/cpufreq/scaling_governor",
        "schedutil",
        "schedutil",
        "performance",
    ),
    (CLOCK, "hpet", "hpet", "tsc"),
    (SWAPPINESS, "60", "60", "1"),
    (HUGE_PAGES, "[always] madvise never", "always", "madvise"),
    ("sys/kernel/mm/transparent_hugepage/defrag", "always defer [madvise]", "madvise", "defer"),
    ("proc/sys/net/core/somaxconn", "128", "128", "2000"),
    ("sys/block/nvme0n1/queue/scheduler", "none [mq-deadline] kyber ", "mq-deadline", "none"),
    ("sys/block/sda/queue/scheduler", "none mq-deadline [bfq] ", "bfq", "mq-deadline"),
    ("proc/irq/50/smp_affinity_list", "0-1", "0-1", "0"),
    ("proc/irq/52/smp_affinity_list", "0-1", "0-1", "1"),
    ("proc/irq/51/smp_affinity_list", "0-1", "0-1", "0"),
    ("proc/irq/53/smp_affinity_list", "0", "0", "1"),
];

/// An untuned host with two CPUs and a network card. Its data is on device-mapper, on top of an md
/// mirror of two partitions: one of an NVMe disk, and one of a rotating disk.
struct Tree {
    root: TempDir,
}

impl Tree {
    fn empty() -> Self {
        // In memory if possible, so that the many fsyncs do not wait for other tests' writes.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let tree = Self { root: root.expect("a directory") };
        tree.put(
            "server.properties",
            "log.dirs=/my data/a,/my data/b\nsocket.listen.backlog.size=2000",
        );
        tree
    }

    fn new() -> Self {
        let tree = Self::empty();
        tree.add_disks();
        for (irq, name) in
            [(50, "eth0-rx-0"), (51, "eth0-tx-0"), (52, "eth0-rx-1"), (53, "eth0-tx-1")]
        {
            tree.put(&format!("{CARD}/msi_irqs/{irq}"), "msix");
            fs::create_dir_all(tree.path(&format!("proc/irq/{irq}/{name}"))).expect("created");
        }
        tree.put(&format!("{CARD}/net/eth0/operstate"), "up");
        tree.link("sys/class/net/eth0", &format!("{CARD}/net/eth0"));
        tree.put("sys/devices/virtual/net/lo/operstate", "unknown");
        tree.link("sys/class/net/lo", "sys/devices/virtual/net/lo");
        tree.put("sys/devices/system/cpu/online", "0-1");
        tree.put(CLOCKS, "tsc hpet acpi_pm ");
        tree.put(BOOT_ID, "first");
        tree.put("proc/1/comm", "systemd");
        tree.put("proc/swaps", "Filename Type Size Used Priority\n/swap file\t2048\t1024\t-2");
        let limits = "Max open files  1024  524288  files\nMax locked memory  0  unlimited  bytes";
        tree.put("proc/self/limits", limits);
        for (path, text, ..) in TUNED {
            tree.put(path, text);
        }
        tree
    }

    /// Two sockets with CPUs 0-15 and their SMT siblings 16-31. The card is on the first socket,
    /// and its 16 queues are on CPUs 0-15.
    fn with_two_sockets() -> Self {
        let tree = Self::empty();
        tree.put(&format!("{CPUS}/online"), "0-31");
        for cpu in 0..32 {
            let siblings = format!("{},{}", cpu % 16, cpu % 16 + 16);
            tree.put(&format!("{CPUS}/cpu{cpu}/topology/thread_siblings_list"), &siblings);
        }
        for queue in 0..16 {
            tree.put(&format!("{CARD}/msi_irqs/{}", 100 + queue), "msix");
            tree.put(&format!("proc/irq/{}/smp_affinity_list", 100 + queue), &queue.to_string());
        }
        tree.put(&format!("{CARD}/local_cpulist"), "0-7,16-23");
        tree.put(&format!("{CARD}/net/eth0/operstate"), "up");
        tree.link("sys/class/net/eth0", &format!("{CARD}/net/eth0"));
        tree.put(BOOT_ID, "first");
        tree
    }

    /// Applies the plan for a broker on `cpus`. Returns its text, and the CPUs of the 16 queues.
    fn queues_after_apply(&self, cpus: &str) -> (String, String) {
        let plan = self.run("apply", &["--yes", "--cpu-list", cpus], 0);
        let cpu =
            |irq| self.get(&format!("proc/irq/{irq}/smp_affinity_list")).parse().expect("one");
        (plan, (100..116).map(cpu).collect::<CpuList>().to_string())
    }

    fn add_disks(&self) {
        let unused = "sys/devices/pci0/0:2/host1/block/sdb";
        for (device, rotational) in [(NVME, "0"), (SDA, "1"), (MD, "1"), (DM, "1"), (unused, "0")] {
            self.put(&format!("{device}/queue/rotational"), rotational);
            self.put(&format!("{device}/queue/write_cache"), "write back");
            self.put(&format!("{device}/queue/scheduler"), "none [kyber]");
            let name = device.rsplit('/').next().expect("a name");
            self.link(&format!("sys/block/{name}"), device);
        }
        for (disk, name) in [(NVME, "nvme0n1p1"), (SDA, "sda1")] {
            self.put(&format!("{disk}/{name}/partition"), "1");
            self.link(&format!("{MD}/slaves/{name}"), &format!("{disk}/{name}"));
        }
        self.link(&format!("{DM}/slaves/md0"), MD);
        self.link("sys/dev/block/253:0", DM);
        self.link("sys/dev/block/8:16", unused);
        for irq in [40, 41] {
            self.put(&format!("sys/devices/pci0/0:1/msi_irqs/{irq}"), "msix");
            self.put(&format!("proc/irq/{irq}/smp_affinity_list"), &(irq - 40).to_string());
        }
        fs::create_dir_all(self.path("my data/a")).expect("created");
        self.mount("253:0", "rw,noatime shared:1 - ext4 /dev/mapper/data rw");
    }

    fn mount(&self, device: &str, rest: &str) {
        let data = format!("30 20 {device} / /my\\040data {rest}");
        self.put(MOUNTS, &format!("{data}\n20 1 8:16 / / rw - xfs /dev/sdb rw"));
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    fn with_parent(&self, path: &str) -> PathBuf {
        let path = self.path(path);
        fs::create_dir_all(path.parent().expect("inside the root")).expect("created");
        path
    }

    fn put(&self, path: &str, text: &str) {
        fs::write(self.with_parent(path), format!("{text}\n")).expect("written");
    }

    fn link(&self, path: &str, target: &str) {
        symlink(self.path(target), self.with_parent(path)).expect("linked");
    }

    fn get(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).expect(path).trim().to_owned()
    }

    fn set_mode(&self, path: &str, mode: u32) {
        fs::set_permissions(self.path(path), Permissions::from_mode(mode)).expect("changed");
    }

    /// Every directory and file, with the text of each file.
    fn snapshot(&self) -> BTreeMap<PathBuf, Option<String>> {
        let (mut all, mut pending) = (BTreeMap::new(), vec![self.root.path().to_owned()]);
        while let Some(path) = pending.pop() {
            if path.is_dir() && !path.is_symlink() {
                let entries = fs::read_dir(&path).expect("a directory");
                pending.extend(entries.map(|entry| entry.expect("an entry").path()));
            }
            let text = fs::read_to_string(&path).ok();
            all.insert(path, text);
        }
        all
    }

    /// The only way to `apply` and `undo` in this suite, so that they always get `--root`.
    fn command(&self, action: &str, flags: &[&str]) -> Command {
        let mut command = millrace(binary());
        command.args(["tune", action, "--root"]).arg(self.root.path()).args(flags);
        if action != "undo" {
            command.arg(self.path("server.properties"));
        }
        command
    }

    /// Runs an action that must exit with `code`, and returns all that it printed.
    fn run(&self, action: &str, flags: &[&str], code: i32) -> String {
        let output = finish(self.command(action, flags), "");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert_eq!(output.status.code(), Some(code), "{action} {flags:?}: {text}");
        text
    }

    fn check(&self) -> Findings {
        Findings::of(&finish(self.command("check", &["--json"]), ""))
    }

    fn assert_original(&self) {
        for (path, text, original, _) in TUNED {
            assert!([text.trim(), original].contains(&self.get(path).as_str()), "{path}");
        }
        assert!(!self.path(STATE).exists());
    }
}

struct Findings(Vec<Value>);

impl Findings {
    /// Parses the output of `check --json`, whose exit code must agree with its findings.
    fn of(output: &Output) -> Self {
        let json: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let all = json["findings"].as_array().expect("a list").clone();
        for field in all.iter().flat_map(|it| [&it["current"], &it["recommended"], &it["reason"]]) {
            assert!(field.as_str().is_some_and(|text| !text.is_empty()), "{json}");
        }
        let is_untuned = all.iter().any(|it| it["status"] == "change" || it["status"] == "warning");
        assert_eq!(output.status.code(), Some(if is_untuned { 2 } else { 0 }), "{json}");
        Self(all)
    }

    /// The findings of one check, each as `status subject: current`.
    fn lines(&self, check: &str) -> Vec<String> {
        let line = |finding: &Value| {
            let [status, subject, current] =
                ["status", "subject", "current"].map(|name| finding[name].as_str().unwrap_or("-"));
            format!("{status} {subject}: {current}")
        };
        self.0.iter().filter(|finding| finding["check"] == check).map(line).collect()
    }

    fn assert_measured(&self) {
        let fsync = self.0.iter().find(|it| it["check"] == "fsync-latency").expect("a finding");
        let [samples, p50, p99, max] = ["samples", "p50_us", "p99_us", "max_us"]
            .map(|name| fsync["measurement"][name].as_u64().expect(name));
        assert!(samples > 0 && p50 <= p99 && p99 <= max, "{fsync}");
    }
}

#[test]
fn check_finds_the_disks_under_the_data_and_changes_nothing() {
    let tree = Tree::new();
    let before = tree.snapshot();
    let findings = tree.check();
    let expected: [(&str, &[&str]); 9] = [
        ("cpu-governor", &["change -: powersave on CPUs 0; schedutil on CPUs 1"]),
        ("clock-source", &["change -: hpet"]),
        ("swap", &["note -: 1 of 2 MiB used"]),
        ("huge-pages", &["change -: always"]),
        ("open-files", &["ok -: 524288"]),
        ("file-system", &["ok /my data: ext4"]),
        ("io-scheduler", &["change nvme0n1: mq-deadline", "change sda: bfq"]),
        (
            "data-directory",
            &[
                "ok /my data/a: on /my data (dm-0, md0, nvme0n1, sda)",
                "note /my data/b: no such directory yet; it would be on /my data (dm-0, md0, \
                 nvme0n1, sda)",
            ],
        ),
        (
            "irq-affinity",
            &[
                "change eth0: on CPUs 0-1, with 1 of 4 interrupts on a single CPU",
                "ok nvme0n1: on CPUs 0-1, with 2 of 2 interrupts on a single CPU",
                "unavailable sda: no interrupts found",
            ],
        ),
    ];
    for (check, lines) in expected {
        assert_eq!(findings.lines(check), lines);
    }
    findings.assert_measured();
    let text = tree.run("check", &[], 2);
    assert!(text.contains("change      swappiness: 60 (recommended: 1)\n"), "{text}");
    assert_eq!(tree.snapshot(), before);
}

#[test]
fn check_compares_socket_buffers_with_the_limit_that_applies() {
    let tree = Tree::empty();
    tree.put("proc/sys/net/ipv4/tcp_wmem", "4096\t16384\t4194304");
    tree.put("proc/sys/net/ipv4/tcp_rmem", "4096\t131072\t33554432");
    tree.put("proc/sys/net/core/wmem_max", "212992");
    for (bytes, line) in
        [(102_400, "note -: 4194304"), (200_000, "ok -: 212992"), (1 << 20, "warning -: 212992")]
    {
        tree.put("server.properties", &format!("log.dirs=/data\nsocket.send.buffer.bytes={bytes}"));
        let findings = tree.check();
        assert_eq!(findings.lines("send-buffer"), [line]);
        assert_eq!(findings.lines("receive-buffer"), ["ok -: 33554432"]);
    }
}

#[test]
fn what_does_not_exist_is_reported_and_is_no_error() {
    let tree = Tree::empty();
    let before = tree.snapshot();
    for finding in tree.check().0 {
        let needs_no_file =
            ["io-uring", "irqbalance", "tuned"].iter().any(|it| finding["check"] == *it);
        assert!(needs_no_file || finding["status"] == "unavailable", "{finding}");
    }
    assert!(tree.run("apply", &["--yes"], 0).ends_with("Nothing to change.\n"));
    assert_eq!(tree.run("undo", &[], 0), "Nothing to undo.\n");
    assert_eq!(tree.snapshot(), before);
}

#[test]
fn check_works_on_this_host_without_io_uring_and_leaves_no_file() {
    let data = tempfile::tempdir().expect("a directory");
    let mut command = millrace(binary());
    command.args(["tune", "check", "--json", "--data-dir"]).arg(data.path());
    Confinement { forbid_io_uring: true, ..Confinement::default() }.apply(&mut command);
    let findings = Findings::of(&finish(command, ""));
    let ring = findings.lines("io-uring").concat();
    assert!(ring.starts_with("warning -: io_uring is "), "{ring}");
    findings.assert_measured();
    assert_eq!(fs::read_dir(data.path()).expect("still there").count(), 0);
}

#[test]
fn risks_to_durability_are_reported_and_never_changed() {
    let tree = Tree::new();
    for device in [DM, NVME, SDA] {
        tree.put(&format!("{device}/queue/write_cache"), "write through");
    }
    tree.put(&format!("{SDA}/device/scsi_disk/0:0:0:0/cache_type"), "write back");
    tree.mount("253:0", "rw - ext4 /dev/mapper/data rw,nobarrier,errors=remount-ro");
    let plan = tree.run("apply", &["--yes"], 0);
    assert!(plan.contains("Not changed by apply: mount-option /my data: nobarrier"), "{plan}");
    let findings = tree.check();
    let caches = [
        "warning dm-0: write through",
        "ok md0: write back",
        "note nvme0n1: write through",
        "warning sda: write through",
    ];
    assert_eq!(findings.lines("write-cache"), caches);
    let options = ["warning /my data: nobarrier", "note /my data: strictatime"];
    assert_eq!(findings.lines("mount-option"), options);
}

#[test]
fn a_file_system_without_a_device_number_is_found_by_its_source() {
    let tree = Tree::new();
    tree.put("dev/sda1", "");
    tree.link("sys/class/block/sda1", &format!("{SDA}/sda1"));
    tree.mount("0:40", "rw,relatime - btrfs /dev/sda1 rw");
    let findings = tree.check();
    assert_eq!(findings.lines("io-scheduler"), ["change sda: bfq"]);
    assert_eq!(findings.lines("file-system"), ["warning /my data: btrfs"]);
}

#[test]
fn apply_changes_exactly_its_plan_and_undo_restores_it() {
    let tree = Tree::new();
    let before = tree.snapshot();
    let plan: Value =
        serde_json::from_str(&tree.run("apply", &["--dry-run", "--json"], 0)).expect("JSON");
    let planned = TUNED.map(|(path, _, from, to)| {
        let path = format!("/{path}");
        json!({"path": path, "from": from, "to": to, "result": "planned", "cause": null})
    });
    assert_eq!(plan["changes"], json!(planned));
    assert_eq!(tree.snapshot(), before);

    tree.run("apply", &["--yes"], 0);
    for (path, _, _, new) in TUNED {
        assert_eq!(tree.get(path), new, "{path}");
    }
    let after = tree.snapshot();
    assert_eq!(before.iter().filter(|(path, text)| after[*path] != **text).count(), TUNED.len());
    assert!(tree.check().0.iter().all(|finding| finding["status"] != "change"));
    assert!(tree.run("apply", &["--yes"], 0).ends_with("Nothing to change.\n"));
    assert!(tree.run("undo", &["--dry-run"], 0).contains(SWAPPINESS));
    assert_eq!(tree.snapshot(), after);

    assert!(tree.run("undo", &[], 0).ends_with("Restored 13 of 13 settings.\n"));
    tree.assert_original();
}

#[test]
fn apply_asks_first() {
    let tree = Tree::new();
    let before = tree.snapshot();
    for (answer, code) in [("", 1), ("\n", 1), ("no\n", 1), ("Yes\r\n", 0)] {
        assert_eq!(tree.snapshot(), before);
        let output = finish(tree.command("apply", &[]), answer);
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(SWAPPINESS) && text.contains("[y/N]"), "{text}");
        assert_eq!(output.status.code(), Some(code), "{answer:?}");
    }
    assert_eq!(tree.get(SWAPPINESS), "1");
    assert!(tree.run("apply", &["--json"], 1).contains("add --yes or --dry-run"));
}

#[test]
fn a_second_apply_keeps_the_original_values() {
    let tree = Tree::new();
    tree.run("apply", &["--yes"], 0);
    tree.put(SWAPPINESS, "30");
    tree.run("apply", &["--yes", "--cpu-list", "1"], 0);
    assert_eq!(tree.get(SWAPPINESS), "1");
    for irq in 50..54 {
        assert_eq!(tree.get(&format!("proc/irq/{irq}/smp_affinity_list")), "0", "the free CPU");
    }
    tree.run("undo", &[], 0);
    tree.assert_original();
}

#[test]
fn apply_leaves_alone_what_the_kernel_or_irqbalance_decides() {
    let tree = Tree::new();
    tree.put(CLOCKS, "hpet acpi_pm ");
    tree.set_mode("proc/irq/50/smp_affinity_list", 0o444);
    tree.put(&format!("{CARD}/local_cpulist"), "1");
    let plan = tree.run("apply", &["--dry-run"], 0);
    assert!(plan.contains("Not changed by apply: clock-source: hpet"), "{plan}");
    assert!(plan.contains("Note: data-directory /my data/b: no such directory"), "{plan}");
    assert!(!plan.contains(CLOCK) && !plan.contains("irq/50/"), "{plan}");
    let moved: Vec<&str> = plan.lines().filter(|line| line.starts_with("/proc/irq/")).collect();
    assert!(moved.len() == 3 && moved.iter().all(|line| line.ends_with(" 1")), "{plan}");
    tree.put("proc/700/comm", "irqbalance");
    let plan = tree.run("apply", &["--dry-run"], 0);
    assert!(plan.contains("irqbalance: running") && !plan.contains("/proc/irq/"), "{plan}");
}

#[test]
fn undo_works_after_a_failed_write_and_can_be_repeated() {
    let tree = Tree::new();
    tree.set_mode(SWAPPINESS, 0o444);
    assert!(tree.run("apply", &["--yes"], 1).contains("Changed 12 of 13 settings"));
    tree.set_mode(HUGE_PAGES, 0o444);
    assert!(tree.run("undo", &[], 1).contains("Restored 11 of 12 settings"));
    assert_eq!([tree.get(HUGE_PAGES), tree.get(CLOCK)], ["madvise", "hpet"]);
    tree.set_mode(HUGE_PAGES, 0o644);
    assert!(tree.run("undo", &[], 0).contains("Restored 1 of 1 settings"));
    tree.assert_original();
}

#[test]
fn undo_skips_a_device_that_is_gone() {
    let tree = Tree::new();
    tree.run("apply", &["--yes"], 0);
    fs::remove_dir_all(tree.path(SDA)).expect("removed");
    assert!(tree.run("undo", &[], 0).contains("skipped: /sys/block/sda/queue/scheduler"));
    assert!(!tree.path(STATE).exists() && !tree.path(SDA).exists());
}

#[test]
fn apply_changes_nothing_unless_it_has_saved_the_original_values() {
    let tree = Tree::new();
    tree.put("var/lib/millrace-tune/state.tmp/in-the-way", "");
    tree.set_mode("var/lib/millrace-tune", 0o755);
    let before = tree.snapshot();
    assert!(tree.run("apply", &["--yes"], 1).contains("state.json for the original values"));
    assert_eq!(tree.snapshot(), before);
    let other_run = File::open(tree.path("var/lib/millrace-tune")).expect("a directory");
    other_run.lock().expect("locked");
    assert!(tree.run("apply", &["--yes"], 1).contains("another `millrace tune` is running"));
    assert_eq!(tree.snapshot(), before);
}

#[test]
fn values_from_before_a_reboot_are_not_restored() {
    let tree = Tree::new();
    tree.run("apply", &["--yes"], 0);
    tree.put(BOOT_ID, "second");
    tree.put(SWAPPINESS, "10");
    tree.run("apply", &["--yes"], 0);
    assert!(tree.run("undo", &[], 0).contains("Restored 1 of 1 settings"));
    assert_eq!(tree.get(SWAPPINESS), "10");

    tree.run("apply", &["--yes"], 0);
    tree.put(BOOT_ID, "third");
    tree.put(SWAPPINESS, "20");
    assert!(tree.run("undo", &[], 0).contains("a reboot has reset the settings"));
    assert_eq!(tree.get(SWAPPINESS), "20");
    assert!(!tree.path(STATE).exists());
}

#[test]
fn a_corrupt_or_edited_state_file_changes_nothing() {
    let tree = Tree::new();
    tree.run("apply", &["--yes"], 0);
    tree.put(HUGE_PAGES, "never");
    let good = tree.get(STATE);
    let with_path = |path| good.replace("/proc/sys/vm/swappiness", path);
    for (text, cause) in [
        (String::new(), "state.json"),
        (good.trim_end_matches('}').to_owned(), "EOF"),
        ("[]".to_owned(), "\"version\" must be 1"),
        (with_path("/server.properties"), "is not a setting"),
        (with_path("/sys/block/sda/queue/write_cache"), "is not a setting"),
        (with_path("/sys/block/../queue/scheduler"), "is not a setting"),
        (with_path("/proc/sys/net/core/somaxconn"), "listed twice"),
        (good.replace("\"60\"", "\"201\""), "is not a value"),
        (good.replace("\"0-1\"", "\"0-99999999999\""), "is not a value"),
        (good.replace("\"hpet\"", "\"a\\nb\""), "'a\\nb' is not a value"),
    ] {
        tree.put(STATE, &text);
        let before = tree.snapshot();
        for said in [tree.run("undo", &[], 1), tree.run("apply", &["--yes"], 1)] {
            assert!(said.contains(cause) && said.lines().count() == 1, "{cause}: {said}");
        }
        assert_eq!(tree.snapshot(), before);
    }
    tree.put(STATE, &good);
    tree.set_mode(STATE, 0o666);
    assert!(tree.run("undo", &[], 1).contains("other users can write to it"));
    tree.set_mode(STATE, 0o644);
    tree.run("undo", &[], 0);
    tree.assert_original();
}

#[test]
fn a_link_out_of_the_root_is_not_followed() {
    let (tree, other) = (Tree::new(), Tree::empty());
    tree.run("apply", &["--yes"], 0);
    other.put("value", "33");
    fs::remove_file(tree.path(SWAPPINESS)).expect("removed");
    symlink(other.path("value"), tree.path(SWAPPINESS)).expect("linked");
    assert!(tree.run("undo", &[], 1).contains("leads out of the --root directory"));
    assert!(!tree.run("apply", &["--yes"], 0).contains(SWAPPINESS));
    assert_eq!(other.get("value"), "33");
}

#[test]
fn network_queues_go_to_whole_free_cores() {
    for (broker, isolated, queues) in [
        ("2-7", "", "0-1,16-17"),
        ("18-23", "", "0-1,16-17"),
        ("1-7", "", "0,8-16,24-29"),
        ("4-7", "2-7,18-23", "0-1,16-17"),
        ("0-31", "", "0-7,16-23"),
    ] {
        let tree = Tree::with_two_sockets();
        tree.put(&format!("{CPUS}/isolated"), isolated);
        let (plan, found) = tree.queues_after_apply(broker);
        assert_eq!(found, queues, "{broker}");
        assert!(!plan.contains("irq-cores"), "{plan}");
        assert!(tree.queues_after_apply(broker).0.ends_with("Nothing to change.\n"));
    }
}

#[test]
fn too_few_free_cores_get_a_warning_and_the_queues_stay_spread() {
    let local = "0-7,16-23";
    for (broker, free, cpus) in [("1-31", 0, local), ("0-15", 0, "16-23"), ("1-15,17-31", 1, local)]
    {
        let (plan, queues) = Tree::with_two_sockets().queues_after_apply(broker);
        assert_eq!(queues, cpus, "{broker}");
        let warning =
            format!("irq-cores eth0: {free} free for 16 queues (recommended: at least 2)");
        assert!(plan.contains(&format!("Not changed by apply: {warning}")), "{plan}");
    }
}

#[test]
fn the_paths_of_a_multipath_nvme_disk_are_checked() {
    let tree = Tree::empty();
    let head = "sys/devices/virtual/nvme-subsystem/nvme-subsys0/nvme0n1";
    tree.put(&format!("{head}/queue/scheduler"), "none");
    tree.put(&format!("{head}/nvme0n1p1/partition"), "1");
    tree.link("sys/block/nvme0n1", head);
    tree.link("sys/dev/block/259:1", &format!("{head}/nvme0n1p1"));
    // The last two belong to another namespace and to another subsystem.
    for (slot, name) in ["nvme0c0n1", "nvme0c1n1", "nvme0c2n11", "nvme10c3n1"].iter().enumerate() {
        let path = format!("sys/devices/pci0/0:{slot}/nvme/nvme{slot}/{name}");
        tree.put(&format!("{path}/queue/scheduler"), "none [bfq]");
        tree.link(&format!("sys/block/{name}"), &path);
        tree.put(&format!("sys/devices/pci0/0:{slot}/msi_irqs/4{slot}"), "msix");
        tree.put(&format!("proc/irq/4{slot}/smp_affinity_list"), &slot.to_string());
    }
    tree.put(BOOT_ID, "first");
    fs::create_dir_all(tree.path("my data/a")).expect("created");
    tree.mount("259:1", "rw,noatime - xfs /dev/nvme0n1p1 rw");
    let findings = tree.check();
    assert_eq!(findings.lines("io-scheduler"), ["change nvme0c0n1: bfq", "change nvme0c1n1: bfq"]);
    let interrupts = [
        "ok nvme0c0n1: on CPUs 0, with 1 of 1 interrupts on a single CPU",
        "ok nvme0c1n1: on CPUs 1, with 1 of 1 interrupts on a single CPU",
    ];
    assert_eq!(findings.lines("irq-affinity")[1..], interrupts);
    let scheduler = "sys/block/nvme0c1n1/queue/scheduler";
    tree.run("apply", &["--yes"], 0);
    assert_eq!(tree.get(scheduler), "none");
    tree.run("undo", &[], 0);
    assert_eq!(tree.get(scheduler), "bfq");
}

#[test]
fn the_scheduler_of_dm_multipath_is_checked() {
    let tree = Tree::new();
    fs::create_dir_all(tree.path(&format!("{DM}/mq/0"))).expect("created");
    assert_eq!(tree.check().lines("io-scheduler")[0], "change dm-0: kyber");
}

#[test]
fn a_deep_idle_state_gets_a_note_unless_something_forbids_it() {
    let tree = Tree::empty();
    for cpu in 0..3 {
        for (state, (name, us)) in [("POLL", "0"), ("C1", "2"), ("C6", "170")].iter().enumerate() {
            for (file, text) in [("name", name), ("latency", us), ("disable", &"0")] {
                tree.put(&format!("{CPUS}/cpu{cpu}/cpuidle/state{state}/{file}"), text);
            }
        }
        tree.put(&format!("{CPUS}/cpu{cpu}/power/pm_qos_resume_latency_us"), "0");
    }
    let idle = || tree.check().lines("cpu-idle").concat();
    let limit = |us: i32| {
        fs::write(tree.with_parent("dev/cpu_dma_latency"), us.to_ne_bytes()).expect("written");
    };
    assert!(idle().starts_with("note -: C6 takes 170 µs to wake on CPUs 0-2, unless "));
    limit(2);
    assert_eq!(idle(), "ok -: C1 takes 2 µs to wake on CPUs 0-2");
    limit(2_000_000_000);
    tree.put(&format!("{CPUS}/cpu0/cpuidle/state2/disable"), "1");
    tree.put(&format!("{CPUS}/cpu1/power/pm_qos_resume_latency_us"), "n/a");
    assert_eq!(idle(), "note -: C6 takes 170 µs to wake on CPUs 2");
    tree.put("server.properties", "millrace.cpu.list=0-1");
    assert_eq!(idle(), "ok -: C1 takes 2 µs to wake on CPUs 0");
}

#[test]
fn a_running_tuned_gets_a_note_and_the_unit_starts_after_it() {
    let tree = Tree::new();
    tree.put("etc/tuned/active_profile", "throughput-performance");
    assert_eq!(tree.check().lines("tuned"), ["ok -: not running"]);
    tree.put("proc/800/comm", "tuned");
    let plan = tree.run("apply", &["--dry-run"], 0);
    assert!(plan.contains("Note: tuned: running with the profile throughput-perf"), "{plan}");
    let unit = include_str!("../../../packaging/systemd/millrace-tune.service");
    assert!(unit.lines().any(|line| line.starts_with("After=") && line.contains("tuned.service")));
}
