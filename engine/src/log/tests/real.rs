//! The log on this machine's disks: the same code over the ring.

#![expect(clippy::disallowed_methods, reason = "the tests put files on a real disk")]

use std::{
    cell::RefCell,
    ffi::OsStr,
    future::{Future, poll_fn},
    os::unix::ffi::OsStrExt,
    rc::Rc,
    task::{Poll, Waker},
    time::Duration,
};

use super::*;
use crate::io::{
    file::RealDisk,
    runtime::{RealEnv, RuntimeOptions, ShardContext, run_shards},
};

type Shard = ShardContext<()>;

/// Runs `main` on one shard over `dir`.
fn on_shard<T: Future<Output = ()> + 'static>(
    dir: &Path,
    main: impl Fn(Shard, Volume<RealEnv>, PathBuf) -> T + Send + Sync + 'static,
) {
    let (dir, main) = (dir.to_owned(), std::sync::Arc::new(main));
    let shards = run_shards(&RuntimeOptions::for_tests(1), move |shard: Shard| {
        let (dir, main) = (dir.clone(), main.clone());
        async move {
            let disk = RealDisk::open(&dir).await.expect("opens");
            let volume = Volume::new(shard.env.clone(), disk, DiskHealth::new(), 8 << 20);
            main(shard, volume, dir.join("topic-0")).await;
        }
    });
    shards.expect("starts").join().expect("ends");
}

async fn open(
    shard: &Shard,
    volume: &Volume<RealEnv>,
    dir: &Path,
    settings: &Settings,
) -> (Log<RealEnv>, RecoveryReport) {
    let (env, pool) = (shard.env.clone(), shard.pool.clone());
    let opening = Log::open(env, volume.clone(), pool, dir.to_owned(), settings.clone());
    opening.await.expect("the log opens")
}

/// Wakes one task at each advance of any of some logs.
#[derive(Clone, Default)]
struct Advances {
    waker: Rc<RefCell<Option<Waker>>>,
}

impl Advances {
    fn listen(&self, log: &Log<RealEnv>) {
        let waker = self.waker.clone();
        log.set_on_advance(Box::new(move |_| {
            if let Some(waker) = waker.borrow_mut().take() {
                waker.wake();
            }
        }));
    }

    async fn until(&self, mut done: impl FnMut() -> bool) {
        poll_fn(|context| {
            *self.waker.borrow_mut() = Some(context.waker().clone());
            if done() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

async fn fill(log: &Log<RealEnv>, advances: &Advances, batches: i64) {
    let (header, bytes) = batch(&[&[9; 10_000]], 1_000, &BatchOptions::default());
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    for _ in 0..batches {
        loop {
            match log.append_parts(&header, &payload, LeaderEpoch(1), 1_000) {
                Ok(_) => break,
                Err(AppendError::Busy) => {
                    let before = log.offsets().ack_end();
                    advances.until(|| log.offsets().ack_end() > before).await;
                }
                Err(error) => panic!("{error:?}"),
            }
        }
    }
    advances.until(|| log.offsets().ack_end() == log.offsets().log_end()).await;
}

async fn count(log: &Log<RealEnv>) -> i64 {
    let (mut from, end) = (log.offsets().log_start(), log.offsets().high_watermark());
    let mut batches = 0;
    while from < end {
        let chain = match log.read(from, 1 << 20, end) {
            Read::Ready(chain) => chain,
            Read::Cold(cold) => log.read_cold(cold).await.expect("readable"),
            other => panic!("{from} reads as {other:?}"),
        };
        let mut at = 0;
        while let Some(header) = Header::from_chain(&chain, at) {
            assert_eq!(header.base_offset, from);
            at += header.size_bytes();
            from = header.next_offset();
            batches += 1;
        }
        assert_eq!(at, chain.len(), "whole batches");
    }
    batches
}

#[test]
fn it_appends_rolls_reads_and_restarts() {
    let settings = Settings { segment_bytes: 1 << 20, ..Settings::default() };
    for parent in [std::env::temp_dir(), PathBuf::from("/dev/shm")] {
        let dir = tempfile::tempdir_in(parent).expect("the directory can be written to");
        let life = |clean: bool, before: i64| {
            let settings = settings.clone();
            on_shard(dir.path(), move |shard, volume, path| {
                let settings = settings.clone();
                async move {
                    let (log, report) = open(&shard, &volume, &path, &settings).await;
                    assert_eq!(report.damage, Vec::<String>::new());
                    assert_eq!(end(&log), Offset(before));
                    let advances = Advances::default();
                    advances.listen(&log);
                    fill(&log, &advances, 500).await;
                    assert_eq!(count(&log).await, before + 500);
                    if clean {
                        log.close().await.expect("closed");
                        let (log, report) = open(&shard, &volume, &path, &settings).await;
                        assert_eq!((report.scanned_bytes, report.cut_bytes), (0, 0));
                        assert_eq!(count(&log).await, before + 500);
                    }
                }
            });
        };
        life(false, 0);
        life(true, 500);
        life(false, 1_000);
    }
}

/// One such file kept its partition from being served, and in a log directory it kept all that
/// deletions had left.
#[test]
fn a_name_that_is_no_text_is_nobodys() {
    let dir = tempfile::tempdir().expect("a directory");
    let partition = dir.path().join("topic-0");
    std::fs::create_dir(&partition).expect("made");
    for name in [&b"caf\xe9"[..], b"caf\xe9.deleted", b"caf\xe9.log.cleaned"] {
        std::fs::write(partition.join(OsStr::from_bytes(name)), name).expect("written");
    }
    on_shard(dir.path(), |shard, volume, path| async move {
        let (log, _) = open(&shard, &volume, &path, &Settings::default()).await;
        let advances = Advances::default();
        advances.listen(&log);
        fill(&log, &advances, 1).await;
    });
    let left = std::fs::read_dir(&partition).expect("there").filter_map(Result::ok);
    assert_eq!(left.filter(|entry| entry.file_name().to_str().is_none()).count(), 3);
}

#[test]
fn only_a_written_file_with_one_name_may_be_overwritten() {
    use crate::io::{Disk, DiskFile, FlushScope, OpenMode};
    const MIB: u64 = 1 << 20;
    let folder = tempfile::tempdir().expect("a directory");
    on_shard(folder.path(), async |_, volume, path| {
        let file = volume.disk().open(&path, OpenMode::Write).await.expect("made");
        file.write_zeros(MIB, MIB).await.expect("written");
        assert!(!file.is_overwritable().await, "a hole");
        file.allocate(0, MIB).await.expect("room");
        assert!(!file.is_overwritable().await, "reserved");
        file.write_zeros(0, MIB).await.expect("written");
        assert!(file.is_overwritable().await || volume.disk().flush_scope() == FlushScope::File);
        std::fs::hard_link(&path, path.with_extension("backup")).expect("linked");
        assert!(!file.is_overwritable().await, "a second name");
    });
}

/// It was cut to 64 MiB on the way.
#[test]
fn a_backup_by_hard_link_outlives_the_removal_of_its_segment() {
    use crate::io::Clock;
    let folder = tempfile::tempdir().expect("a directory");
    on_shard(folder.path(), async |shard, volume, path| {
        let backup = path.with_extension("backup");
        std::fs::create_dir(&path).expect("made");
        std::fs::File::create(&backup).and_then(|file| file.set_len(1 << 30)).expect("made");
        std::fs::hard_link(&backup, path.join("0.log")).expect("linked");
        crate::log::remove_later(&volume, path.clone());
        while path.exists() {
            shard.env.sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(backup.metadata().expect("there").len(), 1 << 30);
    });
}
