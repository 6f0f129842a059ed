//! Files keep their checksums if btrfs has a second copy to repair them from.

use std::process::Command;

use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    kernel::Signal,
    mount::{Mount, may_mount_with},
    wire::Connection,
};

const PROGRAMS: [&str; 4] = ["btrfs", "btrfs-map-logical", "filefrag", "lsattr"];
const SEGMENT: &str = "data/t-0/00000000000000000000.log";
const WARNING: &str = "have the attribute C";

/// Runs a script in the root of the file system, and returns its output.
fn shell(mount: &Mount, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(mount.path()).output();
    let output = output.expect("sh is installed");
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn connect(broker: &Broker) -> Connection {
    Connection::open(broker.address()).expect("it answers")
}

fn start_with_a_record(mount: &Mount) -> Broker {
    let options = Options { data_dir: Some(mount.path().join("data")), ..Options::default() };
    let broker = Broker::start(options.with_shards(1).with("millrace.journal.bytes", "1048576"));
    connect(&broker).create_topic("t", 1).expect("created");
    connect(&broker).produce("t", 0, &[b'v'; 20_000]).expect("acknowledged");
    eventually("the segment has its name", || mount.path().join(SEGMENT).exists().then_some(()));
    broker
}

/// The segments, journals and metadata logs that have no checksums.
fn unprotected(mount: &Mount) -> String {
    shell(mount, "lsattr data/*/*.log data/*.journal | grep '^[^ ]*C' || true")
}

/// Overwrites the copy of the segment's first block that btrfs reads first.
fn corrupt_first_copy(mount: &Mount) {
    let script = format!(
        r#"sync -f .
        block=$(filefrag -v -b4096 {SEGMENT} | awk -F '[:. ]+' '$2 == "0" {{ print $5 }}')
        at=$(btrfs-map-logical -l $((block * 4096)) ../image | awk 'NR == 1 {{ print $6 }}')
        dd if=../image bs=4096 skip=$((at / 4096)) count=1 | grep -q vvvvvvvv
        dd if=/dev/zero of=../image bs=4096 seek=$((at / 4096)) count=1 conv=notrunc,fsync
        dd if={SEGMENT} iflag=nocache count=0"#
    );
    shell(mount, &script);
}

fn assert_survives_a_bad_copy(mount: &Mount, broker: &mut Broker) {
    let files = unprotected(mount);
    assert!(broker.stop(Signal::Terminate).0.success());
    corrupt_first_copy(mount);
    broker.restart();
    assert!(connect(broker).fetch("t", 0, 0).expect("fetched").len() > 20_000);
    assert_eq!(files, "");
}

#[test]
fn btrfs_repairs_a_segment_from_its_second_copy_on_one_device() {
    for options in [&["-d", "dup"][..], &["--mixed", "-d", "dup", "-m", "dup"]] {
        let mount = may_mount_with(&PROGRAMS).then(|| Mount::btrfs_with(400, options));
        let Some(mount) = mount.flatten() else { return };
        let mut broker = start_with_a_record(&mount);
        assert_survives_a_bad_copy(&mount, &mut broker);
        assert!(!broker.log().contains(WARNING), "{}", broker.log());
    }
}

#[test]
fn files_without_checksums_are_reported_and_a_copy_has_them() {
    let mount = may_mount_with(&PROGRAMS).then(|| Mount::btrfs(1_024));
    let Some(mount) = mount.flatten() else { return };
    let mut broker = start_with_a_record(&mount);
    assert!(unprotected(&mount).contains(SEGMENT), "with one copy, overwrites need no space");
    assert!(broker.stop(Signal::Terminate).0.success());
    shell(&mount, "btrfs balance start -dconvert=dup .");
    broker.restart();
    assert!(broker.stop(Signal::Terminate).0.success());
    assert!(broker.log().contains(WARNING), "{}", broker.log());
    shell(&mount, "mv data old; cp -a --reflink=never old data");
    broker.restart();
    assert_survives_a_bad_copy(&mount, &mut broker);
}
