//! A partition's directory as Apache Kafka leaves it.

use super::*;
use crate::io::{Spawn, fake::FaultPoint};

/// Batches with a gap (compaction leaves those), Kafka's own side files, preallocated indexes.
pub(super) fn kafka_directory(world: &World) -> Vec<u8> {
    let mut segments: [Vec<u8>; 2] = Default::default();
    for (segment, base) in [(0, 0), (0, 5), (1, 9)] {
        let options = BatchOptions { base_offset: Offset(base), ..BatchOptions::default() };
        segments[segment].extend(batch(&[b"a", b"b"], 1_000 + base, &options).1);
    }
    let disk = world.sim.disk();
    world.sim.block_on({
        let disk = disk.clone();
        async move {
            use crate::io::Disk;
            disk.create_dir(dir()).await.expect("made");
        }
    });
    let all = segments.concat();
    let [first, second] = segments;
    disk.edit(&file("00000000000000000000.log"), |content| *content = first);
    disk.edit(&file("00000000000000000009.log"), |content| *content = second);
    for name in ["00000000000000000000.index", "00000000000000000009.timeindex"] {
        disk.edit(&file(name), |content| content.resize(4_096, 0));
    }
    disk.edit(&file("00000000000000000009.snapshot"), |content| content.push(0));
    disk.edit(&file("partition.metadata"), |content| {
        content.extend_from_slice(b"version: 0\ntopic_id: MkU3OEVBNTcwNTJENDM2Qg");
    });
    disk.edit(&file("leader-epoch-checkpoint"), |content| {
        content.extend_from_slice(b"0\n1\n0 0\n");
    });
    all
}

#[test]
fn it_opens_reads_and_goes_on() {
    let world = World::fresh();
    let mut all = kafka_directory(&world);
    let (log, report) = world.open(&Settings::default());
    assert_eq!(report.damage, Vec::<String>::new());
    assert_eq!(end(&log), Offset(11));
    assert_eq!(world.read_all(&log), all);
    let appended = world.append(&log, &[b"ours"]);
    assert_eq!(appended.base_offset, Offset(11));
    all = world.read_all(&log);
    drop(log);
    let world = world.power_cut();
    let (log, report) = world.open(&Settings::default());
    assert_eq!(report.damage, Vec::<String>::new());
    assert_eq!(world.read_all(&log), all, "the gap stays legal, ours are dense");
}

#[test]
fn an_offset_in_a_gap_reads_the_next_batch() {
    let world = World::fresh();
    kafka_directory(&world);
    let (log, _) = world.open(&Settings::default());
    for (from, base) in [(1, 0), (3, 5), (7, 9), (8, 9)] {
        let Read::Cold(cold) = log.read(Offset(from), 1, end(&log)) else {
            panic!("nothing is in memory")
        };
        let log = log.clone();
        let chain = world.sim.block_on(async move { log.read_cold(cold).await });
        let header = Header::from_chain(&chain.expect("readable"), 0).expect("a batch");
        assert_eq!(header.base_offset, Offset(base), "from {from}");
    }
}

const FIRST: &str = "00000000000000000000.log";
const LAST: &str = "00000000000000000009.log";

/// The same directory with another batch at the end, and where batches lie: file, position, size.
fn longer_directory(world: &World) -> Vec<(&'static str, usize, usize)> {
    kafka_directory(world);
    let options = BatchOptions { base_offset: Offset(11), ..BatchOptions::default() };
    let size = batch(&[b"a", b"b"], 1_011, &options).1.len();
    world.sim.disk().edit(&file(LAST), |content| {
        content.extend(batch(&[b"a", b"b"], 1_011, &options).1);
    });
    [FIRST, LAST].iter().flat_map(|name| [(*name, 0, size), (*name, size, size)]).collect()
}

/// Opens the log, lets it do what it wants to, and says whether it reported damage. No batch may
/// have gone.
fn open_and_keep(world: &World, what: &str) -> bool {
    let batches = || [FIRST, LAST].map(|name| world.sim.disk().content(&file(name)));
    let before = (batches(), contents(world));
    let (log, report) = world.open(&Settings::default());
    world.sim.advance(std::time::Duration::from_secs(60));
    assert!(batches() == before.0, "{what}: batches are gone, {report:?}");
    let is_damaged = !report.damage.is_empty();
    assert!(!is_damaged || contents(world) == before.1, "{what}: a file has changed");
    let taken = world.send(&log, &[b"ours"], &BatchOptions::default());
    assert_eq!(taken.is_err(), is_damaged, "{what}");
    is_damaged
}

/// Kafka's checksum does not cover the base offset. One that reached past the next segment had that
/// one removed as torn, and one yet further ended the process at each start.
#[test]
fn a_flipped_bit_of_an_offset_takes_no_batch() {
    for (at, place) in longer_directory(&World::fresh()).into_iter().enumerate() {
        let (name, position, _) = place;
        let mut reported = 0;
        for bit in 0..64 {
            let world = World::fresh();
            longer_directory(&world);
            world.sim.disk().edit(&file(name), |content| {
                content[position + 7 - bit / 8] ^= 1 << (bit % 8);
            });
            reported += usize::from(open_and_keep(&world, &format!("batch {at}, bit {bit}")));
        }
        // A jump that ends before the next batch looks like a gap, and one of the last batch does
        // that ends within 2^31 of its segment's base.
        assert_eq!(reported, [62, 62, 64, 36][at], "batch {at}");
    }
}

/// Gaps are legal, so the next segment seemed to go on behind the damage: nothing was reported, and
/// what lay behind it in its segment was cut when that was sealed.
#[test]
fn a_damaged_batch_before_the_last_segment_is_reported() {
    let places = longer_directory(&World::fresh()).into_iter();
    for (name, position, size) in places.filter(|place| place.0 == FIRST) {
        let world = World::fresh();
        longer_directory(&world);
        world.sim.disk().edit(&file(name), |content| content[position + size - 1] ^= 1);
        assert!(open_and_keep(&world, &format!("at {position}")));
    }
}

/// A start took such a batch for the last one behind a gap, and its records were served there.
#[test]
fn a_batch_that_reaches_the_next_one_is_not_served() {
    let world = World::fresh();
    kafka_directory(&world);
    world.sim.disk().edit(&file(FIRST), |content| content[7] = 4);
    let (log, report) = world.open(&Settings::default());
    assert_eq!(report.damage.len(), 1, "{report:?}");
    assert_eq!((end(&log), world.read_all(&log)), (Offset(0), Vec::new()));
}

/// Kafka's compaction leaves such segments; sealing one ended the process at each start.
#[test]
fn an_empty_segment_before_the_last_goes() {
    let world = World::fresh();
    let all = kafka_directory(&world);
    for name in ["00000000000000000007.log", "00000000000000000008.log"] {
        world.sim.disk().edit(&file(name), |content| content.clear());
    }
    let (log, report) = world.open(&Settings::default());
    world.sim.advance(std::time::Duration::from_secs(60));
    assert_eq!((report.damage, world.read_all(&log)), (Vec::new(), all));
    let logs = world.sim.disk().names(dir()).into_iter().filter(|name| name.ends_with(".log"));
    assert_eq!(logs.collect::<Vec<_>>(), [FIRST, LAST]);
}

/// A durable-end record that was under way, or that a kill had left in the cache, passed for the
/// one that is to be there before the first segment.
#[test]
fn a_log_of_ours_is_not_taken_for_one() {
    for (seed, steps) in (0..40).flat_map(|seed| (0..20).map(move |steps| (seed, steps))) {
        let mut world = World::new(Sim::new(seed));
        let (mut log, _) = world.open(&small_segments());
        let early = log.clone();
        world.sim.env().spawn(async move { drop(early.delete_records(Offset(0)).await) });
        world.sim.run(steps);
        if seed < 20 {
            world.sim.disk().fail(FaultPoint::Write, 0, libc::ENOSPC);
        } else {
            world = World::new(world.sim.kill(seed));
            (log, _) = world.open(&small_segments());
        }
        world.send(&log, &[b"first"], &BatchOptions::default()).expect("taken");
        world.sim.settle();
        let (log, _) = World::new(world.sim.crash(seed)).open(&small_segments());
        assert_eq!(log.shared.state.borrow().dense_from, Offset(0), "seed {seed}, step {steps}");
    }
}
