//! Bits that flip in a sealed segment, which no start reads.

use std::ops::Range;

use super::*;
use crate::error::{Kind, Result};

const LOG: &str = "00000000000000000000.log";

/// The bytes of a header that nothing vouches for, as in Kafka.
const LEADER_EPOCH: Range<usize> = 12..16;

/// A log of 20 batches after a restart, with a bit flipped in byte `at` of its second batch; and
/// its first batch.
fn rotten(at: usize) -> (World, Log<FakeEnv>, Vec<u8>) {
    let (world, log) = World::with_batches::<30>(20);
    let all = world.read_all(&log);
    let size = all.len() / 20;
    world.close(&log);
    let world = world.power_cut();
    world.sim.disk().edit(&file(LOG), |bytes| bytes[size + at] ^= 1 << (at % 8));
    let (log, _) = world.open(&small_segments());
    (world, log, all[..size].to_vec())
}

fn every_byte() -> impl Iterator<Item = usize> {
    (0..rotten(0).2.len()).filter(|at| !LEADER_EPOCH.contains(at))
}

fn read(world: &World, log: &Log<FakeEnv>, from: i64) -> Result<Vec<u8>> {
    let Read::Cold(cold) = log.read(Offset(from), 10_000, end(log)) else {
        panic!("{from} is not on disk alone");
    };
    let log = log.clone();
    world.sim.block_on(async move { log.read_cold(cold).await }).map(|chain| chain.to_vec())
}

/// Only headers were looked at, and librdkafka compares no checksum unless it is told to.
#[test]
fn no_flipped_bit_is_served() {
    for at in every_byte() {
        let (world, log, first) = rotten(at);
        assert_eq!(read(&world, &log, 0).expect("whole"), first, "byte {at}");
        let error = read(&world, &log, 1).expect_err("damaged");
        assert_eq!(error.kind(), Kind::Corrupt, "byte {at}");
        assert!(error.to_string().contains(LOG), "{error}");
        read(&world, &log, 4).expect("the index leads on");
    }
}
