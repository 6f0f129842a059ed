//! The epoll backend on a disk that does not answer: a frozen file system in an image file.

use std::{
    future::poll_fn,
    io::Read,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    task::Poll,
    time::Duration,
};

use super::RealDisk;
use crate::{
    io::{
        Clock, Disk, DiskFile, OpenMode,
        runtime::{IoBackend, RuntimeOptions, ShardContext, run_shards},
        sys,
    },
    limits::{DIRECT_ALIGNMENT_BYTES, EPOLL_DISK_THREADS},
};

const BLOCK: usize = DIRECT_ALIGNMENT_BYTES;

fn shell(script: &str, folder: &Path) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(folder);
    shell
}

/// Freezes `folder/hung` until the input of the returned process is closed. The time limit thaws it
/// after a failure too: a process that waits for a frozen file system cannot be killed.
fn freeze(folder: &Path) -> Child {
    let script = "fsfreeze -f hung; echo; timeout 120 cat || true; fsfreeze -u hung";
    let freezer = shell(script, folder).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut freezer = freezer.expect("there is a shell");
    freezer.stdout.as_mut().expect("piped above").read_exact(&mut [0]).expect("it is frozen");
    freezer
}

async fn write_to_both(shard: ShardContext<()>, folder: PathBuf) {
    let open = async |dir: PathBuf| {
        let disk = RealDisk::open(&dir).await.expect("opens");
        disk.open(&dir.join("0.log"), OpenMode::Write).await.expect("opens")
    };
    let (hung, healthy) = (open(folder.join("hung")).await, open(folder.join("healthy")).await);
    let mut freezer = freeze(&folder);
    let mut block = shard.pool.take(BLOCK).expect("within budget");
    block.append(&[7; BLOCK]);
    let ranges = [block.io_range(0..BLOCK)];
    let offsets = (0..).step_by(BLOCK).take(3 * EPOLL_DISK_THREADS);
    let mut writes: Vec<_> = offsets.map(|at| Box::pin(hung.write_durably(&ranges, at))).collect();
    for write in &mut writes {
        assert!(poll_fn(|cx| Poll::Ready(write.as_mut().poll(cx))).await.is_pending());
    }
    shard.env.sleep(Duration::from_millis(20)).await;
    healthy.write_durably(&ranges, 0).await.expect("the other disk works");
    let first = writes.remove(0);
    drop(writes);
    shard.env.sleep(Duration::from_millis(1)).await;
    assert_eq!(hung.length().await.expect("has one"), 0, "the disk still hangs");

    drop(freezer.stdin.take());
    assert!(freezer.wait().expect("our own child").success());
    first.await.expect("the write ends");
    drop((ranges, block));
    while shard.pool.in_use_bytes() > 0 {
        shard.env.sleep(Duration::from_millis(1)).await;
    }
    let length = usize::try_from(hung.length().await.expect("has one")).expect("small");
    assert!(length <= EPOLL_DISK_THREADS * BLOCK, "cancelled writes ran: {length} bytes");
    let written = hung.read_at(0, length).await.expect("reads");
    assert!(written.iter().all(|&byte| byte == 7), "running writes kept their buffer");
}

#[test]
fn a_hung_disk_stops_only_its_own_operations_and_cancelled_ones_never_start() {
    if sys::user_id() != 0 {
        println!("not run: needs root");
        return;
    }
    let folder = tempfile::tempdir().expect("a directory");
    let run = |script| shell(script, folder.path()).status().expect("there is a shell").success();
    if !run("mkdir hung; truncate -s 16M image; mkfs.ext4 -q image; mount -o loop image hung") {
        assert!(std::env::var_os("MILLRACE_TEST_MUST_MOUNT").is_none(), "cannot mount");
        println!("not run: cannot mount an image");
        return;
    }
    let path = folder.path().to_owned();
    let options = RuntimeOptions { io_backend: IoBackend::Epoll, ..RuntimeOptions::for_tests(1) };
    let shards = run_shards(&options, move |shard| write_to_both(shard, path.clone()));
    shards.expect("starts").join().expect("ends");
    assert!(run("umount -l hung"));
}
