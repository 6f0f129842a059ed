//! The quorum's file: a magic number, then frames of records, each padded to whole blocks.
//!
//! A frame without records is a *seal*. It is written after the fsync of everything before it, and
//! an append is acknowledged only after the fsync of its seal. A bad frame before a seal is
//! therefore corruption, and any other bad frame is a torn write that was never acknowledged. No
//! block is written twice. A snapshot replaces the whole file.

use std::{
    cell::RefCell,
    io,
    path::{Path, PathBuf},
};

use crate::{
    cluster::runtime::Runtime,
    error::{Error, FlushFailed},
    io::{
        Disk, DiskFile, OpenMode,
        buf::{Chain, Slice, TailBuf},
        link::LocalFuture,
    },
    limits::{CONTROLLER_RETRY, DIRECT_ALIGNMENT_BYTES, METADATA_FILE_BYTES_MAX},
    peer::{control::Stored, frame},
};

pub(super) const FILE_NAME: &str = "quorum";
const MAGIC: &[u8] = b"MRQUORUM";

/// The durable records of one member. One operation runs at a time.
pub(in crate::cluster) trait QuorumFile {
    fn path(&self) -> &Path;
    /// All records; none if there is no file. Corruption is `InvalidData`.
    fn read(&self) -> LocalFuture<'_, io::Result<Vec<Stored>>>;
    /// Replaces the file, atomically and durably.
    fn replace(&self, records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>>;
    /// Appends durably. The file must have been replaced since it was read.
    fn append(&self, records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>>;
}

pub(in crate::cluster) struct DiskQuorumFile<D: Disk> {
    disk: D,
    path: PathBuf,
    /// The open file and its length.
    open: RefCell<Option<(D::File, u64)>>,
}

impl<D: Disk> DiskQuorumFile<D> {
    pub(in crate::cluster) fn new(disk: D, directory: &Path) -> Self {
        Self { disk, path: directory.join(FILE_NAME), open: RefCell::default() }
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<D::File> {
        let (file, at) = self.open.borrow().clone().ok_or(io::ErrorKind::NotFound)?;
        if file.links().is_ok_and(|links| links == 0) {
            return Err(io::Error::other("the file was removed while the node was running"));
        }
        let mut buffer = TailBuf::unpooled(bytes.len());
        buffer.append(bytes);
        let ranges = [buffer.io_range(0..bytes.len())];
        self.retrying(|| file.write_at(&ranges, at)).await?;
        self.open.replace(Some((file.clone(), at + bytes.len() as u64)));
        Ok(file)
    }

    /// Waits while the disk is full or descriptors are short. A failed fsync is never retried.
    async fn retrying<T, F>(&self, attempt: impl Fn() -> F) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        let mut is_reported = false;
        loop {
            match attempt().await {
                Err(error) if Error::is_out_of_resources(&error) && !FlushFailed::is(&error) => {
                    if !std::mem::replace(&mut is_reported, true) {
                        let path = self.path.display();
                        crate::notice!(error: "millrace: cannot write {path}: {error}; this node \
                                               gets no metadata until that is fixed");
                    }
                    Runtime::current().sleep(CONTROLLER_RETRY).await;
                }
                result => return result,
            }
        }
    }
}

impl<D: Disk> QuorumFile for DiskQuorumFile<D> {
    fn path(&self) -> &Path {
        &self.path
    }

    fn read(&self) -> LocalFuture<'_, io::Result<Vec<Stored>>> {
        Box::pin(async {
            match self.disk.read_file(&self.path, METADATA_FILE_BYTES_MAX).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
                bytes => {
                    decode(&bytes?).map_err(|it| io::Error::new(io::ErrorKind::InvalidData, it))
                }
            }
        })
    }

    fn replace(&self, records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let bytes = whole_file(&records);
            self.retrying(|| self.disk.write_private_file(&self.path, &bytes)).await?;
            let file =
                self.retrying(|| self.disk.open(&self.path, OpenMode::WriteExisting)).await?;
            self.open.replace(Some((file, bytes.len() as u64)));
            Ok(())
        })
    }

    fn append(&self, records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>> {
        Box::pin(async move {
            if !records.is_empty() {
                self.write(&blocks(&[], &records)).await?.sync().await?;
                self.write(&blocks(&[], &Vec::new())).await?.sync().await?;
            }
            Ok(())
        })
    }
}

fn blocks(prefix: &[u8], records: &Vec<Stored>) -> Vec<u8> {
    let mut bytes = [prefix, &frame::encode(records, &Chain::new()).to_vec()].concat();
    bytes.resize(bytes.len().next_multiple_of(DIRECT_ALIGNMENT_BYTES), 0);
    bytes
}

pub(super) fn whole_file(records: &Vec<Stored>) -> Vec<u8> {
    [blocks(MAGIC, records), blocks(&[], &Vec::new())].concat()
}

pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Stored>, String> {
    let all = Chain::from(Slice::copy_of(bytes));
    let frame_at = |at: usize| {
        let rest = all.sub(at..bytes.len());
        let length = frame::length_of(&rest).ok()?.filter(|length| *length <= rest.len())?;
        Some((frame::decode::<Vec<Stored>>(&rest.sub(0..length)).ok()?.0, length))
    };
    if !bytes.starts_with(MAGIC) {
        return Err("wrong magic number".to_owned());
    }
    let (mut records, mut at) = (Vec::new(), MAGIC.len());
    while at < bytes.len() {
        let next_block = (at + 1).next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        let Some((found, length)) = frame_at(at) else {
            let mut later = (next_block..bytes.len()).step_by(DIRECT_ALIGNMENT_BYTES);
            let is_sealed = later.any(|at| frame_at(at).is_some_and(|(it, _)| it.is_empty()));
            if is_sealed || records.is_empty() {
                return Err(format!("corrupt or of a newer version at byte {at}"));
            }
            break;
        };
        records.extend(found);
        at = (at + length).next_multiple_of(DIRECT_ALIGNMENT_BYTES);
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::fake::Sim;

    #[test]
    fn a_flipped_bit_in_the_last_acknowledged_frame_is_corruption_after_a_power_cut() {
        let (directory, first) = (Path::new("/data"), vec![Stored::Truncate(1)]);
        for seed in 0..32 {
            let sim = Sim::new(seed);
            let (disk, records) = (sim.disk(), first.clone());
            sim.block_on(async move {
                disk.create_dir(directory).await.expect("the disk works");
                disk.sync_dir(Path::new("/")).await.expect("the disk works");
                let file = DiskQuorumFile::new(disk, directory);
                file.replace(records).await.expect("the disk works");
                file.append(vec![Stored::Truncate(2)]).await.expect("the disk works");
            });
            let (disk, path) = (sim.crash(seed).disk(), directory.join(FILE_NAME));
            disk.flip_bit(&path, whole_file(&first).len() + 17, 0);
            assert!(decode(&disk.content(&path).expect("it is durable")).is_err(), "seed {seed}");
        }
    }

    #[test]
    fn a_torn_end_is_cut_and_damage_before_a_seal_is_corruption() {
        let (first, second) = (vec![Stored::Truncate(1)], vec![Stored::Truncate(2)]);
        let start = whole_file(&first);
        let mut bytes = [start.clone(), blocks(&[], &second)].concat();
        assert_eq!(decode(&bytes).map(|records| records.len()), Ok(2));
        bytes[start.len() + 17] ^= 1;
        assert_eq!(decode(&bytes).map(|records| records.len()), Ok(1));
        bytes.extend(blocks(&[], &Vec::new()));
        assert!(decode(&bytes).is_err());
        assert!(decode(&start[..20]).is_err());
    }
}
