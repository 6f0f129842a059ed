//! The folder of one partition: reading its objects, claiming its manifest, and deleting.

use std::rc::Rc;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::{
    index::{Block, Index},
    manifest::{Manifest, Range},
    name::{MANIFEST, Name, ObjectKind},
    state::EndState,
};
use crate::{
    error::{Error, Kind, Result},
    io::{
        bucket::{Bucket, BucketError, Condition, Version},
        buf::Slice,
    },
    limits::{TIER_OBJECT_BYTES_MAX, TIER_REQUESTS_AT_ONCE},
    planted::{AnyBug, is_planted},
    types::{LeaderEpoch, PartitionIndex, Tier, TierId},
};

/// A manifest, and the version that the next write must find.
pub(crate) type Claimed = (Manifest, Version);

#[derive(Clone)]
pub(crate) struct Folder {
    bucket: Rc<dyn Bucket>,
    path: Rc<str>,
}

pub(super) fn failure(key: &str, error: &BucketError) -> Error {
    match error {
        BucketError::Missing => Error::new(Kind::Corrupt, format!("the object {key} is missing")),
        BucketError::WrongSize => corrupt(key),
        _ => Error::new(Kind::Retry, format!("the request for {key} failed: {error}")),
    }
}

pub(super) fn corrupt(key: &str) -> Error {
    Error::new(Kind::Corrupt, format!("the object {key} is corrupt"))
}

/// Runs `work` for each item, several at a time. The results are in the order of the items.
pub(crate) async fn for_each<T, U, F: Future<Output = Result<U>>>(
    items: impl IntoIterator<Item = T>,
    work: impl FnMut(T) -> F,
) -> Result<Vec<U>> {
    stream::iter(items).map(work).buffered(TIER_REQUESTS_AT_ONCE).try_collect().await
}

impl Folder {
    pub(crate) fn new(bucket: &Rc<dyn Bucket>, tier: &Tier, partition: PartitionIndex) -> Self {
        Self { bucket: bucket.clone(), path: format!("{}/{}", tier.folder(), partition.0).into() }
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn key(&self, name: impl std::fmt::Display) -> String {
        format!("{}/{name}", self.path)
    }

    /// `None` if there is no manifest.
    pub(crate) async fn find_manifest(&self) -> Result<Option<Claimed>> {
        let key = self.key(MANIFEST);
        let (bytes, version) = match self.bucket.get(&key, None, TIER_OBJECT_BYTES_MAX).await {
            Err(BucketError::Missing) => return Ok(None),
            other => other.map_err(|error| failure(&key, &error))?,
        };
        Ok(Some((Manifest::decode(&bytes, &self.path).ok_or_else(|| corrupt(&key))?, version)))
    }

    /// A missing manifest is an error, because only [`Folder::create`] makes one.
    pub(crate) async fn manifest(&self) -> Result<Claimed> {
        let found = self.find_manifest().await?;
        found.ok_or_else(|| failure(&self.key(MANIFEST), &BucketError::Missing))
    }

    /// Gives the folder an empty manifest, unless it has one.
    pub(crate) async fn create(&self, owner: TierId, now_ms: i64) -> Result<()> {
        let (key, bytes) = (self.key(MANIFEST), Manifest::empty(owner, now_ms).encode(&self.path));
        match self.bucket.put(&key, bytes, Condition::Absent).await {
            Ok(_) => Ok(()),
            // The other write may still fail.
            Err(BucketError::Conflict) => self.manifest().await.map(drop),
            Err(error) => Err(failure(&key, &error)),
        }
    }

    /// Replaces the manifest that has `version` (rule 2).
    pub(crate) async fn write(&self, manifest: &Manifest, version: Version) -> Result<Version> {
        let condition = match is_planted(AnyBug::OverwriteManifest) {
            true => Condition::None,
            false => Condition::Unchanged(version),
        };
        let key = self.key(MANIFEST);
        let written = self.bucket.put(&key, manifest.encode(&self.path), condition).await;
        written.map_err(|error| failure(&key, &error))
    }

    /// Begins a new term of the manifest that was read, unless a later leader or another cluster
    /// has claimed it (rule 3).
    pub(crate) async fn claim(
        &self,
        (mut manifest, version): Claimed,
        owner: TierId,
        epoch: LeaderEpoch,
    ) -> Result<Claimed> {
        let writer = *manifest.writer();
        let fenced = |why: String| Err(Error::new(Kind::Fenced, format!("{} {why}", self.path)));
        if writer.owner != owner {
            return fenced("belongs to another cluster, which was restored from it".to_owned());
        }
        if writer.leader_epoch > epoch {
            return fenced(format!("belongs to the later leader epoch {}", writer.leader_epoch.0));
        }
        if is_planted(AnyBug::KeepTerm) && writer.term > 0 {
            return Ok((manifest, version));
        }
        manifest.begin_term(owner, epoch);
        let version = self.write(&manifest, version).await?;
        Ok((manifest, version))
    }

    /// Takes the manifest over for a restored cluster. `None` if there is none.
    pub(crate) async fn take_over(&self, owner: TierId) -> Result<Option<Manifest>> {
        loop {
            let Some((mut manifest, version)) = self.find_manifest().await? else {
                return Ok(None);
            };
            if manifest.writer().owner == owner {
                return Ok(Some(manifest));
            }
            manifest.begin_term(owner, manifest.writer().leader_epoch);
            let (key, bytes) = (self.key(MANIFEST), manifest.encode(&self.path));
            match self.bucket.put(&key, bytes, Condition::Unchanged(version)).await {
                Ok(_) => return Ok(Some(manifest)),
                // The old cluster is still running.
                Err(BucketError::Conflict) => {}
                Err(error) => return Err(failure(&key, &error)),
            }
        }
    }

    pub(super) async fn get(&self, name: Name, max_bytes: usize) -> Result<Slice> {
        let key = self.key(name);
        let read = self.bucket.get(&key, None, max_bytes.min(TIER_OBJECT_BYTES_MAX)).await;
        read.map(|(bytes, _)| bytes).map_err(|error| failure(&key, &error))
    }

    pub(crate) async fn index(&self, range: &Range) -> Result<Index> {
        if range.is_lost() {
            let (path, base, last) = (&self.path, range.base, range.end.plus(-1));
            let text = format!("the offsets {base} to {last} of {path} were never uploaded");
            return Err(Error::new(Kind::Corrupt, text));
        }
        let bytes = self.get(range.index_name(), range.index_bytes as usize).await?;
        Index::decode(&bytes, range).ok_or_else(|| corrupt(&self.key(range.index_name())))
    }

    /// The verified batches of a block.
    pub(crate) async fn block(&self, range: &Range, block: &Block) -> Result<Slice> {
        let key = self.key(range.id.object(ObjectKind::Part, block.part));
        let span = u64::from(block.position)..u64::from(block.position) + u64::from(block.bytes);
        let read = self.bucket.get(&key, Some(span), block.bytes as usize).await;
        let (bytes, _) = read.map_err(|error| failure(&key, &error))?;
        if block.matches(&bytes) { Ok(bytes) } else { Err(corrupt(&key)) }
    }

    /// The verified blocks of a range in order, downloaded ahead.
    pub(crate) fn blocks<'a>(
        &'a self,
        range: &'a Range,
        index: &'a Index,
    ) -> impl futures_util::Stream<Item = Result<Slice>> + 'a {
        let blocks = stream::iter(index.blocks()).map(move |block| self.block(range, block));
        blocks.buffered(TIER_REQUESTS_AT_ONCE / 2)
    }

    /// The state at the end of `manifest`. It is empty if the manifest has none.
    pub(crate) async fn state(&self, manifest: &Manifest) -> Result<EndState> {
        let Some(name) = manifest.state() else { return Ok(EndState::default()) };
        let bytes = self.get(name, TIER_OBJECT_BYTES_MAX).await?;
        EndState::decode(&bytes, manifest.end()).ok_or_else(|| corrupt(&self.key(name)))
    }

    /// Sends a new object on its way.
    pub(crate) fn put(
        &self,
        name: Name,
        bytes: Vec<u8>,
    ) -> impl Future<Output = Result<()>> + use<> {
        let key = self.key(name);
        let written = self.bucket.put(&key, bytes, Condition::None);
        async move { written.await.map(drop).map_err(|error| failure(&key, &error)) }
    }

    pub(crate) async fn delete(&self, names: impl IntoIterator<Item = Name>) -> Result<()> {
        delete_all(&*self.bucket, names.into_iter().map(|name| self.key(name))).await
    }

    /// The objects that sort after `after`, with their sizes, and where the next page starts.
    pub(super) async fn list(
        &self,
        after: Option<&str>,
    ) -> Result<(Vec<(Name, u64)>, Option<String>)> {
        let listed = self.bucket.list(&self.path, after).await;
        let (page, has_more) = listed.map_err(|error| failure(&self.path, &error))?;
        let next = page.last().filter(|_| has_more).map(|(key, _)| key.clone());
        let name = |key: &str| Name::parse(key.strip_prefix(&*self.path)?.strip_prefix('/')?);
        Ok((page.iter().filter_map(|(key, bytes)| Some((name(key)?, *bytes))).collect(), next))
    }

    /// Deletes the orphans in one page of the listing. Returns where the next page starts.
    pub(crate) async fn sweep(
        &self,
        manifest: &Manifest,
        after: Option<&str>,
    ) -> Result<Option<String>> {
        let (page, next) = self.list(after).await?;
        let is_orphan = |name: &Name| match is_planted(AnyBug::SweepLaterTerms) {
            true => !manifest.lists(*name),
            false => manifest.is_orphan(*name),
        };
        self.delete(page.into_iter().map(|(name, _)| name).filter(is_orphan)).await?;
        Ok(next)
    }
}

async fn delete_all(bucket: &dyn Bucket, keys: impl Iterator<Item = String>) -> Result<()> {
    let delete = async |key: String| bucket.delete(&key).await.map_err(|it| failure(&key, &it));
    for_each(keys, delete).await.map(drop)
}

/// Deletes all objects of a deleted tier, unless a cluster other than `owner` has taken it over.
///
/// The manifests go first, which stops every leader. Those above `tier.ready` were never used.
pub(crate) async fn empty_folder(
    bucket: &Rc<dyn Bucket>,
    tier: &Tier,
    owner: TierId,
) -> Result<()> {
    let indexes = (0..tier.ready).filter(|_| !tier.is_root());
    let folders =
        indexes.map(|index| Folder::new(bucket, tier, PartitionIndex(index.cast_signed())));
    let is_foreign = async |folder: Folder| match folder.find_manifest().await {
        Err(error) if error.kind() == Kind::Corrupt => Ok(false),
        found => Ok(found?.is_some_and(|(manifest, _)| manifest.writer().owner != owner)),
    };
    if for_each(folders.clone(), is_foreign).await?.contains(&true) {
        return Ok(());
    }
    delete_all(&**bucket, folders.map(|folder| folder.key(MANIFEST))).await?;
    let (path, mut after) = (tier.folder(), None);
    loop {
        let listed = bucket.list(&path, after.as_deref()).await;
        let (page, has_more) = listed.map_err(|error| failure(&path, &error))?;
        after = page.last().filter(|_| has_more).map(|(key, _)| key.clone());
        delete_all(&**bucket, page.into_iter().map(|(key, _)| key)).await?;
        if after.is_none() {
            return Ok(());
        }
    }
}
