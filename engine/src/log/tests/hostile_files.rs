//! The small files of a log's directory, damaged, and forged: written by somebody who knows their
//! checksums. Each reads as nothing or as something that a log can go on from, in memory that
//! follows the bytes there are.

use super::*;
use crate::{
    counting::counted,
    fuzz::{Random, damage, reaching_runs},
    log::{
        format::{
            durable_end::{Checkpoint, CheckpointFile},
            frame::{FRAME_BYTES, Format},
            index::Indexes,
            leader_epochs::Epochs,
            seal_record::SealRecord,
            snapshot,
        },
        producers::Producers,
        state::segment::Segment,
    },
    types::ProducerId,
};

/// Memory that any reading may take, in bytes: a few entries of a map.
const MEMORY_BASE_BYTES: i64 = 16 << 10;

/// The same for each byte of a file: the memory of a producer is many times the least that it takes
/// in a file, and a map doubles.
const MEMORY_FACTOR: i64 = 40;

/// Appends batches of three producers, one after the other.
pub(super) fn append_idempotent(world: &World, log: &Log<FakeEnv>, batches: i32) {
    for n in 0..batches {
        let options = BatchOptions {
            producer_id: ProducerId(i64::from(n % 3)),
            producer_epoch: 0,
            base_sequence: n / 3,
            ..BatchOptions::default()
        };
        world.send(log, &[&[7; 100]], &options).expect("taken");
        world.sim.settle();
    }
}

/// What the files of a closed log hold whose names end so.
fn written(suffix: &str) -> Vec<Vec<u8>> {
    let world = World::fresh();
    let (log, _) = world.open(&small_segments());
    append_idempotent(&world, &log, 40);
    world.close(&log);
    let files = world.files().into_iter().filter(|(name, _)| name.ends_with(suffix));
    files.map(|(_, bytes)| bytes).collect()
}

/// A file of our own frame with damaged content and the checksum of that.
pub(super) fn forged(random: &mut Random, file: &[u8], other: &[u8]) -> Vec<u8> {
    let Some((head, content)) = file.split_first_chunk::<FRAME_BYTES>() else {
        return file.to_vec();
    };
    let [a, b, c, d, ..] = *head;
    let mut content = content.to_vec();
    damage(random, &mut content, other);
    Format { magic: [a, b, c, d], version: 1 }.encode(&content)
}

/// Reads damaged bytes within the memory that they may take.
fn read<T>(bytes: &[u8], decode: impl FnOnce(&[u8]) -> T) -> T {
    let (value, counts) = counted(|| decode(bytes));
    let length = i64::try_from(bytes.len()).expect("a small file");
    let bound = MEMORY_BASE_BYTES + MEMORY_FACTOR * length;
    assert!(counts.peak <= bound, "{counts:?} for {length} bytes");
    value
}

/// The header of a batch of one record, as `producer` has it appended at `at`.
fn next_batch(at: Offset, producer: (ProducerId, i16)) -> Header {
    let (header, _) = batch(&[b"next"], 1_000, &BatchOptions::default());
    let (producer_id, producer_epoch) = producer;
    Header { base_offset: at, producer_id, producer_epoch, ..header }
}

#[test]
fn seals() {
    let corpus = written(".seal");
    reaching_runs(|random| {
        let (seal, other) = (random.choose(&corpus), &corpus[0]);
        let mut damaged = seal.clone();
        damage(random, &mut damaged, other);
        if let Some(record) = read(&damaged, SealRecord::decode) {
            assert_eq!(record.encode(), *seal, "what it says is what was written");
        }
        let forged = forged(random, seal, other);
        let Some(record) = read(&forged, SealRecord::decode) else { return false };
        assert_eq!(SealRecord::decode(&record.encode()), Some(record));
        let mut segment: Segment<()> = Segment::sealed(&record, 0);
        segment.add(&next_batch(record.end, (ProducerId::NONE, -1)), 0);
        assert!(segment.end > record.end && segment.end > segment.max_timestamp_offset());
        true
    });
}

#[test]
fn indexes() {
    let (offsets, times) = (written(".index"), written(".timeindex"));
    let (size, span) = (1_000, 10);
    reaching_runs(|random| {
        let mut of_offsets = random.choose(&offsets).clone();
        let mut of_times = random.choose(&times).clone();
        damage(random, &mut of_offsets, &offsets[0]);
        damage(random, &mut of_times, &times[0]);
        let both = of_offsets.len() + of_times.len();
        let decode = || Indexes::decode(&of_offsets, &of_times, size, span);
        let (decoded, counts) = counted(decode);
        assert!(counts.peak <= i64::try_from(2 * both + 100).expect("small"), "{counts:?}");
        let Some(mut indexes) = decoded else { return false };
        assert_eq!((indexes.encode_offsets(), indexes.encode_times()), (of_offsets, of_times));
        let base = Offset(random.pick(&[0, 7, i64::MAX / 2]));
        let end = base.plus(span);
        let looked_for = Offset(base.0 + i64::from(random.byte()));
        assert!(indexes.batch_before(base, looked_for).is_none_or(|it| it.position < size));
        assert!(indexes.estimate_position(base..end, size, looked_for) < size);
        let time_ms = random.bits().cast_signed();
        assert!((base..end).contains(&indexes.offset_before(base, time_ms)));
        // A segment that was sealed by a clean stop grows on.
        indexes.add(base, end, size, (time_ms, end), 0);
        true
    });
}

#[test]
fn producers() {
    let mut corpus = written(".producers");
    let mut many = Producers::default();
    (0..200).for_each(|n| many.remember(&next_batch(Offset(n), (ProducerId(n), 0))));
    corpus.push(snapshot::encode(&many, Offset(200)));
    let known = |producers: &Producers| {
        let mut all: Vec<_> = producers.iter().map(|(id, known)| (id, known.clone())).collect();
        all.sort_by_key(|(id, _)| *id);
        all
    };
    reaching_runs(|random| {
        let file = random.choose(&corpus);
        let other = random.choose(&corpus);
        let mut damaged = file.clone();
        damage(random, &mut damaged, other);
        if let Some((producers, end)) = read(&damaged, snapshot::decode) {
            let (written, at) = snapshot::decode(file).expect("it was good");
            assert_eq!((known(&producers), end), (known(&written), at));
        }
        let forged = forged(random, file, other);
        let Some((mut producers, end)) = read(&forged, snapshot::decode) else { return false };
        let again = snapshot::decode(&snapshot::encode(&producers, end)).expect("it can be kept");
        assert_eq!((known(&again.0), again.1), (known(&producers), end));
        assert!(producers.named_before(end).iter().all(|base| base.0 >= 0));
        // The batches behind it are replayed.
        let some: Vec<_> = producers.iter().map(|(id, one)| (id, one.epoch)).take(5).collect();
        for producer in some {
            let header = next_batch(end, producer);
            let _any = producers.check_sequence(&header);
            producers.remember(&header);
        }
        true
    });
}

/// A file of two slots that hold these records, each a frame followed by zeros.
fn slots(records: [&[u8]; 2]) -> Vec<u8> {
    let mut file = Vec::new();
    for (at, record) in records.into_iter().enumerate() {
        file.extend_from_slice(&record[..record.len().min(4096)]);
        file.resize((at + 1) * 4096, 0);
    }
    file
}

#[test]
fn durable_ends() {
    const RECORD_BYTES: usize = FRAME_BYTES + 36;
    let file = written("durable-end").concat();
    let records = [&file[..RECORD_BYTES], &file[4096..][..RECORD_BYTES]];
    let alone = records.map(|record| Checkpoint::find(&slots([record, &[]])));
    assert_eq!(slots(records), file, "the corpus is what a log has written");
    reaching_runs(|random| {
        let mut damaged = records.map(<[u8]>::to_vec);
        let at = random.below(2);
        damage(random, &mut damaged[at], records[1 - at]);
        let found = read(&slots([&damaged[0], &damaged[1]]), Checkpoint::find);
        assert!(found == Checkpoint::find(&file) || found == alone[1 - at], "{found:?}");
        damaged[at] = forged(random, records[at], records[1 - at]);
        damaged[1 - at] = random.pick(&[&[][..], &[1]]).to_vec();
        let found = read(&slots([&damaged[0], &damaged[1]]), Checkpoint::find);
        let CheckpointFile::Good(record) = found else { return false };
        assert!(record.sequence.checked_add(1 << 40).is_some(), "many more can follow");
        for offset in [record.durable_end, record.log_start, record.dense_from] {
            assert!(offset.0 >= 0 && offset.plus(1 << 40) > offset, "and many more records");
        }
        true
    });
}

#[test]
fn leader_epochs() {
    let mut epochs = Epochs::default();
    for (epoch, offset) in [(0, 0), (3, 70), (4, 71), (90, 100_000)] {
        epochs.note(LeaderEpoch(epoch), Offset(offset));
    }
    let text = epochs.encode().into_bytes();
    reaching_runs(|random| {
        let mut bytes = text.clone();
        damage(random, &mut bytes, &text);
        let text = String::from_utf8_lossy(&bytes);
        let decoded = read(text.as_bytes(), |_| Epochs::decode(&text));
        let Some(mut epochs) = decoded else { return false };
        assert_eq!(Epochs::decode(&epochs.encode()).as_ref(), Some(&epochs));
        let epoch = LeaderEpoch(i32::from(random.byte()));
        let at = Offset(i64::from(random.byte()));
        if let Some((found, end)) = epochs.end_of(epoch, Offset(i64::MAX)) {
            assert!((0..=epoch.0).contains(&found.0) && end.0 >= 0);
        }
        assert!(epochs.at(at).is_none_or(|found| found.0 >= 0));
        epochs.start_at(at);
        epochs.truncate_from(Offset(150));
        epochs.note(LeaderEpoch(i32::MAX), Offset(150));
        assert_eq!(Epochs::decode(&epochs.encode()), Some(epochs));
        true
    });
}
