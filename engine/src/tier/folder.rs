//! The folder of one partition: reading its objects, claiming its manifest, and deleting.

use std::{collections::BTreeMap, rc::Rc};

use futures_util::{StreamExt, TryStreamExt, stream};

use super::{
    index::{Block, Index},
    manifest::{Manifest, Range},
    name::{BACKUP, MANIFEST, Name, ObjectKind},
    state::EndState,
};
use crate::{
    error::{Error, Kind, Result},
    io::{
        Spawn,
        bucket::{Bucket, BucketError, Condition, Version},
        buf::Slice,
    },
    limits::{
        TIER_DECODED_IN_PLACE_BYTES, TIER_LATE_PAGING_RANGES, TIER_OBJECT_BYTES_MAX,
        TIER_PAGE_RANGES, TIER_REQUESTS_AT_ONCE,
    },
    meta::SavedTopic,
    planted::{Bug, is_planted},
    types::{LeaderEpoch, Offset, PartitionIndex, Tier, TierId},
};

/// A manifest, and the version that the next write must find.
pub(crate) type Claimed = (Manifest, Version);

/// The objects of a folder with their sizes.
pub(super) type Sizes = BTreeMap<Name, u64>;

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

    /// The folders of all partitions of a topic in a metadata backup, each with whether it must
    /// have a manifest. The others may have one too, because uploads can begin before the backup
    /// that counts their manifests is written.
    pub(super) fn of_topic(bucket: &Rc<dyn Bucket>, topic: &SavedTopic) -> Vec<(Self, bool)> {
        let Some(tier) = &topic.tier else { return Vec::new() };
        let indexes = (0..).map(PartitionIndex).take(topic.partitions);
        indexes.map(|index| (Self::new(bucket, tier, index), tier.is_ready(index))).collect()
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

    /// Whether it has no object at all.
    pub(super) async fn is_unused(&self) -> Result<bool> {
        let listed = self.bucket.list(&self.path, None).await;
        Ok(listed.map_err(|error| failure(&self.path, &error))?.0.is_empty())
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
        let condition = match is_planted(Bug::OverwriteManifest) {
            true => Condition::None,
            false => Condition::Unchanged(version),
        };
        let key = self.key(MANIFEST);
        let written = self.bucket.put(&key, manifest.encode(&self.path), condition).await;
        written.map_err(|error| failure(&key, &error))
    }

    /// Fails if a later leader or another cluster has claimed the manifest (rule 3).
    pub(crate) fn check_writer(
        &self,
        manifest: &Manifest,
        owner: TierId,
        epoch: LeaderEpoch,
    ) -> Result<()> {
        let writer = manifest.writer();
        let fenced = |why: String| Err(Error::new(Kind::Fenced, format!("{} {why}", self.path)));
        if writer.owner != owner {
            return fenced(format!("belongs to another cluster, whose backup is {}", writer.owner));
        }
        if writer.leader_epoch > epoch {
            return fenced(format!("belongs to the later leader epoch {}", writer.leader_epoch.0));
        }
        Ok(())
    }

    /// Begins a new term of the manifest that was read.
    pub(crate) async fn claim(
        &self,
        (mut manifest, version): Claimed,
        owner: TierId,
        epoch: LeaderEpoch,
    ) -> Result<Claimed> {
        self.check_writer(&manifest, owner, epoch)?;
        if is_planted(Bug::KeepTerm) && manifest.writer().term > 0 {
            return Ok((manifest, version));
        }
        manifest.begin_term(owner, epoch);
        let version = self.write(&manifest, version).await?;
        Ok((manifest, version))
    }

    /// The bytes of the manifest, valid or not, with the condition for a write in their place.
    pub(super) async fn any_manifest(&self) -> Result<(Option<Manifest>, Condition)> {
        let key = self.key(MANIFEST);
        match self.bucket.get(&key, None, TIER_OBJECT_BYTES_MAX).await {
            Ok((bytes, it)) => Ok((Manifest::decode(&bytes, &self.path), Condition::Unchanged(it))),
            Err(BucketError::Missing) => Ok((None, Condition::Absent)),
            Err(error) => Err(failure(&key, &error)),
        }
    }

    /// Writes a manifest for a new owner or after a repair. `false` if another write came first.
    pub(super) async fn replace(
        &self,
        manifest: &mut Manifest,
        condition: Condition,
    ) -> Result<bool> {
        if manifest.ranges().len() > TIER_LATE_PAGING_RANGES {
            while let Some(page) = manifest.due_page(TIER_PAGE_RANGES) {
                manifest.replace(&[self.put_page(&page).await?]);
            }
        }
        let key = self.key(MANIFEST);
        match self.bucket.put(&key, manifest.encode(&self.path), condition).await {
            Err(BucketError::Conflict) => Ok(false),
            written => written.map(|_| true).map_err(|error| failure(&key, &error)),
        }
    }

    /// Uploads a page, and returns its entry.
    pub(crate) async fn put_page(&self, page: &Manifest) -> Result<Range> {
        let entry = page.summary();
        let bytes = page.encode(&self.key(entry.index_name()));
        let index_bytes = u32::try_from(bytes.len()).expect("a page is small");
        self.put(entry.index_name(), bytes).await?;
        Ok(Range { index_bytes, ..entry })
    }

    /// The page for an `entry` of `manifest`.
    pub(crate) async fn page(&self, manifest: &Manifest, entry: &Range) -> Result<Manifest> {
        assert!(entry.is_page, "a range has an index instead");
        let key = self.key(entry.index_name());
        let bytes = self.get(entry.index_name(), entry.index_bytes as usize).await?;
        let page = Manifest::decode(&bytes, &key).filter(|it| it.is_page_of(entry, manifest));
        page.ok_or_else(|| corrupt(&key))
    }

    /// `manifest` with the ranges of all pages that can be read, and why the others cannot.
    pub(super) async fn unfold(
        &self,
        manifest: &Manifest,
    ) -> Result<(Manifest, Vec<(Name, Error)>)> {
        let (mut whole, mut faults) = (manifest.clone(), Vec::new());
        for entry in manifest.ranges().iter().filter(|range| range.is_page) {
            match self.page(manifest, entry).await {
                Ok(page) => whole.replace(page.ranges()),
                Err(error) if error.kind() == Kind::Corrupt => {
                    faults.push((entry.index_name(), error))
                }
                Err(error) => return Err(error),
            }
        }
        Ok((whole, faults))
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

    /// As [`Folder::index`], for a shard. A large index is decoded on the compute pool.
    pub(crate) async fn index_on(&self, shard: &impl Spawn, range: &Range) -> Result<Index> {
        let (range, name, size) = (*range, range.index_name(), range.index_bytes as usize);
        if size <= TIER_DECODED_IN_PLACE_BYTES {
            return self.index(&range).await;
        }
        let bytes = self.get(name, size).await?;
        let index = shard.run_long(move || Index::decode(&bytes, &range)).await;
        index.ok_or_else(|| corrupt(&self.key(name)))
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
        self.blocks_from(range, index, range.base)
    }

    /// The same for those that end after `from`.
    pub(crate) fn blocks_from<'a>(
        &'a self,
        range: &'a Range,
        index: &'a Index,
        from: Offset,
    ) -> impl futures_util::Stream<Item = Result<Slice>> + 'a {
        let blocks =
            stream::iter(index.blocks_from(from)).map(move |block| self.block(range, block));
        blocks.buffered(TIER_REQUESTS_AT_ONCE / 2)
    }

    /// The state at the end of `manifest`. It is empty if the manifest has none.
    pub(crate) async fn state(&self, manifest: &Manifest) -> Result<EndState> {
        let Some(name) = manifest.state() else { return Ok(EndState::default()) };
        let bytes = self.get(name, TIER_OBJECT_BYTES_MAX).await?;
        EndState::decode(&bytes, manifest.end()).ok_or_else(|| corrupt(&self.key(name)))
    }

    /// As [`Folder::state`], for a shard. The state is decoded on the compute pool.
    pub(crate) async fn state_on(
        &self,
        shard: &impl Spawn,
        manifest: &Manifest,
    ) -> Result<EndState> {
        let Some(name) = manifest.state() else { return Ok(EndState::default()) };
        let (bytes, end) = (self.get(name, TIER_OBJECT_BYTES_MAX).await?, manifest.end());
        let state = shard.run_long(move || EndState::decode(&bytes, end)).await;
        state.ok_or_else(|| corrupt(&self.key(name)))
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

    /// All objects whose keys sort after `after`.
    pub(super) async fn list_all(&self, mut after: Option<String>) -> Result<Sizes> {
        let mut sizes = Sizes::new();
        loop {
            let (page, next) = self.list(after.as_deref()).await?;
            sizes.extend(page);
            after = next;
            if after.is_none() {
                return Ok(sizes);
            }
        }
    }

    /// Deletes the orphans in one page of the listing. Returns where the next page starts.
    pub(crate) async fn sweep(
        &self,
        manifest: &Manifest,
        after: Option<&str>,
    ) -> Result<Option<String>> {
        let (page, next) = self.list(after).await?;
        let mut opened = std::borrow::Cow::Borrowed(manifest);
        for (name, _) in &page {
            if let Some(entry) = opened.page_of(*name).copied() {
                opened.to_mut().replace(self.page(manifest, &entry).await?.ranges());
            }
        }
        let is_orphan = |name: &Name| match is_planted(Bug::SweepLaterTerms) {
            _ if name.kind == ObjectKind::Page => manifest.is_orphan(*name),
            true => !opened.lists(*name),
            false => opened.is_orphan(*name),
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
/// The manifests or the metadata backup go first, which stops every writer. The manifests above
/// `tier.ready` were never used.
pub(crate) async fn empty_folder(
    bucket: &Rc<dyn Bucket>,
    tier: &Tier,
    owner: TierId,
) -> Result<()> {
    let indexes = 0..if tier.is_root() { 0 } else { tier.ready };
    let folders =
        indexes.map(|index| Folder::new(bucket, tier, PartitionIndex(index.cast_signed())));
    let is_foreign = async |folder: Folder| match folder.find_manifest().await {
        Err(error) if error.kind() == Kind::Corrupt => Ok(false),
        found => Ok(found?.is_some_and(|(manifest, _)| manifest.writer().owner != owner)),
    };
    if for_each(folders.clone(), is_foreign).await?.contains(&true) {
        return Ok(());
    }
    let backup = tier.is_root().then(|| format!("{}/{BACKUP}", tier.folder()));
    delete_all(&**bucket, folders.map(|folder| folder.key(MANIFEST)).chain(backup)).await?;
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
