//! The files of a durable sink, and the writes and fsyncs of one commit.
//!
//! The files are deleted as soon as they are open, so their space returns however the process ends.

use std::{
    cell::Cell,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{self, Path, PathBuf},
};

use futures_util::future::try_join_all;
use millrace_base::io::{
    Disk, DiskFile, Entropy, OpenMode,
    buf::{IoRange, TailBuf},
    file::{RealDisk, RealFile},
};

use super::{
    durable::{DurableOptions, WriteMode},
    group::{CHUNK_BYTES, Group, empty_chunk},
};
use crate::limits::{SINK_ALLOCATE_BYTES, SINK_FREE_BYTES};

pub(super) struct Files {
    disk: RealDisk,
    directory: PathBuf,
    /// Each commit is split over these.
    logs: Vec<File>,
    /// The target of the second writes of [`WriteMode::Twice`].
    second: File,
    /// A chunk of random bytes. A virtual disk may skip zeros.
    filler: TailBuf,
}

struct File {
    handle: RealFile,
    is_reused: bool,
    position: Cell<u64>,
    length: Cell<u64>,
}

impl Files {
    /// Creates the files, and fills those that are reused.
    pub(super) async fn create(
        options: &DurableOptions,
        random: &impl Entropy,
    ) -> io::Result<Self> {
        let directory = path::absolute(&options.directory)?;
        let own = directory.join(format!(".millrace-sink-{:016x}", random.next_u64()));
        DirBuilder::new().mode(0o700).create(&own)?;
        let opened = open(&own, options.files + 1).await;
        fs::remove_dir_all(&own)?;
        let (disk, mut logs) = opened?;
        let second = logs.pop().expect("one more file was opened");
        let mut filler = empty_chunk();
        while filler.append(&random.next_u64().to_ne_bytes()) > 0 {}
        let mut files = Self { disk, directory, logs, second, filler };
        if options.mode != WriteMode::Fresh {
            files.fill(options.reused_bytes).await?;
        }
        Ok(files)
    }

    async fn fill(&mut self, bytes: u64) -> io::Result<()> {
        self.check_space(bytes).await?;
        let chunks = (bytes / self.logs.len() as u64).div_ceil(CHUNK_BYTES as u64).max(1);
        let ranges: Vec<_> = (0..chunks).map(|_| self.filler.io_range(0..CHUNK_BYTES)).collect();
        for file in &mut self.logs {
            for part in ranges.chunks(16) {
                file.handle.write_at(part, file.length.get()).await?;
                file.length.set(file.length.get() + length_of(part));
            }
            file.handle.sync().await?;
            file.is_reused = true;
        }
        Ok(())
    }

    /// Makes the bytes of `group` durable.
    pub(super) async fn commit(&self, group: &mut Group) -> io::Result<()> {
        let parts = group.split(self.logs.len());
        if let ([file], [part]) = (&self.logs[..], &parts[..]) {
            return file.handle.write_durably(part, self.reserve(file, part).await?).await;
        }
        try_join_all(self.logs.iter().zip(&parts).map(|(file, part)| self.write(file, part)))
            .await?;
        // An overwrite changes no metadata, so the device flush of one fsync covers all files.
        let is_overwrite = |(file, part): (&File, &Vec<IoRange>)| {
            file.is_reused && length_of(part) <= file.length.get()
        };
        let needs_one =
            self.disk.has_cheap_overwrites() && self.logs.iter().zip(&parts).all(is_overwrite);
        let synced = self.logs.iter().take(if needs_one { 1 } else { self.logs.len() });
        try_join_all(synced.map(|file| file.handle.sync())).await.map(drop)
    }

    /// Writes one chunk to fresh space, without an fsync.
    pub(super) async fn write_second(&self) -> io::Result<()> {
        self.write(&self.second, &[self.filler.io_range(0..CHUNK_BYTES)]).await
    }

    async fn write(&self, file: &File, ranges: &[IoRange]) -> io::Result<()> {
        file.handle.write_at(ranges, self.reserve(file, ranges).await?).await
    }

    /// Returns the position at which to write `ranges`.
    async fn reserve(&self, file: &File, ranges: &[IoRange]) -> io::Result<u64> {
        let (bytes, length) = (length_of(ranges), file.length.get());
        let fits = file.position.get() + bytes <= length;
        let position = if file.is_reused && !fits { 0 } else { file.position.get() };
        file.position.set(position + bytes);
        if !file.is_reused && !fits {
            let step = SINK_ALLOCATE_BYTES.max(bytes);
            file.length.set(length + step);
            self.check_space(step * self.logs.len() as u64).await?;
            file.handle.allocate(length, step).await?;
        }
        Ok(position)
    }

    /// Fails if `bytes` more would leave too little for the disk's other users.
    async fn check_space(&self, bytes: u64) -> io::Result<()> {
        let space = self.disk.space(&self.directory).await?;
        let kept = SINK_FREE_BYTES.min(space.total_bytes / 10);
        if space.usable_bytes >= bytes.saturating_add(kept) {
            return Ok(());
        }
        let [needed, kept, free] = [bytes, kept, space.usable_bytes].map(|bytes| bytes >> 20);
        let text = format!(
            "the sink needs {needed} MiB more and leaves {kept} MiB to other programs, but only \
             {free} MiB are free; free some space, or write less"
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }
}

async fn open(directory: &Path, count: usize) -> io::Result<(RealDisk, Vec<File>)> {
    let (disk, mut files) = (RealDisk::open(directory).await?, Vec::new());
    for number in 0..count {
        let handle = disk.open(&directory.join(number.to_string()), OpenMode::Write).await?;
        files.push(File { handle, is_reused: false, position: Cell::new(0), length: Cell::new(0) });
    }
    Ok((disk, files))
}

fn length_of(ranges: &[IoRange]) -> u64 {
    ranges.iter().map(|range| range.len() as u64).sum()
}
