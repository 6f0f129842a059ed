//! What a broker costs that does little: memory, CPU and disk.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant, SystemTime},
};

use millrace_engine::limits::PERIODIC_CHECK_INTERVAL_MS;
use millrace_tests::{
    broker::{self, Broker, Options},
    kernel, speed,
    wire::Connection,
};

const MIB: u64 = 1 << 20;
const EMPTY_MIB: u64 = 30;
/// The part of `EMPTY_MIB` that is not program code.
const EMPTY_DATA_MIB: u64 = 15;
const LOADED_MIB: u64 = 120;
const PARTITIONS: i32 = 1_000;
const CONNECTIONS: usize = 1_000;

/// One percent of a core.
const IDLE_CPU_PER_MILLE: u64 = 10;

/// A log counts as idle 10 s after its last append. The periodic check then frees its tail and
/// writes a checkpoint to its durable-end file.
const CHECKPOINTS_BEGIN_WITHIN: Duration = Duration::from_secs(16);

/// The periodic check syncs only a few durable-end files in each round, so that appends do not
/// wait. One shard needs about 160 s for 1,000 logs, which is longer than `eventually` waits.
const CHECKPOINTS_END_WITHIN: Duration = Duration::from_secs(300);

fn resident_mib(broker: &Broker) -> u64 {
    kernel::resident_bytes(broker.pid()).expect("it runs") / MIB
}

/// When the broker last wrote the durable-end file of any log.
fn last_checkpoint(broker: &Broker) -> SystemTime {
    let entries = fs::read_dir(broker.data_dir()).expect("our own files");
    let files = entries.map(|entry| entry.expect("our own files").path().join("durable-end"));
    let times = files.filter_map(|file| fs::metadata(file).ok()?.modified().ok());
    times.max().expect("the logs have durable-end files")
}

/// Waits until the work that follows the last append is done, and fails if it does not end.
fn await_checkpoints(broker: &Broker) {
    let started = Instant::now();
    thread::sleep(CHECKPOINTS_BEGIN_WITHIN);
    loop {
        let before = last_checkpoint(broker);
        thread::sleep(Duration::from_millis(2 * PERIODIC_CHECK_INTERVAL_MS));
        if last_checkpoint(broker) == before {
            break;
        }
        assert!(started.elapsed() < CHECKPOINTS_END_WITHIN, "the broker still writes checkpoints");
    }
    println!("no more checkpoints after {} s", started.elapsed().as_secs());
}

/// Checks that the broker uses almost no CPU.
fn assert_idle(broker: &Broker) {
    let before = kernel::cpu_us(broker.pid()).expect("it runs");
    let started = Instant::now();
    thread::sleep(Duration::from_secs(5));
    let used = kernel::cpu_us(broker.pid()).expect("it runs") - before;
    let elapsed = u64::try_from(started.elapsed().as_micros()).expect("a short while");
    let idle = used * 1000 / elapsed;
    println!("{idle} thousandths of a core when idle");
    assert!(idle < IDLE_CPU_PER_MILLE, "{idle} thousandths of a core");
}

/// Bytes of disk that a directory and all below it occupy.
fn disk_bytes(folder: &Path) -> io::Result<u64> {
    let mut sum = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let bytes = entry.metadata().and_then(|metadata| {
            let below = if metadata.is_dir() { disk_bytes(&entry.path())? } else { 0 };
            Ok(metadata.blocks() * 512 + below)
        });
        match bytes {
            // The running broker has renamed a temporary file, so the listing is out of date.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return disk_bytes(folder),
            bytes => sum += bytes?,
        }
    }
    Ok(sum)
}

/// A file that has just been written is cached in large folios, which the kernel maps whole. That
/// adds up to 5 MiB of code that never runs, compared with a start after a boot.
fn evict_from_page_cache(program: &Path) {
    let file = fs::File::open(program).expect("the program exists");
    file.sync_all().expect("it is written back");
    let mut dd = Command::new("dd");
    dd.args(["iflag=nocache", "count=0", "status=none"]).stdin(file);
    assert!(dd.status().expect("dd runs").success());
}

#[test]
fn an_empty_broker_is_small_and_asleep() {
    if speed::is_checked() {
        evict_from_page_cache(broker::binary());
    }
    let broker = Broker::start(Options::default().with_shards(2));
    let resident = resident_mib(&broker);
    let data = kernel::anonymous_bytes(broker.pid()).expect("it runs") / MIB;
    println!("empty: {resident} MiB resident, {data} MiB of it data");
    assert!(data <= EMPTY_DATA_MIB, "{data} MiB");
    // The code of an unoptimized build takes 25 MiB. `.ci/long` checks the release build.
    assert!(!speed::is_checked() || resident <= EMPTY_MIB, "{resident} MiB");
    if speed::is_checked() {
        assert_idle(&broker);
    }
}

#[test]
fn a_thousand_partitions_and_connections_cost_little() {
    kernel::raise_descriptor_limit().expect("our own limit");
    let broker = Broker::start(Options::default());
    let empty_disk = disk_bytes(broker.data_dir()).expect("our own files");
    let mut link = Connection::open(broker.address()).expect("it answers");
    for topic in 0..10 {
        link.create_topic(&format!("idle-{topic}"), PARTITIONS / 10).expect("made");
    }
    let mut links = Vec::with_capacity(CONNECTIONS);
    for _ in 0..CONNECTIONS {
        let mut link = Connection::open(broker.address()).expect("it accepts");
        link.api_versions().expect("it answers");
        links.push(link);
    }
    let untouched = resident_mib(&broker);
    // A partition that was never written to may cost nothing yet; so each gets a record.
    let unwritten = disk_bytes(broker.data_dir()).expect("our own files") - empty_disk;
    for topic in 0..10 {
        for partition in 0..PARTITIONS / 10 {
            let produced = link.produce(&format!("idle-{topic}"), partition, b"value");
            produced.expect("acknowledged");
        }
    }
    let written = disk_bytes(broker.data_dir()).expect("our own files") - empty_disk;
    let resident = resident_mib(&broker);
    let partitions = u64::try_from(PARTITIONS).expect("positive");
    println!(
        "{PARTITIONS} partitions, {CONNECTIONS} connections: {untouched} MiB resident, {resident} \
         MiB after a record each; disk per partition {} KiB empty, {} KiB with a record",
        (unwritten / partitions) >> 10,
        (written / partitions) >> 10
    );
    assert!(untouched <= LOADED_MIB && resident <= LOADED_MIB, "{untouched}, {resident} MiB");
    if speed::is_checked() {
        await_checkpoints(&broker);
        assert_idle(&broker);
    }
    assert!(unwritten / partitions <= MIB, "{} bytes", unwritten / partitions);
    assert!(written / partitions <= 2 * MIB, "{} bytes", written / partitions);
}
