//! Restarts after cuts, damage and half-done snapshots, on a real directory.

#![expect(clippy::disallowed_methods, reason = "the tests change real files")]

use std::{fs, sync::Arc};

use super::*;
use crate::{
    config::BrokerConfig,
    limits::METADATA_PREALLOCATE_BYTES,
    meta::PartitionState,
    types::{NodeId, TopicId},
};

fn new_state() -> State {
    State::new(Arc::new(BrokerConfig::default()))
}

fn topic(number: u8) -> Record {
    Record::TopicCreated {
        name: format!("topic-{number}"),
        id: TopicId([number; 16]),
        partitions: vec![PartitionState::new_on(NodeId(1)); 2],
        overrides: [("retention.ms".to_owned(), number.to_string())].into(),
    }
}

fn keep(store: &mut Store, state: &mut State, records: &[Record]) {
    store.append(records).expect("appended");
    records.iter().for_each(|record| state.apply(record).expect("applied"));
}

fn reopen(dir: &Path) -> Result<(Store, State)> {
    let mut state = new_state();
    Store::open(dir, &DiskHealth::new(), &mut state).map(|store| (store, state))
}

/// A store with two topics in two groups.
fn store_with_two(dir: &Path) -> (Store, State) {
    let mut store = Store::create(dir, &DiskHealth::new()).expect("made");
    let mut state = new_state();
    keep(&mut store, &mut state, &[Record::FormatLevel(1), topic(1)]);
    keep(&mut store, &mut state, &[topic(2)]);
    (store, state)
}

/// The bytes that count of the log that is written to.
fn content(store: &Store) -> Vec<u8> {
    let mut bytes = fs::read(&store.path).expect("there");
    let end = usize::try_from(store.length).expect("short");
    assert!(bytes[end..].iter().all(|byte| *byte == 0), "nothing but room follows");
    bytes.truncate(end);
    bytes
}

fn log_path(dir: &Path, index: u64) -> PathBuf {
    dir.join(DIRECTORY).join(file_name(FileKind::Log, index))
}

fn snapshot_path(dir: &Path, index: u64) -> PathBuf {
    dir.join(DIRECTORY).join(file_name(FileKind::Snapshot, index))
}

#[test]
fn a_log_cut_anywhere_in_its_last_group_opens_and_goes_on() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, mut state) = store_with_two(temp.path());
    let before = usize::try_from(store.length).expect("short");
    keep(&mut store, &mut state, &[topic(3)]);
    let path = log_path(temp.path(), 0);
    let whole = content(&store);
    drop(store);
    let zeros = [0; METADATA_PREALLOCATE_BYTES];
    // With and without what was written ahead.
    let cuts = (before..=whole.len()).flat_map(|length| [(length, 0), (length, zeros.len())]);
    for (length, zeros_len) in cuts {
        fs::write(&path, [&whole[..length], &zeros[..zeros_len]].concat()).expect("cut");
        let (mut store, mut state) = reopen(temp.path()).expect("a torn write is cut");
        let frame_is_whole = length >= whole.len() - file_format::SEAL_BYTES;
        assert_eq!(state.image().topic_count(), if frame_is_whole { 3 } else { 2 });
        keep(&mut store, &mut state, &[topic(4)]);
        let (_, again) = reopen(temp.path()).expect("what was mended is whole");
        assert_eq!(again.image().version(), state.image().version());
        assert!(again.image().topic("topic-4").is_some(), "cut at {length}");
    }
}

#[test]
fn a_flipped_bit_stops_the_start_and_changes_no_file() {
    let temp = tempfile::tempdir().expect("a directory");
    let (store, _) = store_with_two(temp.path());
    let path = log_path(temp.path(), 0);
    let whole = content(&store);
    drop(store);
    for byte in 0..whole.len() - file_format::SEAL_BYTES {
        let mut flipped = whole.clone();
        flipped[byte] ^= 0x10;
        fs::write(&path, &flipped).expect("written");
        let error = reopen(temp.path()).expect_err("damaged");
        assert!(matches!(error.kind(), Kind::Corrupt), "byte {byte}: {error}");
        assert!(!error.to_string().contains('\n'));
        assert_eq!(fs::read(&path).expect("there"), flipped);
    }
}

#[test]
fn snapshots_replace_the_log_and_two_are_kept() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, mut state) = store_with_two(temp.path());
    for number in 3..8 {
        keep(&mut store, &mut state, &[topic(number)]);
        store.checkpoint(&state).expect("too short to be replaced");
        store.compact_at = 0;
        store.checkpoint(&state).expect("replaced");
    }
    let (logs, snapshots) = list(&temp.path().join(DIRECTORY)).expect("listed");
    assert_eq!(snapshots, [7, 8]);
    assert_eq!(logs, [7, 8]);
    keep(&mut store, &mut state, &[topic(8)]);
    drop(store);
    let (_, again) = reopen(temp.path()).expect("opens");
    assert!(again.image().topics().eq(state.image().topics()));
    assert_eq!(again.image().version(), 9);

    // A damaged snapshot stops the start; moved away, the one before it and its log stand in.
    let path = snapshot_path(temp.path(), 8);
    let mut bytes = fs::read(&path).expect("there");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, &bytes).expect("written");
    assert!(matches!(reopen(temp.path()).expect_err("damaged").kind(), Kind::Corrupt));
    fs::remove_file(&path).expect("moved away");
    let (_, again) = reopen(temp.path()).expect("opens from the older snapshot");
    assert!(again.image().topics().eq(state.image().topics()));
}

/// Every point at which a crash can stop the making of a snapshot leaves a state that opens.
#[test]
fn a_crash_while_a_snapshot_is_made_loses_nothing() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, mut state) = store_with_two(temp.path());
    let old_log = content(&store);
    store.compact_at = 0;
    store.checkpoint(&state).expect("replaced");
    assert_eq!(fs::read(log_path(temp.path(), 0)).expect("there"), old_log, "room is given up");
    let new_log = fs::read(log_path(temp.path(), 3)).expect("there");
    let snapshot = fs::read(snapshot_path(temp.path(), 3)).expect("there");
    keep(&mut store, &mut state, &[topic(9)]);
    drop(store);
    let crashes: [&[(PathBuf, &[u8])]; 5] = [
        &[(temporary(&log_path(temp.path(), 3)), &new_log[..20])],
        &[(temporary(&log_path(temp.path(), 3)), &new_log)],
        &[
            (temporary(&log_path(temp.path(), 3)), &new_log),
            (temporary(&snapshot_path(temp.path(), 3)), &snapshot[..50]),
        ],
        &[
            (log_path(temp.path(), 3), &new_log),
            (temporary(&snapshot_path(temp.path(), 3)), &snapshot),
        ],
        &[(log_path(temp.path(), 3), &new_log), (snapshot_path(temp.path(), 3), &snapshot)],
    ];
    for (number, files) in crashes.into_iter().enumerate() {
        fs::remove_dir_all(temp.path().join(DIRECTORY)).expect("emptied");
        fs::create_dir(temp.path().join(DIRECTORY)).expect("made");
        fs::write(log_path(temp.path(), 0), &old_log).expect("written");
        files.iter().for_each(|(path, bytes)| fs::write(path, bytes).expect("written"));
        let (mut store, mut state) = reopen(temp.path()).expect("opens");
        assert_eq!(state.image().topic_count(), 2, "crash {number}");
        keep(&mut store, &mut state, &[topic(7)]);
        let (_, again) = reopen(temp.path()).expect("opens again");
        assert_eq!(again.image().topic_count(), 3, "crash {number}");
    }
}

#[test]
fn a_missing_or_misplaced_file_stops_the_start() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, state) = store_with_two(temp.path());
    store.compact_at = 0;
    store.checkpoint(&state).expect("replaced");
    drop(store);
    let away = temp.path().join("away");
    fs::rename(log_path(temp.path(), 3), &away).expect("moved");
    let error = reopen(temp.path()).expect_err("the log is missing").to_string();
    assert!(error.contains("00000000000000000003.log is missing"), "{error}");
    fs::copy(&away, log_path(temp.path(), 4)).expect("copied");
    reopen(temp.path()).expect_err("the log is not the one");
    fs::remove_file(log_path(temp.path(), 4)).expect("removed");
    fs::copy(log_path(temp.path(), 0), log_path(temp.path(), 3)).expect("copied");
    let error = reopen(temp.path()).expect_err("another log").to_string();
    assert!(error.contains("does not match the file name"), "{error}");
}

/// `+` and 19 digits were taken for an index, and the start was refused for a log that was there
/// twice.
#[test]
fn a_file_of_another_name_is_left_alone() {
    let temp = tempfile::tempdir().expect("a directory");
    drop(store_with_two(temp.path()));
    for name in ["+0000000000000000000.log", "0.log", "00000000000000000000.log.old", ".log"] {
        let other = temp.path().join(DIRECTORY).join(name);
        fs::copy(log_path(temp.path(), 0), &other).expect("copied");
        let (_, state) = reopen(temp.path()).expect(name);
        assert_eq!(state.image().topic_count(), 2);
        assert!(other.exists(), "{name}");
    }
}

/// A topic made by a program that knows more, or under settings that no longer hold.
#[test]
fn what_cannot_be_understood_stops_the_start() {
    let temp = tempfile::tempdir().expect("a directory");
    let mut store = Store::create(temp.path(), &DiskHealth::new()).expect("made");
    store.append(&[Record::FormatLevel(99)]).expect("appended");
    drop(store);
    let error = reopen(temp.path()).expect_err("newer").to_string();
    assert!(error.contains("level 99, but this release supports only up to 4"), "{error}");
}

#[test]
fn a_failure_is_final() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, state) = store_with_two(temp.path());
    // A descriptor that refuses writes stands in for a disk that fails.
    store.file = Box::new(File::open(&store.path).expect("opened for reading"));
    let first = store.append(&[topic(3)]).expect_err("cannot be written").to_string();
    store.file = files().open(&store.path, Opening::Existing).expect("opened for writing");
    assert_eq!(store.append(&[topic(3)]).expect_err("stays failed").to_string(), first);
    store.compact_at = 0;
    store.checkpoint(&state).expect_err("stays failed");
    let (_, again) = reopen(temp.path()).expect("opens");
    assert_eq!(again.image().topic_count(), 2);
}

/// A flush of records that failed took the only word of what the device had lost with it: the
/// metadata log went on beside it, and so did the records beside a metadata log whose flush failed.
#[test]
fn a_failed_flush_is_everybodys_on_the_file_system() {
    let temp = tempfile::tempdir().expect("a directory");
    let health = DiskHealth::new();
    let mut store = Store::create(temp.path(), &health).expect("made");
    store.append(&[Record::FormatLevel(1)]).expect("appended");
    health.fail("flush of the disk failed");
    let error = store.append(&[topic(1)]).expect_err("the device may have lost anything");
    assert_eq!(
        (error.kind(), error.to_string().as_str()),
        (Kind::Fatal, "flush of the disk failed")
    );
    store.finish().expect_err("nothing is flushed any more");

    let temp = tempfile::tempdir().expect("a directory");
    let health = DiskHealth::new();
    let mut store = Store::create(temp.path(), &health).expect("made");
    // Takes writes and has nothing that could be flushed.
    store.file = files().open(Path::new("/dev/null"), Opening::Existing).expect("there");
    store.append(&[Record::FormatLevel(1)]).expect_err("cannot be flushed");
    assert!(health.is_failed(), "for all who write there");
}

/// A metadata log that met a full disk refused every change until the broker was started again.
#[test]
fn a_full_disk_is_no_failure_and_leaves_nothing_half_written() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, mut state) = store_with_two(temp.path());
    // Takes nothing, for want of room.
    let full = || files().open(Path::new("/dev/full"), Opening::Existing).expect("there");
    let whole = std::mem::replace(&mut store.file, full());
    let error = store.append(&[topic(3)]).expect_err("there is no room");
    assert_eq!(error.kind(), Kind::Full);
    store.compact_at = 0;
    store.file = whole;
    store.checkpoint(&state).expect("there is room again");
    keep(&mut store, &mut state, &[topic(4)]);

    // A frame whose seal found no room is durable; the seal comes before whatever follows.
    store.owes_seal = true;
    store.length -= file_format::SEAL_BYTES as u64;
    store.clear_ahead().expect("cleared");
    let whole = std::mem::replace(&mut store.file, full());
    store.append(&[topic(5)]).expect_err("not even for the seal");
    store.file = whole;
    // Half of a write that found no room.
    let room = store.ahead_end;
    let torn = store.file.write_all_at(&[7; 1_000], store.length);
    torn.and_then(|()| store.clear_ahead()).expect("cleared");
    assert_eq!(store.ahead_end, room, "it keeps its room");
    keep(&mut store, &mut state, &[topic(6)]);
    let (_, again) = reopen(temp.path()).expect("whole");
    assert!(again.image().topics().eq(state.image().topics()));
    assert_eq!(again.image().topic_count(), 4);
}

/// A client that can guess where the next frame comes wrote one there, within a value that found no
/// room; it would have been taken for a frame behind a later, shorter one.
#[test]
fn what_found_no_room_leaves_nothing_behind_the_end() {
    let temp = tempfile::tempdir().expect("a directory");
    let (mut store, mut state) = store_with_two(temp.path());
    let mut forged = Vec::new();
    file_format::put_frame(&mut forged, store.next_index + 1, &[topic(9)]);
    let mut real = Vec::new();
    file_format::put_frame(&mut real, store.next_index, &[topic(3)]);
    let at = store.length + (real.len() + file_format::SEAL_BYTES) as u64;
    store.file.write_all_at(&forged, at).expect("written");
    store.clear_ahead().expect("cleared");
    keep(&mut store, &mut state, &[topic(3)]);
    content(&store);
    // As after a kill in the middle of such a write.
    let next = store.length + (real.len() + file_format::SEAL_BYTES) as u64;
    store.file.write_all_at(&forged, next).expect("written");
    drop(store);
    let (mut store, mut state) = reopen(temp.path()).expect("a torn write is cleared");
    keep(&mut store, &mut state, &[topic(4)]);
    content(&store);
    let (_, again) = reopen(temp.path()).expect("whole");
    assert!(again.image().topics().eq(state.image().topics()));
}

/// Takes all descriptors of the process but `left`.
fn exhaust(left: usize) -> Vec<File> {
    let mut taken: Vec<File> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
    taken.truncate(taken.len() - left);
    taken
}

/// One moment without a descriptor, in a snapshot or in between, and the metadata log refused every
/// change until the broker was started again.
#[test]
fn want_of_descriptors_is_no_failure() {
    // Descriptors are the process's, so this one is alone, and has few.
    if std::env::var_os("MILLRACE_TEST_DESCRIPTORS").is_none() {
        let name = "meta::store::tests::want_of_descriptors_is_no_failure";
        let output = std::process::Command::new("sh")
            .args(["-c", "ulimit -n 64 && exec \"$0\" --exact \"$1\" --test-threads=1"])
            .arg(std::env::current_exe().expect("this test's program"))
            .arg(name)
            .env("MILLRACE_TEST_DESCRIPTORS", "1")
            .output()
            .expect("it can be run");
        let said = String::from_utf8_lossy(&output.stdout);
        return assert!(output.status.success() && said.contains("1 passed"), "{said}");
    }
    let mut replaced = 0;
    for left in 0..6 {
        let temp = tempfile::tempdir().expect("a directory");
        let (mut store, mut state) = store_with_two(temp.path());
        for number in 3..6 {
            store.compact_at = 0;
            let taken = exhaust(left);
            store.checkpoint(&state).expect("done, or left for later");
            replaced += usize::from(store.path != log_path(temp.path(), 0));
            store.append(&[topic(number)]).expect("takes no descriptor");
            state.apply(&topic(number)).expect("applied");
            drop(taken);
            let (_, again) = reopen(temp.path()).expect("whole");
            assert!(again.image().topics().eq(state.image().topics()), "{left} left");
        }
        store.compact_at = 0;
        store.checkpoint(&state).expect("there are descriptors again");
        assert_eq!(store.path, log_path(temp.path(), state.image().version()));
    }
    assert!((1..18).contains(&replaced), "{replaced}: some were enough, some were not");
}
