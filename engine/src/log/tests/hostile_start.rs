//! A start on directories that no log has left so: with names, contents and checksums of somebody
//! else's choice. It ends, without a panic and in little memory, and the log that it makes of them
//! can be read, searched, appended to and opened again.

use super::{
    compaction::{LIMITS, compacted, crashed_amid_swap},
    foreign::kafka_directory,
    hostile_files::{append_idempotent, forged},
    *,
};
use crate::{
    batch::mend,
    counting::counted,
    fuzz::{Random, damage, reaching_runs, runs},
    io::Disk,
    limits::FILE_NAME_BYTES_MAX,
    log::{is_deleted_name, name_aside},
};

/// Memory that a start on a few KiB may take, in bytes: a batch may claim 2 GiB.
const MEMORY_BYTES: i64 = 4 << 20;

/// Numbers that a file's name may have, some of them no offset.
const NUMBERS: [&str; 9] = [
    "00000000000000000000",
    "00000000000000000001",
    "00000000000000000005",
    "00000000002147483648",
    "04611686018427387903",
    "09223372036854775807",
    "09223372036854775808",
    "99999999999999999999",
    "+0000000000000000005",
];

const ENDINGS: [&str; 8] =
    ["log", "index", "timeindex", "seal", "producers", "swap", "log.cleaned", "log.deleted"];

/// Directories as they are found: of a log that was closed, of one that was killed, of one amid a
/// swap, and of Apache Kafka.
fn directories() -> Vec<Files> {
    let closed = World::fresh();
    let (log, _) = closed.open(&small_segments());
    append_idempotent(&closed, &log, 12);
    closed.close(&log);
    let killed = World::fresh();
    let (log, _) = killed.open(&small_segments());
    append_idempotent(&killed, &log, 12);
    let foreign = World::fresh();
    kafka_directory(&foreign);
    let (swapping, ..) = crashed_amid_swap(1, SEED).expect("a swap takes some steps");
    let all = [closed, killed.power_cut(), foreign, swapping].map(|world| world.files());
    all.into_iter().map(|files| files.into_iter().map(without_room).collect()).collect()
}

/// A file without most of the zeros that wait for appends, which take time to copy.
fn without_room((name, mut bytes): (String, Vec<u8>)) -> (String, Vec<u8>) {
    if name.ends_with(".log") {
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        bytes.truncate(used + 100);
    }
    (name, bytes)
}

/// A world whose log's directory has these files.
pub(super) fn world_with(files: &Files) -> World {
    let world = World::fresh();
    let disk = world.sim.disk();
    let making = disk.clone();
    world.sim.block_on(async move { making.create_dir(dir()).await }).expect("made");
    for (name, bytes) in files {
        disk.edit(&file(name), |content| content.clone_from(bytes));
    }
    world
}

/// Another name for a file, which may be one of a log's too.
fn another_name(random: &mut Random, name: &str) -> String {
    let (stem, ending) = name.split_once('.').unwrap_or((name, ""));
    match random.below(4) {
        0 => format!("{}.{ending}", random.pick(&NUMBERS)),
        1 => format!("{stem}.{}", random.pick(&ENDINGS)),
        2 => format!("{name}{}", random.pick(&[".deleted", ".cleaned", ".tmp"])),
        _ => {
            let mut bytes = name.as_bytes().to_vec();
            damage(random, &mut bytes, b"0123456789.log.index");
            String::from_utf8_lossy(&bytes).replace(['/', '\0'], "-")
        }
    }
}

/// A segment with a damaged batch, whose length and checksum are right.
fn forged_segment(random: &mut Random, segment: &[u8], other: &[u8]) -> Vec<u8> {
    let size_at = |at: usize| {
        let header = segment.get(at..).and_then(Header::from_prefix);
        header.map_or(0, |header| header.size_bytes().min(segment.len() - at))
    };
    let at = (0..random.below(4)).fold(0, |at, _| at + size_at(at));
    let mut batch = segment[at..at + size_at(at)].to_vec();
    damage(random, &mut batch, other);
    mend(&mut batch);
    [&segment[..at], &batch, &segment[at + size_at(at)..]].concat()
}

/// Changes names and contents, once to four times.
fn disturb(random: &mut Random, files: &mut Files) {
    for _ in 0..=random.below(4) {
        let (at, other) = (random.below(files.len()), random.below(files.len()));
        let Some((name, lent)) = files.get(other).cloned() else { return };
        let (own_name, bytes) = &mut files[at];
        match random.below(6) {
            0 => drop(files.remove(at)),
            1 => *own_name = another_name(random, own_name),
            2 => files.push((another_name(random, &name), lent)),
            3 | 4 if own_name.ends_with(".log") => *bytes = forged_segment(random, bytes, &lent),
            3 | 4 => *bytes = forged(random, bytes, &lent),
            _ => damage(random, bytes, &lent),
        }
    }
}

/// All batches from offset `from` on, as far as they can be read, and whether damage ends them.
async fn served(log: &Log<FakeEnv>, mut from: Offset) -> (Vec<u8>, bool) {
    let end = log.offsets().high_watermark();
    let mut bytes = Vec::new();
    while from < end {
        let chain = match log.read(from, 10_000, end) {
            Read::Ready(chain) => chain,
            Read::Cold(cold) => match log.read_cold(cold).await {
                Ok(chain) => chain,
                Err(_) => return (bytes, true),
            },
            Read::Empty | Read::OutOfRange => break,
        };
        if chain.is_empty() {
            break;
        }
        let mut at = 0;
        while let Some(header) = Header::from_chain(&chain, at) {
            at += header.size_bytes();
            assert!(header.next_offset() > from, "each answer leads on");
            from = header.next_offset();
        }
        bytes.extend(chain.to_vec());
    }
    (bytes, false)
}

/// Asks a log what consumers ask, and returns what they are given.
fn read_and_search(random: &mut Random, world: &World, log: &Log<FakeEnv>) -> (Vec<u8>, bool) {
    let (log, time_ms) = (log.clone(), random.pick(&[-1, 0, 1_005, 1_700_000_000_005, i64::MAX]));
    world.sim.block_on(async move {
        let end = log.offsets().high_watermark();
        let _found_or_corrupt = log.offset_for_timestamp(time_ms, end).await;
        let _found_or_corrupt = log.max_timestamp_offset().await;
        served(&log, log.offsets().log_start()).await
    })
}

/// Appends to a log, closes it and opens it again: it has what it had, and the new record. Readers
/// come to that where no damage lies before it, and else hear of the damage.
fn go_on(world: World, log: Log<FakeEnv>, settings: &Settings, before: &(Vec<u8>, bool)) {
    let newest = world.append(&log, &[b"goes on"]).base_offset;
    let cleaning = log.clone();
    let _cleaned_or_corrupt = world.sim.block_on(async move { cleaning.compact(&|| LIMITS).await });
    world.close(&log);
    drop(log);
    let world = world.power_cut();
    let (log, report) = world.open(settings);
    assert_eq!(report.damage, Vec::<String>::new());
    let (after, (last, is_unreadable)) = world.sim.block_on(async move {
        let (after, _) = served(&log, log.offsets().log_start()).await;
        (after, served(&log, newest).await)
    });
    assert!(is_unreadable || !last.is_empty(), "the new record is missing");
    if !settings.compact {
        let (before, is_cut) = before;
        assert!(after.starts_with(before), "records are missing");
        assert!(*is_cut || after.len() > before.len(), "readers do not come to the new record");
    }
}

#[test]
fn a_disturbed_directory_is_refused_or_makes_a_log() {
    let found = directories();
    reaching_runs(|random| {
        let mut files = random.choose(&found).clone();
        disturb(random, &mut files);
        let settings = if random.chance(75) { small_segments() } else { compacted() };
        let world = world_with(&files);
        let (opened, counts) = counted(|| world.try_open(&settings));
        assert!(counts.peak <= MEMORY_BYTES, "{counts:?}");
        let Ok((log, report)) = opened else { return false };
        let bytes = read_and_search(random, &world, &log);
        if report.damage.is_empty() && random.chance(25) {
            go_on(world, log, &settings, &bytes);
        }
        true
    });
}

/// Seals, indexes, one copy of the durable end and what is known of epochs and producers can be
/// made again from the batches.
#[test]
fn disturbed_side_files_cost_nothing() {
    let world = World::fresh();
    let (log, _) = world.open(&small_segments());
    append_idempotent(&world, &log, 12);
    world.close(&log);
    let (files, bytes) = (world.files(), world.read_all(&log));
    runs(|random| {
        let mut files = files.clone();
        let at = random.below(files.len());
        for (name, content) in files.iter_mut().filter(|(name, _)| !name.ends_with(".log")) {
            if !random.chance(30) {
                continue;
            }
            let mut behind = content.split_off(content.len().min(4096));
            let length = content.len();
            damage(random, content, &bytes);
            if name == "durable-end" {
                content.resize(length, 0);
            }
            content.append(&mut behind);
        }
        if !files[at].0.ends_with(".log") && files[at].0 != "durable-end" {
            files.remove(at);
        }
        let world = world_with(&files);
        let (log, report) = world.open(&small_segments());
        assert_eq!(report.damage, Vec::<String>::new());
        assert!(world.read_all(&log) == bytes, "all of it is served");
        if random.chance(10) {
            world.append(&log, &[b"goes on"]);
        }
    });
}

/// What a start takes a directory for, and calls it, by its name alone.
#[test]
fn disturbed_names_of_directories() {
    let names = ["orders-3", "a.b_c-12.0123456789abcdef-delete", "caf\u{e9}-0.1f-stray", "-", "x"];
    runs(|random| {
        let mut bytes = random.pick(&names).as_bytes().repeat(1 + random.below(8));
        damage(random, &mut bytes, names[1].as_bytes());
        let name = String::from_utf8_lossy(&bytes);
        let suffix = ".0123456789abcdef-delete";
        let aside = name_aside(&name, suffix);
        let partition = name.len() - name.rfind('-').unwrap_or(name.len());
        assert!(aside.len() <= FILE_NAME_BYTES_MAX.max(partition + suffix.len()), "{aside}");
        assert!(aside.ends_with(suffix) && is_deleted_name(&aside));
        let _of_any = is_deleted_name(&name);
    });
}
