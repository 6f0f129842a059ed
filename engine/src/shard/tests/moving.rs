//! Partitions that move to another log directory while they are written to: over power cuts, on
//! disks that are full or fail, beside deletions.

use std::fmt::Debug;

use super::{
    directories::ORDERS,
    join::Join,
    log_directories::{Node, OTHER, partition, place, root},
    shortage::{batch, partition_of, produce, taken},
    *,
};
use crate::{
    io::{
        Spawn,
        fake::{FakeEnv, FaultPoint},
    },
    log::{Read, Settings, transfer::moved},
    types::Offset,
};

/// Batches that a partition has before it moves, in segments of a few each.
const BATCHES: i64 = 20;

/// A shard that has them in its first log directory.
fn filled(node: &mut Node) -> Shard<FakeEnv> {
    node.create("orders", ORDERS);
    let shard = node.start();
    assert_eq!(place(&shard, ORDERS), Some(0));
    let small = Settings { segment_bytes: 20_000, ..Settings::default() };
    shard.find(partition_of(ORDERS)).expect("open").log().set_settings(small).expect("valid");
    for _ in 0..BATCHES {
        assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 5_000)), 1);
    }
    shard
}

pub(super) fn move_to(
    node: &Node,
    shard: &Shard<FakeEnv>,
    to: i64,
) -> Result<(), failure::Failure> {
    let asking = shard.clone();
    let asked = async move { asking.call(partition_of(ORDERS), Call::MoveTo, to).await };
    node.sim.block_on(asked).map(|_| ())
}

fn delete_before(node: &Node, shard: &Shard<FakeEnv>, offset: i64) {
    let asking = shard.clone();
    let asked = async move { asking.call(partition_of(ORDERS), Call::DeleteRecords, offset).await };
    assert_eq!(node.sim.block_on(asked).expect("deleted").offset, offset);
}

fn apply_retention(node: &Node, shard: &Shard<FakeEnv>) -> crate::error::Result<usize> {
    let log = shard.find(partition_of(ORDERS)).expect("open").log();
    let now_ms = node.sim.env().wall_ms();
    node.sim.block_on(async move { log.apply_retention(now_ms).await })
}

/// Reads the whole log: whole batches with good checksums, each behind the one before. Returns the
/// offsets of the first and the last, as a range.
fn read_through(node: &Node, shard: &Shard<FakeEnv>) -> std::ops::Range<i64> {
    let log = shard.find(partition_of(ORDERS)).expect("open").log();
    node.sim.block_on(async move {
        let (start, end) = (log.offsets().log_start(), log.offsets().high_watermark());
        let mut next = start;
        while next < end {
            let chain = match log.read(next, 30_000, end) {
                Read::Ready(chain) => chain,
                Read::Cold(cold) => log.read_cold(cold).await.expect("readable"),
                other => panic!("{next} reads as {other:?}"),
            };
            let mut at = 0;
            while let Some(header) = Header::from_chain(&chain, at) {
                assert!(header.base_offset <= next && header.next_offset() > next, "{header:?}");
                let payload = chain.sub(at + HEADER_BYTES..at + header.size_bytes());
                let slices = payload.slices().iter().map(|slice| &**slice);
                assert_eq!(crate::batch::checksum(&header.encode(), slices), header.crc);
                (at, next) = (at + header.size_bytes(), header.next_offset());
            }
        }
        start.0..next.0
    })
}

/// Writes one batch after the other in the background; returns how many are acknowledged so far.
fn write_on(node: &Node, shard: &Shard<FakeEnv>, batches: usize) -> Rc<Cell<i64>> {
    let acknowledged = Rc::<Cell<i64>>::default();
    let (env, shard, count) = (node.sim.env(), shard.clone(), acknowledged.clone());
    node.sim.env().spawn(async move {
        for _ in 0..batches {
            let (join, now_ms) = (Join::new(1), env.wall_ms());
            let batch = batch(now_ms, 700);
            shard.produce(partition_of(ORDERS), batch, 1, now_ms, join.slot(0)).await;
            count.set(count.get() + taken(&join.wait().await));
            env.sleep(Duration::from_micros(100)).await;
        }
    });
    acknowledged
}

/// Both log directories have nothing but the partition, in the one where it is served.
fn assert_tidy(node: &Node, shard: &Shard<FakeEnv>, context: &dyn Debug) {
    let place = place(shard, ORDERS).unwrap_or_else(|| panic!("{context:?}: not served"));
    let names = [0, 1].map(|at| node.names(at));
    assert_eq!((names[place].len(), names[1 - place].len()), (1, 0), "{context:?}: {names:?}");
    let record = root(place).join("orders-0").join(moved::FILE_NAME);
    assert!(node.disk(place).content(&record).is_none(), "{context:?}");
}

#[test]
fn a_partition_moves_there_and_back_while_it_is_written_to() {
    let mut node = Node::on_one_disk(2);
    let shard = filled(&mut node);
    let mut end = BATCHES;
    for to in [1, 1, 0] {
        assert_eq!(move_to(&node, &shard, to), Ok(()));
        let written = write_on(&node, &shard, 50);
        node.pass(30);
        end += 50;
        assert_eq!(written.get(), 50, "nobody is refused");
        assert_eq!(place(&shard, ORDERS), usize::try_from(to).ok());
        assert_eq!(read_through(&node, &shard), 0..end);
        assert_tidy(&node, &shard, &to);
        assert_eq!((0..2).map(|at| shard.inner.context.disk_use().count(at)).sum::<usize>(), 1);
    }
    drop(shard);
    let node = node.ended(|sim| sim.kill(8));
    let shard = node.start();
    assert_eq!((place(&shard, ORDERS), read_through(&node, &shard)), (Some(0), 0..end));
}

/// The moment of the switch is one of some thousand; either directory may count behind it.
#[test]
fn a_power_cut_at_any_moment_of_a_move_loses_nothing() {
    let (mut counts, mut resumed) = ([0; 2], 0);
    for run in 0..400 {
        let mut node = Node::on_one_disk(2);
        let shard = filled(&mut node);
        assert_eq!(move_to(&node, &shard, 1), Ok(()));
        let written = write_on(&node, &shard, 30);
        node.sim.run_through(run * 5);
        let is_between = place(&shard, ORDERS) == Some(0) && !node.names(1).is_empty();
        drop(shard);
        let mut node = node.ended(|sim| sim.crash(run as u64));
        // Whatever a second cut at the start leaves, the third one finds it.
        if run % 3 == 0 {
            let shard = node.start();
            node.sim.run_through(run % 50);
            drop(shard);
            node = node.ended(|sim| sim.crash(run as u64 + 1));
        }
        let shard = node.start();
        node.pass(10);
        assert_tidy(&node, &shard, &run);
        let read = read_through(&node, &shard);
        assert!(read.start == 0 && read.end >= BATCHES + written.get(), "{run}: {read:?}");
        assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 10)), 1, "{run}");
        let at = place(&shard, ORDERS).expect("served");
        counts[at] += 1;
        resumed += usize::from(is_between && at == 1);
    }
    assert!(counts.iter().all(|count| *count > 20) && resumed > 0, "{counts:?}, {resumed}");
}

/// What a disk refuses ends the move, not the partition; only the failure of its own disk does.
#[test]
fn a_move_that_fails_leaves_the_partition_served() {
    let points = [
        FaultPoint::Write,
        FaultPoint::Read,
        FaultPoint::Sync,
        FaultPoint::SyncDir,
        FaultPoint::Descriptor,
        FaultPoint::Other,
    ];
    let mut stayed = 0;
    for (at, point) in [0, 1].into_iter().flat_map(|at| points.map(|point| (at, point))) {
        for (after, errno) in
            (0..30).flat_map(|n| [libc::ENOSPC, libc::EMFILE, libc::EIO].map(|e| (n, e)))
        {
            let context = (at, point, after, errno);
            let mut node = Node::new(2);
            let shard = filled(&mut node);
            node.disk(at).fail(point, after, errno);
            let _may_be_refused = move_to(&node, &shard, 1);
            let written = write_on(&node, &shard, 10);
            node.pass(60);
            // A failed write into prepared space is final for its log, and a flush for its disk.
            let is_its_own = point == FaultPoint::Write && place(&shard, ORDERS) == Some(at);
            let is_flush = matches!(point, FaultPoint::Sync | FaultPoint::SyncDir);
            let may_fail = errno == libc::EIO || is_flush || is_its_own;
            let is_served = place(&shard, ORDERS).is_some();
            assert!(is_served || may_fail, "{context:?}");
            stayed += usize::from(place(&shard, ORDERS) == Some(0));
            if !is_served {
                continue;
            }
            if !may_fail {
                assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 10)), 1, "{context:?}");
            }
            // What cannot be read now is there all the same.
            node.disk(at).heal();
            let end = read_through(&node, &shard).end;
            assert!(end >= BATCHES + written.get(), "{context:?}: {end}");
            if !may_fail {
                assert_eq!(move_to(&node, &shard, 1), Ok(()), "{context:?}");
                node.pass(60);
                assert_tidy(&node, &shard, &context);
                assert_eq!(place(&shard, ORDERS), Some(1), "{context:?}");
            }
        }
    }
    assert!(stayed > 50, "{stayed}");
}

#[test]
fn there_is_no_move_to_where_there_is_no_room_or_no_disk() {
    let mut node = Node::new(3);
    let shard = filled(&mut node);
    node.disk(1).set_room(50_000);
    node.lose_disk(2);
    let asked = [0, 1, 2, 3, -1].map(|to| move_to(&node, &shard, to));
    let (full, lost, no) = (
        Err(failure::Failure::Full),
        Err(failure::Failure::Storage),
        Err(failure::Failure::Invalid),
    );
    assert_eq!(asked, [Ok(()), full, lost, no, no]);
    node.pass(10);
    assert_eq!((place(&shard, ORDERS), node.names(1).len()), (Some(0), 0));
}

/// Of a copy with a log that is deleted, or wanted elsewhere, nothing stays.
#[test]
fn a_move_ends_with_its_topic_and_with_the_next_move() {
    for steps in (0..600).step_by(20) {
        for is_deleted in [true, false] {
            let mut node = Node::on_one_disk(2);
            let shard = filled(&mut node);
            assert_eq!(move_to(&node, &shard, 1), Ok(()));
            node.sim.run_through(steps);
            if is_deleted {
                node.delete(ORDERS);
                node.create("orders", OTHER);
                node.publish(&shard);
                node.pass(30);
                assert!(place(&shard, OTHER).is_some() && place(&shard, ORDERS).is_none());
                assert_eq!(node.names(0).len() + node.names(1).len(), 1, "{steps}");
                let log = shard.find(partition(OTHER, 0)).expect("open").log();
                assert_eq!(log.offsets().log_end(), Offset(0));
            } else {
                assert_eq!(move_to(&node, &shard, 0), Ok(()));
                node.pass(30);
                assert_tidy(&node, &shard, &steps);
                assert_eq!(
                    (place(&shard, ORDERS), read_through(&node, &shard)),
                    (Some(0), 0..BATCHES)
                );
            }
        }
    }
}

#[test]
fn what_is_deleted_during_a_move_stays_deleted() {
    for steps in (0..800).step_by(16) {
        let mut node = Node::on_one_disk(2);
        let shard = filled(&mut node);
        assert_eq!(move_to(&node, &shard, 1), Ok(()));
        node.sim.run_through(steps);
        delete_before(&node, &shard, 11);
        drop(apply_retention(&node, &shard));
        node.pass(30);
        assert_eq!((place(&shard, ORDERS), read_through(&node, &shard)), (Some(1), 11..BATCHES));
        drop(shard);
        let node = node.ended(|sim| sim.crash(steps as u64));
        let shard = node.start();
        assert_eq!((place(&shard, ORDERS), read_through(&node, &shard)), (Some(1), 11..BATCHES));
    }
}

/// Its copy was complete and is on a disk that is not there: what is older is not served for it.
#[test]
fn a_partition_that_has_moved_away_is_not_served_from_where_it_was() {
    let mut node = Node::new(1);
    node.make_partition(0, "orders-0", ORDERS);
    let record = root(0).join("orders-0").join(moved::FILE_NAME);
    let (disk, dir) = (node.disk(0).clone(), root(0).join("orders-0"));
    node.sim.block_on(async move { moved::CopyId(7).record(&disk, &dir).await }).expect("written");
    node.create("orders", ORDERS);
    let shard = node.start();
    assert_eq!(shard.absence(partition_of(ORDERS)), failure::Failure::Corrupt);
    node.disk(0).edit(&record, |bytes| bytes[20] ^= 1);
    node.pass(60);
    assert!(place(&shard, ORDERS).is_none(), "a damaged record says no less");
}

/// A segment that retention found no room to rename came into the copy as an empty file. The copy
/// ended there, with it the process, and the next start removed the directory that had the records.
#[test]
fn a_segment_that_is_half_removed_does_not_move() {
    // The steps cover the four renames of a segment. Retention does without some of the others.
    let mut refused = 0;
    for renamed in 0..10 {
        let mut node = Node::new(2);
        let shard = filled(&mut node);
        delete_before(&node, &shard, 11);
        node.pass(60);
        node.disk(0).fail(FaultPoint::Other, renamed, libc::ENOSPC);
        refused += usize::from(apply_retention(&node, &shard).is_err());
        node.disk(0).heal();
        assert_eq!(move_to(&node, &shard, 1), Ok(()));
        node.pass(30);
        assert_eq!((place(&shard, ORDERS), read_through(&node, &shard)), (Some(1), 11..BATCHES));
        assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 10)), 1, "{renamed}");
    }
    assert!(refused >= 4, "only {refused} steps had no room for a name");
}

/// The copy was found to end at the damage, and an assertion on its high watermark ended the
/// process.
#[test]
fn damage_that_a_move_brings_to_light_ends_the_appends_of_its_partition_alone() {
    let mut node = Node::new(2);
    let shard = filled(&mut node);
    node.pass(60);
    let dir = root(0).join("orders-0");
    // Batches, and the seal that would have vouched for them unread.
    for name in node.disk(0).names(&dir) {
        if name.starts_with("00000000000000000003.") {
            node.disk(0).edit(&dir.join(name), |bytes| bytes.fill(0xff));
        }
    }
    assert_eq!(move_to(&node, &shard, 1), Ok(()));
    node.pass(30);
    assert_eq!(read_through(&node, &shard), 0..3);
    assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 10)), 0);
}

/// The log stood still first and waited for retention then, and so did every new topic.
#[test]
fn a_move_that_waits_for_retention_holds_nobody_up() {
    let mut node = Node::new(2);
    let shard = filled(&mut node);
    let (env, found) = (node.sim.env(), shard.find(partition_of(ORDERS)).expect("open"));
    node.sim.env().spawn(async move {
        let _as_retention_does = found.append_pause.change().await;
        env.sleep(Duration::from_secs(60)).await;
    });
    assert_eq!(move_to(&node, &shard, 1), Ok(()));
    node.pass(10);
    let written = write_on(&node, &shard, 5);
    node.create("other", OTHER);
    node.publish(&shard);
    node.pass(10);
    assert_eq!((written.get(), place(&shard, ORDERS)), (5, Some(0)));
    assert!(place(&shard, OTHER).is_some());
    node.pass(60);
    assert_eq!((place(&shard, ORDERS), read_through(&node, &shard)), (Some(1), 0..BATCHES + 5));
}

/// Why a partition is moved at all: its disk runs full, and retention is at work on it.
#[test]
fn a_partition_leaves_a_disk_that_runs_full_at_any_moment() {
    for steps in (0..1_200).step_by(48) {
        let mut node = Node::new(2);
        let shard = filled(&mut node);
        delete_before(&node, &shard, 11);
        assert_eq!(move_to(&node, &shard, 1), Ok(()));
        let written = write_on(&node, &shard, 60);
        node.sim.run_through(steps);
        node.disk(0).set_room(node.disk(0).used_bytes() + steps % 5 * 1_000);
        node.sim.env().spawn(shard.clone().run_maintenance(Duration::from_millis(5)));
        node.pass(3);
        node.disk(0).set_room(usize::MAX);
        node.pass(6);
        assert_eq!(move_to(&node, &shard, 1), Ok(()), "{steps}");
        node.pass(3);
        let read = read_through(&node, &shard);
        assert!(read.start == 11 && read.end >= BATCHES + written.get(), "{steps}: {read:?}");
        assert_eq!(place(&shard, ORDERS), Some(1), "{steps}");
    }
}
