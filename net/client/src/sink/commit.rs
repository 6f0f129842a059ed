//! Group commit for a durable sink: all batches that arrive during one commit go into the next.

use std::{
    cell::{Cell, RefCell},
    io, mem,
};

use futures_util::future::{try_join, try_join_all};
use millrace_base::io::{Spawn, buf::Chain};
use tokio::sync::{Notify, watch};

use super::{
    files::Files,
    group::{CHUNK_BYTES, Group},
};
use crate::limits::{SINK_GROUP_BYTES, SINK_SECOND_WRITES};

pub(super) struct Committer {
    files: Files,
    writes_twice: bool,
    filling: RefCell<Group>,
    /// Wakes a task that can begin a commit.
    can_commit: Notify,
    /// The numbers of the last commit that has begun, and of the last that is durable.
    begun: Cell<u64>,
    durable: watch::Sender<u64>,
    /// Committed bytes whose second write has not begun.
    owed_bytes: Cell<usize>,
    owes_chunk: Notify,
}

impl Committer {
    pub(super) fn new(files: Files, writes_twice: bool) -> Self {
        let (filling, can_commit, begun, durable, owed_bytes, owes_chunk) = Default::default();
        Self { files, writes_twice, filling, can_commit, begun, durable, owed_bytes, owes_chunk }
    }

    /// Copies `batch`, and returns the number of the commit that will have it.
    pub(super) fn append(&self, batch: &Chain) -> u64 {
        let mut filling = self.filling.borrow_mut();
        if filling.bytes() == 0 {
            self.can_commit.notify_one();
        }
        batch.slices().iter().for_each(|slice| filling.append(slice));
        self.begun.get() + 1
    }

    pub(super) fn is_durable(&self, commit: u64) -> bool {
        *self.durable.borrow() >= commit
    }

    pub(super) async fn until_durable(&self, commit: u64) {
        // The sender is in `self`, so the channel cannot close.
        drop(self.durable.subscribe().wait_for(|durable| *durable >= commit).await);
    }

    /// Waits while the next commit is full.
    pub(super) async fn until_space(&self) {
        while self.filling.borrow().bytes() >= SINK_GROUP_BYTES {
            let next = *self.durable.borrow() + 1;
            self.until_durable(next).await;
        }
    }

    /// Keeps up to `in_flight` commits going, until the disk fails.
    pub(super) async fn run(&self, in_flight: usize, tasks: &impl Spawn) -> io::Result<()> {
        let commits = try_join_all((0..in_flight).map(|_| self.commit_groups(tasks)));
        let writers = if self.writes_twice { SINK_SECOND_WRITES } else { 0 };
        try_join(commits, try_join_all((0..writers).map(|_| self.write_again()))).await.map(drop)
    }

    async fn commit_groups(&self, tasks: &impl Spawn) -> io::Result<()> {
        let mut group = Group::default();
        loop {
            while self.filling.borrow().bytes() == 0 || self.owed_bytes.get() >= CHUNK_BYTES {
                self.can_commit.notified().await;
            }
            mem::swap(&mut group, &mut self.filling.borrow_mut());
            let number = self.begun.get() + 1;
            self.begun.set(number);
            if self.writes_twice {
                self.set_owed(self.owed_bytes.get() + group.bytes());
            }
            self.files.commit(&mut group).await?;
            group.clear();
            self.until_durable(number - 1).await;
            self.durable.send_replace(number);
            // Requests that have arrived meanwhile join the next commit.
            tasks.yield_now().await;
        }
    }

    async fn write_again(&self) -> io::Result<()> {
        loop {
            while self.owed_bytes.get() < CHUNK_BYTES {
                self.owes_chunk.notified().await;
            }
            self.set_owed(self.owed_bytes.get() - CHUNK_BYTES);
            self.can_commit.notify_one();
            self.files.write_second().await?;
        }
    }

    fn set_owed(&self, bytes: usize) {
        self.owed_bytes.set(bytes);
        if bytes >= CHUNK_BYTES {
            self.owes_chunk.notify_one();
        }
    }
}
