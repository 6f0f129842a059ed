//! Keeps a node's list of partition directories up to date.

use std::time::Duration;

use crate::{
    io::{Env, race},
    limits::{PARTITION_LIST_PAUSE_MS, REOPEN_PAUSE_MAX_MS},
    shard::Shard,
};

impl<E: Env> Shard<E> {
    /// Stores the list after each change of the metadata, until the shard stops. It does nothing
    /// on any shard but the first.
    pub async fn run_partition_list(self) {
        if self.id().0 != 0 {
            return;
        }
        let sleep = |ms| self.env().sleep(Duration::from_millis(ms));
        loop {
            let image = self.image();
            if race(self.applied_everywhere(image.version()), self.stopped()).await.is_none() {
                return;
            }
            // A partition that a later image has deleted is not offline, and never comes back.
            let is_complete = self.inner.directories.list().store(&image).await;
            let is_due = async {
                sleep(PARTITION_LIST_PAUSE_MS).await;
                let changed = self.applied_everywhere(image.version() + 1);
                match is_complete {
                    true => changed.await,
                    false => _ = race(changed, sleep(REOPEN_PAUSE_MAX_MS)).await,
                }
            };
            race(self.stopped(), is_due).await;
            if self.is_stopping() && self.image().version() == image.version() {
                return;
            }
        }
    }
}
