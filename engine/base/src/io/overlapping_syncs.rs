//! The syncs in flight on one descriptor that writes through the page cache.
//!
//! Linux reports a failed write-back once for each descriptor (`file_check_and_advance_wb_err`).
//! If two syncs overlap, either may get the error, and the other one succeeds although its bytes
//! are lost. A success therefore counts only after the syncs that overlapped it have been judged.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    task::{Poll, Waker},
};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct OverlappingSyncs {
    /// The number of the next sync.
    next: Cell<u64>,
    running: RefCell<Vec<u64>>,
    waiters: RefCell<Vec<Waker>>,
}

/// One sync. Drop it after its failure has been recorded.
pub(super) struct RunningSync<'a> {
    all: &'a OverlappingSyncs,
    number: u64,
}

impl OverlappingSyncs {
    pub(super) fn begin(&self) -> RunningSync<'_> {
        let number = self.next.replace(self.next.get() + 1);
        self.running.borrow_mut().push(number);
        RunningSync { all: self, number }
    }
}

impl RunningSync<'_> {
    /// Ends this sync, and waits for those that are running now. Later ones do not delay it.
    pub(super) async fn wait_for_others(self) {
        let all = self.all;
        let first_later = all.next.get();
        drop(self);
        poll_fn(|context| {
            if all.running.borrow().iter().all(|number| *number >= first_later) {
                return Poll::Ready(());
            }
            all.waiters.borrow_mut().push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Drop for RunningSync<'_> {
    fn drop(&mut self) {
        self.all.running.borrow_mut().retain(|number| *number != self.number);
        self.all.waiters.take().into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::{io, path::Path, pin::Pin, task::Context};

    use super::*;
    use crate::io::{
        Disk, DiskFile, OpenMode,
        fake::{FakeFile, FaultPoint, Sim},
        health::DiskHealth,
        sticky::{StickyDisk, StickyFile},
    };

    type Call<'a> = Pin<Box<dyn Future<Output = io::Result<()>> + 'a>>;

    /// Two files that are written through the page cache.
    fn two_files(sim: &Sim) -> [StickyFile<FakeFile>; 2] {
        let disk = StickyDisk::new(sim.disk(), DiskHealth::new(), sim.env());
        sim.block_on(async move {
            disk.create_dir(Path::new("/data")).await.expect("created");
            let open = async |path: &str| disk.open(Path::new(path), OpenMode::WriteCached).await;
            [open("/data/a").await.expect("created"), open("/data/b").await.expect("created")]
        })
    }

    fn poll(call: &mut Call<'_>) -> Poll<bool> {
        call.as_mut().poll(&mut Context::from_waker(Waker::noop())).map(|result| result.is_ok())
    }

    /// A call that the disk has finished, and whose caller has not run since.
    fn finished<'a>(sim: &Sim, call: impl Future<Output = io::Result<()>> + 'a) -> Call<'a> {
        let mut call: Call<'a> = Box::pin(call);
        assert_eq!(poll(&mut call), Poll::Pending);
        sim.settle();
        call
    }

    #[test]
    fn a_sync_fails_if_one_that_overlaps_it_has_taken_the_error() {
        for (failing, kind) in [(0, "sync"), (1, "sync"), (0, "write"), (0, "journal")] {
            let sim = Sim::new(1);
            let [file, _] = two_files(&sim);
            let handle = file.clone();
            sim.disk().fail(FaultPoint::Sync, failing, libc::EIO);
            let mut calls = [finished(&sim, handle.sync()), {
                let mut call = match kind {
                    "sync" => finished(&sim, file.sync()),
                    "write" => finished(&sim, file.write_durably(&[], 0)),
                    _ => finished(&sim, file.write_journal(&[], 0, true)),
                };
                if kind != "sync" {
                    // The fake disk syncs in a second step.
                    assert_eq!(poll(&mut call), Poll::Pending);
                    sim.settle();
                }
                call
            }];
            assert_eq!(poll(&mut calls[1 - failing]), Poll::Pending, "{kind}");
            assert_eq!(poll(&mut calls[failing]), Poll::Ready(false));
            assert_eq!(poll(&mut calls[1 - failing]), Poll::Ready(false), "{kind}");
        }
    }

    #[test]
    fn a_sync_waits_neither_for_another_file_nor_for_a_later_sync() {
        let sim = Sim::new(1);
        let [file, other] = two_files(&sim);
        let mut slow = finished(&sim, file.sync());
        assert_eq!(poll(&mut finished(&sim, other.sync())), Poll::Ready(true));
        let mut quick = finished(&sim, file.sync());
        assert_eq!(poll(&mut quick), Poll::Pending);
        let mut later = finished(&sim, file.sync());
        assert_eq!(poll(&mut slow), Poll::Pending);
        assert_eq!(poll(&mut quick), Poll::Ready(true));
        assert_eq!(poll(&mut later), Poll::Ready(true));
        assert_eq!(poll(&mut slow), Poll::Ready(true));
    }
}
