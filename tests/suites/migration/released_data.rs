//! This build opens what a single node of each release has left behind when it was killed.

use std::{
    fs::{self, File},
    path::Path,
    process::Child,
};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder, millrace},
    cluster::eventually,
    command, kernel,
    port::free_port,
};

use super::releases::Release;

const ROUNDS: usize = 20;
const RECORDS_PER_ROUND: usize = 500;
const COMMITTED: usize = 100;

/// A single node of a release, which is killed when it is dropped.
struct OldNode {
    process: Child,
    address: String,
}

impl OldNode {
    fn start(release: Release, data: &Path) -> Self {
        let (address, log) = (format!("127.0.0.1:{}", free_port()), data.with_extension("log"));
        let mut serve = millrace(&release.binary());
        serve.args(["serve", "--listen", &address, "--data-dir"]).arg(data);
        serve.arg("--set=millrace.journal.min.appends.per.second=1");
        serve.arg("--set=group.initial.rebalance.delay.ms=0");
        let output = File::create(&log).expect("our own folder");
        serve.stdout(output.try_clone().expect("a descriptor")).stderr(output);
        kernel::end_with_parent(&mut serve);
        let this = Self { process: serve.spawn().expect("the release starts"), address };
        eventually("the release serves", || {
            fs::read_to_string(&log).ok()?.contains(" ready on ").then_some(())
        });
        this
    }
}

impl Drop for OldNode {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).expect("our own child");
    }
}

/// Runs a command of this build, and returns the lines of its output.
fn lines(address: &str, line: &str, input: &str) -> Vec<String> {
    let arguments: Vec<_> = line.split(' ').chain(["--bootstrap-server", address]).collect();
    let output = command::run(&arguments, input);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

fn has_journal(data: &Path) -> bool {
    let mut entries = fs::read_dir(data).expect("our own folder").flatten();
    entries.any(|it| it.path().extension().is_some_and(|it| it == "journal"))
}

fn assert_data_opens(release: Release) {
    let folder = fresh_folder("released-data");
    let data = folder.path().join("data");
    let values: Vec<_> = (0..ROUNDS * RECORDS_PER_ROUND).map(|it| format!("{it:0100}")).collect();
    let consume = "consume --topic orders --group billing --from-beginning";
    let old = OldNode::start(release, &data);
    lines(&old.address, "topics create --topic orders --partitions 1 --config retention.ms=-1", "");
    lines(&old.address, "topics create --topic load --partitions 12", "");
    eventually("the release writes a journal", || {
        lines(&old.address, "produce --topic load", "load\n");
        has_journal(&data).then_some(())
    });
    for (round, chunk) in values.chunks(RECORDS_PER_ROUND).enumerate() {
        // The last rounds follow the commit, so that only the journal has their records.
        if round == ROUNDS / 2 {
            lines(&old.address, &format!("{consume} --max-messages {COMMITTED}"), "");
        }
        lines(&old.address, "produce --topic orders", &(chunk.join("\n") + "\n"));
    }
    drop(old);

    let log = |action: &str, path: &Path| {
        let output = command::run(&["log", action, &path.to_string_lossy()], "");
        assert!(output.status.success(), "{release:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    log("verify", &data);
    let verified = log("verify", &data.join("orders-0"));
    assert!(verified.contains(&format!("records: {}.\n", values.len())), "{release:?}: {verified}");

    let new = Broker::start(Options { data_dir: Some(data), ..Options::default() });
    let address = new.bootstrap();
    let read = lines(&address, "consume --topic orders --from-beginning --exit-at-end", "");
    assert!(read == values, "{release:?}: {} of {} records", read.len(), values.len());
    let rest = lines(&address, &format!("{consume} --exit-at-end"), "");
    assert!(rest == values[COMMITTED..], "{release:?}: the group resumes with {}", rest.len());
    let description = lines(&address, "topics describe --topic orders", "").concat();
    assert!(description.contains("retention.ms=-1"), "{release:?}: {description}");
}

#[test]
#[ignore = "long: builds the earlier releases"]
fn the_data_of_a_killed_node_of_each_release_opens_whole() {
    Release::ALL.into_iter().rev().for_each(assert_data_opens);
}
