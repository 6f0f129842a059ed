//! The commands of the README and of the operator's guides work as they are printed.
//!
//! Each page has a script in this folder, which sets up what the page assumes and then runs its
//! blocks with the functions of `steps.sh`. A script runs in a sandbox, so the manual's ports and
//! host names reach only its own nodes.

mod page;

use std::{
    collections::HashSet,
    fs::{self, File},
};

use millrace_tests::{broker::fresh_folder, kernel, speed::TIMEOUT};
use page::Page;

use crate::cluster::cluster_shapes::sandbox::{self, Sandbox};

const PAGES: [&str; 27] = [
    "README.md",
    "bench/README.md",
    "docs/audit-log.md",
    "docs/cluster.md",
    "docs/durability.md",
    "docs/known-issues.md",
    "docs/load-testing.md",
    "docs/migration.md",
    "docs/operations.md",
    "docs/queues.md",
    "docs/recovery.md",
    "docs/reference/acls.md",
    "docs/reference/authentication.md",
    "docs/reference/bench-commands.md",
    "docs/reference/bench-faults.md",
    "docs/reference/bench-scenarios.md",
    "docs/reference/bench-scripts.md",
    "docs/reference/bench-targets.md",
    "docs/reference/bucket.md",
    "docs/reference/failures.md",
    "docs/reference/mirror.md",
    "docs/reference/monitoring.md",
    "docs/reference/quorum.md",
    "docs/reference/tools.md",
    "docs/schema-registry.md",
    "docs/security.md",
    "docs/tiered-storage.md",
];

const HOSTS: &str = "127.0.1.1 host1 ctl1\n127.0.1.2 host2 ctl2\n127.0.1.3 host3 ctl3\n\
                     127.0.1.4 host4\n";

/// Runs a script to its end, which also ends every process that it has started.
fn run_script(page: &Page, script: &str) {
    let folder = fresh_folder("manual");
    let root = folder.path();
    sandbox::install_programs(&root.join("bin"));
    let sandbox = Sandbox::new("localhost", &root.join("work"), &root.join("bin"));
    sandbox.set_hosts(HOSTS);
    let blocks = page.blocks.iter().map(|it| &it.text).collect();
    for (kind, texts) in [("blocks", blocks), ("spans", Vec::from_iter(&page.spans))] {
        fs::create_dir(root.join(kind)).expect("our own folder");
        // A command that the page repeats runs once.
        let mut seen = HashSet::new();
        for (number, text) in texts.into_iter().filter(|it| seen.insert(*it)).enumerate() {
            fs::write(root.join(format!("{kind}/{number:03}")), text).expect("our own folder");
        }
    }
    let script = format!("{}\n{script}\nfinish\n", include_str!("steps.sh"));
    fs::write(root.join("script"), script).expect("our own folder");
    let transcript = File::create(root.join("transcript")).expect("our own folder");
    let mut shell = sandbox.command("unshare");
    shell.args(["--pid", "--kill-child", "--mount-proc", "bash", "../script"]).arg(root);
    shell.env("REPOSITORY", concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    shell.stdout(transcript.try_clone().expect("a descriptor")).stderr(transcript);
    let mut shell = shell.spawn().expect("nsenter starts");
    let status = kernel::wait_within(5 * TIMEOUT, &mut shell).expect("our own child");
    let transcript = fs::read(root.join("transcript")).expect("our own folder");
    let transcript = String::from_utf8_lossy(&transcript);
    let has_finished = status.is_some_and(|it| it.success()) && root.join("finished").exists();
    assert!(has_finished, "{} ended with {status:?}:\n{transcript}", page.path);
}

fn run_page(path: &'static str) {
    if sandbox::is_available() {
        let page = Page::read(path);
        run_script(&page, &page.script);
    }
}

#[test]
fn every_block_of_commands_is_run_or_has_a_reason() {
    let mut problems = Vec::new();
    for page in PAGES.map(Page::read) {
        let (path, skipped) = (page.path, page.keys("skip"));
        let keys = [page.keys("run"), page.keys("start"), skipped.clone()].concat();
        for block in page.blocks.iter().filter(|it| it.has_commands()) {
            if !keys.iter().any(|key| block.text.contains(key)) {
                problems.push(format!("{path}: its script must run or skip:\n{}", block.text));
            }
        }
        for key in [keys, page.keys("settings")].concat() {
            let count = page.blocks.iter().filter(|it| it.text.contains(key)).count();
            if count == 0 || count > 1 && skipped.contains(&key) {
                problems.push(format!("{path}: {count} blocks contain '{key}'"));
            }
        }
        for key in page.keys("inline") {
            if !page.spans.iter().any(|it| it.contains(key)) {
                problems.push(format!("{path}: no inline command contains '{key}'"));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// This includes the blocks that are skipped, and the commands in sentences and tables.
#[test]
fn the_command_line_accepts_every_flag_and_value() {
    let mut commands = PAGES.map(|path| Page::read(path).millrace_commands()).concat();
    commands.sort();
    commands.dedup();
    assert!(commands.len() > 50, "{commands:?}");
    let lines = commands.iter().map(|it| format!("millrace '{}' --help\n", it.join("' '")));
    if sandbox::is_available() {
        let script = format!("exec > /dev/null\n{}", lines.collect::<String>());
        run_script(&Page::read("README.md"), &script);
    }
}

#[test]
fn the_quick_start() {
    if millrace_tests::mount::may_mount_with(&["kcat"]) {
        run_page("README.md");
    }
}

#[test]
#[ignore = "long: starts a node"]
fn the_audit_log() {
    run_page("docs/audit-log.md");
}

#[test]
#[ignore = "long: starts a secured node"]
fn access_control() {
    run_page("docs/reference/acls.md");
}

#[test]
#[ignore = "long: moves replicas between four nodes"]
fn operations() {
    run_page("docs/operations.md");
}

#[test]
#[ignore = "long: starts four clusters"]
fn running_a_cluster() {
    run_page("docs/cluster.md");
}

#[test]
#[ignore = "long: imports topics, and moves them between two nodes"]
fn migration() {
    run_page("docs/migration.md");
}

#[test]
#[ignore = "needs prometheus and curl"]
fn monitoring() {
    run_page("docs/reference/monitoring.md");
}

#[test]
fn queues() {
    run_page("docs/queues.md");
}

#[test]
#[ignore = "long: rebuilds a quorum; needs a loop device and mkfs.ext4"]
fn recovery() {
    run_page("docs/recovery.md");
}

#[test]
fn load_testing() {
    run_page("docs/load-testing.md");
}

#[test]
fn schema_registry() {
    run_page("docs/schema-registry.md");
}

#[test]
#[ignore = "needs OpenSSL 3 and curl"]
fn security() {
    run_page("docs/security.md");
}

#[test]
#[ignore = "long: uploads a topic and restores it"]
fn tiered_storage() {
    run_page("docs/tiered-storage.md");
}

#[test]
#[ignore = "long: runs every tool"]
fn tools() {
    run_page("docs/reference/tools.md");
}

#[test]
#[ignore = "long: the documented load runs for 10 s"]
fn transactions() {
    run_page("docs/durability.md");
}
