//! A sync of the whole fake disk. Like the sync of one file, it covers only the changes that were
//! seen complete before it began. It also covers all names.

use std::io;

use super::{FakeDisk, FaultPoint, FlushScope};

pub(super) async fn sync(disk: &FakeDisk) -> io::Result<()> {
    assert!(disk.scope == FlushScope::Disk, "this disk syncs single files only");
    let covered: Vec<(u64, Vec<u64>)> = {
        let mut state = disk.state.borrow_mut();
        state.syncs += 1;
        state.inodes.iter().map(|(id, inode)| (*id, inode.covered(false))).collect()
    };
    disk.operation(move |state| {
        state.inject_flush(FaultPoint::Flush)?;
        for (id, changes) in covered {
            if let Some(inode) = state.inodes.get_mut(&id) {
                inode.settle(&changes);
            }
        }
        for dir in state.directories.clone() {
            state.sync_names(&dir);
        }
        Ok(())
    })
    .await
}
