//! The durable mode of `millrace bench sink`, and the imitated devices that count its requests.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::Path,
    process::{Child, ChildStderr, Command, Stdio},
    time::{Duration, Instant},
};

use millrace_bench::result::RunResult;
use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    command::{failed, run},
    imitated::{Disk, Model},
    mount::{Mount, may_mount, may_mount_with},
    power, timeouts,
    wire::{Connection, one_record_batch, produce_body, produced_at, request},
};

struct Sink {
    process: Child,
    log: std::io::Lines<BufReader<ChildStderr>>,
    address: SocketAddr,
}

impl Sink {
    fn start(directory: &Path, flags: &[&str]) -> Self {
        let mut command = millrace(binary());
        command.args(["bench", "sink", "--port=0", "--reused-size=2MiB", "--durable"]);
        command.arg(directory).args(flags).stderr(Stdio::piped());
        let mut process = command.spawn().expect("it starts");
        let mut log = BufReader::new(process.stderr.take().expect("piped")).lines();
        let address = log.find_map(|line| line.ok()?.split_once(" ready on ")?.1.parse().ok());
        Self { process, log, address: address.expect("it gets ready") }
    }

    fn connect(&self) -> Connection {
        Connection::open(self.address).expect("it listens")
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}

fn produce_request(id: i32, partition: i32, batch: &[u8]) -> Vec<u8> {
    request(0, 7, id, &produce_body("t", partition, batch))
}

#[test]
fn the_benchmark_measures_a_sink_that_leaves_its_directory_alone() {
    let (folder, out) = (fresh_folder("sink"), fresh_folder("bench"));
    fs::write(folder.path().join("0"), "mine").expect("our own folder");
    let sink = Sink::start(folder.path(), &["--partitions=3"]);
    let load = "bench run --rate=200 --warmup=0 --duration=1 --consumers=0 --subscriptions=0";
    let rest = ["-b", &sink.address.to_string(), "--out", out.path().to_str().expect("UTF-8")];
    let output = run(&load.split(' ').chain(rest).collect::<Vec<_>>(), "");
    let text = fs::read_to_string(out.path().join("result.json"));
    let text = text.unwrap_or_else(|error| panic!("{error}: {output:?}"));
    let target = RunResult::from_json(&text).expect("a result").targets.remove(0);
    assert_eq!((target.delivery.acknowledged, target.delivery.lost), (200, 0));
    assert!(text.contains("not checked for loss") && text.contains("3 partitions"), "{text}");
    let summary = fs::read_to_string(out.path().join("summary.md")).expect("a summary");
    assert!(summary.contains("| unknown | unknown |"), "{summary}");
    drop(sink);
    assert_eq!(fs::read_dir(folder.path()).expect("it stays").count(), 1);
    assert_eq!(fs::read_to_string(folder.path().join("0")).expect("it stays"), "mine");
    for name in ["0", "missing"] {
        let flag = format!("--durable={}", folder.path().join(name).display());
        let error = failed(&["bench", "sink", "--port=0", &flag], "");
        assert!(error.contains("cannot write in"), "{error}");
    }
}

#[test]
fn responses_keep_their_order_and_a_bad_request_closes_only_its_connection() {
    let folder = fresh_folder("sink");
    let sink = Sink::start(folder.path(), &["--mode=twice", "--files=3", "--commits-in-flight=4"]);
    let (mut good, batch) = (sink.connect(), one_record_batch(b"value"));
    let mut corrupt = batch.clone();
    corrupt[65] ^= 1;
    for bad in [
        i32::MAX.to_be_bytes().to_vec(),
        vec![0xff; 4],
        request(0, 7, 0, &[0x7f; 40]),
        request(999, 0, 0, &[]),
        produce_request(0, 0, &corrupt),
        produce_request(0, 0, &batch[..30]),
        produce_request(0, 12, &batch),
    ] {
        let mut link = sink.connect();
        link.send_raw(&bad).expect("it reads");
        assert_eq!(link.receive_frame().expect("it closes"), None, "{bad:?}");
    }
    // One batch is larger than all files together.
    let sizes = [1, 20_000, 7 << 20].into_iter().chain([3_000; 97]);
    for (id, bytes) in (0..).zip(sizes) {
        good.send_raw(&produce_request(id, 0, &one_record_batch(&vec![7; bytes]))).expect("sent");
    }
    for expected in 0..100 {
        let (id, response) = good.receive().expect("a response");
        assert_eq!((id, produced_at(&response).expect("no error")), (expected, expected.into()));
    }
}

#[test]
fn each_mode_writes_and_flushes_before_it_acknowledges() {
    if !may_mount_with(&["mkfs.ext4", "losetup"]) {
        return;
    }
    let point = fresh_folder("imitated");
    let model = Model { flush: Some(Duration::from_millis(1)), ..Model::BASIC };
    let disk = Disk::new(model, "ext4", 512, &std::env::temp_dir(), point.path()).expect("a disk");
    for (mode, files, copies) in
        [("reused", "1", 1), ("reused", "3", 1), ("fresh", "2", 1), ("twice", "1", 2)]
    {
        let sink = Sink::start(point.path(), &["--mode", mode, "--files", files]);
        disk.take_counters();
        sink.connect().produce("t", 0, &vec![7; 2 << 20]).expect("acknowledged");
        let mut seen = disk.take_counters();
        assert!(seen.flushes > 0 && seen.written_bytes > 2 << 20, "{mode}: {seen:?}");
        let has_all_copies = timeouts::retry(|| {
            seen.written_bytes += disk.take_counters().written_bytes;
            if seen.written_bytes / (2 << 20) == copies {
                Ok(())
            } else {
                Err(format!("{seen:?}").into())
            }
        });
        has_all_copies.expect(mode);
    }
}

#[test]
fn a_sink_stops_before_it_fills_the_disk() {
    if !may_mount() {
        return;
    }
    let disk = Mount::tmpfs("size=66m");
    let mut sink = Sink::start(disk.path(), &["--mode=fresh"]);
    sink.connect().produce("t", 0, b"value").expect_err("its first step would leave 2 MiB");
    assert!(sink.log.any(|line| line.is_ok_and(|line| line.contains("free some space"))));
    assert_eq!(sink.process.wait().expect("it ends").code(), Some(1));
}

#[test]
fn an_imitated_volume_is_slow_gets_no_flushes_and_is_removed() {
    if !may_mount_with(&["mkfs.xfs", "losetup"]) {
        return;
    }
    let point = fresh_folder("imitated");
    let disk = Disk::new(Model::BASIC, "xfs", 320, &std::env::temp_dir(), point.path());
    let (disk, began) = (disk.expect("a disk"), Instant::now());
    let copy = r#"head -c 400K "$0" | dd of="$1/f" bs=4K iflag=fullblock oflag=direct conv=fsync &&
        dd if="$1/f" bs=4K iflag=direct | cmp -n 400K - "$0""#;
    power::run(Command::new("sh").args(["-c", copy]).args([binary(), point.path()]))
        .expect("equal");
    assert!(began.elapsed() >= Model::BASIC.latency * 200);
    let seen = disk.take_counters();
    assert!(seen.reads >= 100 && seen.writes >= 100 && seen.flushes == 0, "{seen:?}");
    drop(disk);
    assert_eq!(fs::read_dir(point.path()).expect("it stays").count(), 0);
}
