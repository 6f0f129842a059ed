//! Reads ahead for sequential readers, and expires idle streams.
//!
//! `state/volume/read_ahead.rs` holds the streams and decides what to read next.

use std::{rc::Rc, time::Duration};

use super::parallel;
use crate::{
    io::Env,
    limits::READ_AHEAD_IDLE_MS,
    log::state::{
        Shared,
        volume::{
            Volume,
            read_ahead::{LastRead, Prefetched},
        },
    },
    types::Offset,
};

/// Remembers where a read ended, and reads ahead from there if the reader is sequential.
pub(crate) fn follow<E: Env>(shared: &Rc<Shared<E>>, ahead: Prefetched, read: LastRead) {
    let streams = shared.volume.read_ahead();
    streams.remember(shared, ahead, read, parallel::start);
    if streams.try_start_expiry() {
        shared.env.spawn_background(expire_rounds(shared.volume.clone()));
    }
}

/// Reads ahead for a reader at `from` that has passed over the log, because its response was full.
pub(crate) fn expect<E: Env>(shared: &Shared<E>, from: Offset) {
    shared.volume.read_ahead().pass_over(shared, from, parallel::start);
}

/// Drops the streams whose readers have not come back, until none is left.
async fn expire_rounds<E: Env>(volume: Volume<E>) {
    let env = volume.env();
    loop {
        env.sleep(Duration::from_millis(READ_AHEAD_IDLE_MS)).await;
        if !volume.read_ahead().expire(env.monotonic_ns()) {
            return;
        }
    }
}
