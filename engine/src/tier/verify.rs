//! Checks that the objects of a cluster are all there and intact. The cluster may be running.

use std::rc::Rc;

use super::{
    backup::Backup,
    folder::{Folder, Sizes, corrupt, failure},
    index::Index,
    manifest::{Manifest, Range},
    name::{Name, ObjectKind},
    part,
};
use crate::{
    error::{Error, Kind, Result},
    io::bucket::{Bucket, BucketError},
    limits::TIER_OBJECT_BYTES_MAX,
    log::FRAME_BYTES,
    types::Tier,
};

/// What [`verify`] has found.
#[derive(Clone, Debug, Default)]
pub struct Verification {
    /// The partitions that have a manifest.
    pub partitions: u64,
    /// The objects that the manifests refer to.
    pub objects: u64,
    /// The bytes of their batches.
    pub bytes: u64,
    /// One line for each missing or corrupt object.
    pub faults: Vec<String>,
    /// The keys of earlier leaders' objects that no manifest refers to.
    pub orphans: Vec<String>,
    /// The current leaders' objects that are on their way into a manifest or out of the bucket.
    pub pending_objects: u64,
    /// The folders of deleted topics that still have objects.
    pub deleted_folders: Vec<String>,
    /// The keys of unlisted objects that no leader deletes, because they may hold the only copy of
    /// records: those that a repair has left out, and those beside a manifest that is not valid.
    pub unexplained: Vec<String>,
    /// The folders that no backup knows.
    pub unknown_folders: Vec<String>,
}

/// Checks all `backups` with their manifests and indexes, and the size of every part. With
/// `reads_parts`, it also downloads the parts and verifies their checksums.
///
/// # Errors
/// The store does not respond.
pub async fn verify(
    bucket: &Rc<dyn Bucket>,
    backups: &[Backup],
    reads_parts: bool,
) -> Result<Verification> {
    let mut found = Verification::default();
    let listed = bucket.folders().await;
    let mut folders = listed.map_err(|error| failure("the list of folders", &error))?;
    for backup in backups {
        for topic in backup.topics() {
            let is_backup = topic.tier.as_ref().is_some_and(|tier| tier.is_backup);
            for (folder, is_ready) in Folder::of_topic(bucket, topic) {
                if is_ready || !folder.is_unused().await? {
                    Box::pin(found.add_partition(&folder, is_backup, reads_parts)).await?;
                }
            }
        }
        let live = backup.topics().filter_map(|topic| topic.tier.as_ref());
        let deleted: Vec<_> = backup.saved().deleted.iter().map(Tier::folder).collect();
        found.deleted_folders.extend(folders.extract_if(.., |name| deleted.contains(name)));
        let known: Vec<_> = live.chain([&backup.root()]).map(Tier::folder).collect();
        folders.retain(|name| !known.contains(name));
    }
    folders.retain(|name| !super::check::is_own_folder(name));
    found.unknown_folders = with_objects(&**bucket, folders).await?;
    found.deleted_folders = with_objects(&**bucket, found.deleted_folders).await?;
    Ok(found)
}

/// Some stores list a folder after its last object has been deleted.
async fn with_objects(bucket: &dyn Bucket, folders: Vec<String>) -> Result<Vec<String>> {
    let mut kept = Vec::new();
    for folder in folders {
        let (page, _) = bucket.list(&folder, None).await.map_err(|it| failure(&folder, &it))?;
        kept.extend((!page.is_empty()).then_some(folder));
    }
    Ok(kept)
}

/// The faults of one partition's objects.
type Faults = Vec<(Name, Error)>;

/// Moves a corruption into `faults`.
fn noted<T>(faults: &mut Faults, name: Name, outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == Kind::Corrupt => faults.push((name, error)),
        other => return other.map(Some),
    }
    Ok(None)
}

impl Verification {
    async fn add_partition(
        &mut self,
        folder: &Folder,
        is_backup: bool,
        reads_parts: bool,
    ) -> Result<()> {
        let found = match folder.manifest().await {
            Err(error) if error.kind() == Kind::Corrupt => {
                self.faults.push(error.to_string());
                let names = folder.list_all(None).await?.into_keys();
                self.unexplained.extend(names.map(|name| folder.key(name)));
                return Ok(());
            }
            other => other?,
        };
        let sizes = folder.list_all(None).await?;
        let (manifest, mut faults) = folder.unfold(&found.0).await?;
        for range in manifest.ranges().iter().filter(|range| !range.is_page) {
            let index = noted(&mut faults, range.index_name(), folder.index(range).await)?;
            for number in 0..range.parts {
                let name = range.id.object(ObjectKind::Part, number);
                let part = Part { folder, name, index: index.as_ref() };
                noted(&mut faults, name, part.check(sizes.get(&name), reads_parts).await)?;
            }
        }
        if let Some(name) = manifest.state() {
            noted(&mut faults, name, folder.state(&manifest).await)?;
        }
        let older = folder.check_latest(&found, is_backup).await.err();
        let older = older.filter(|error| error.kind() == Kind::Corrupt);
        self.count(folder, [&found.0, &manifest], &sizes, older.is_none());
        self.faults.extend(older.map(|error| error.to_string()));
        if !faults.is_empty() {
            // The leader may have dropped an object meanwhile.
            let latest = folder.find_manifest().await?;
            faults.retain(|(name, _)| latest.as_ref().is_some_and(|it| it.0.lists(*name)));
            self.faults.extend(faults.iter().map(|(_, error)| error.to_string()));
        }
        Ok(())
    }

    fn count(
        &mut self,
        folder: &Folder,
        manifests: [&Manifest; 2],
        sizes: &Sizes,
        is_latest: bool,
    ) {
        let [with_pages, manifest] = manifests;
        self.partitions += 1;
        self.bytes += manifest.bytes();
        let objects = manifest.ranges().iter().flat_map(Range::objects).chain(manifest.state());
        self.objects += objects.count() as u64;
        let of_kind =
            |name: Name| if name.kind == ObjectKind::Page { with_pages } else { manifest };
        for name in sizes.keys().copied().filter(|name| !of_kind(*name).lists(*name)) {
            match manifest.is_orphan(name) {
                _ if !is_latest || !manifest.is_of_era(name) => {
                    self.unexplained.push(folder.key(name))
                }
                true => self.orphans.push(folder.key(name)),
                false => self.pending_objects += 1,
            }
        }
    }
}

struct Part<'a> {
    folder: &'a Folder,
    name: Name,
    /// `None` if the index is corrupt or missing.
    index: Option<&'a Index>,
}

impl Part<'_> {
    async fn check(&self, size: Option<&u64>, is_read: bool) -> Result<()> {
        let key = self.folder.key(self.name);
        let size = *size.ok_or_else(|| failure(&key, &BucketError::Missing))?;
        let blocks = self.index.map_or(&[][..], Index::blocks).iter();
        let mut blocks = blocks.filter(|block| block.part == self.name.number);
        let expected =
            FRAME_BYTES as u64 + blocks.clone().map(|it| u64::from(it.bytes)).sum::<u64>();
        if self.index.is_some() && size != expected {
            return Err(corrupt(&key));
        }
        if !is_read {
            return Ok(());
        }
        let bytes = self.folder.get(self.name, TIER_OBJECT_BYTES_MAX).await?;
        let is_intact = part::FORMAT.decode(&bytes).is_some()
            && blocks.all(|block| {
                let rest = bytes.get(block.position as usize..).unwrap_or_default();
                rest.get(..block.bytes as usize).is_some_and(|it| block.matches(it))
            });
        if is_intact { Ok(()) } else { Err(corrupt(&key)) }
    }
}
