//! The metadata backup, which is in the folder of a cluster's root tier.

use std::rc::Rc;

use super::{
    folder::{corrupt, failure},
    name::BACKUP,
};
use crate::{
    error::{Error, Kind, Result},
    fields::Fields,
    io::bucket::{Bucket, BucketError, Condition, Object},
    limits::TIER_OBJECT_BYTES_MAX,
    log::{FRAME_BYTES, Format},
    meta::{CLUSTER_METADATA, Image, Saved, SavedTopic},
    planted::{Bug, is_planted},
    txn::TRANSACTION_STATE_TOPIC,
    types::{Tier, TierId, TopicId},
};

const FORMAT: Format = Format { magic: *b"MRTB", version: 1 };

/// The metadata of one cluster, as the bucket has it.
#[derive(Clone, Debug)]
pub struct Backup {
    root: TierId,
    /// The version of the image.
    version: u64,
    cluster_id: String,
    written_ms: i64,
    saved: Saved,
}

impl Backup {
    /// The name by which a restore chooses it. It differs even between clusters with the same ID.
    #[must_use]
    pub fn id(&self) -> String {
        self.root.to_string()
    }

    /// The ID of the cluster that wrote it.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// When the cluster last uploaded its metadata, in ms since the Unix epoch.
    #[must_use]
    pub fn written_ms(&self) -> i64 {
        self.written_ms
    }

    /// The names of the topics that a restore creates.
    pub fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topics().map(|topic| topic.name.as_str())
    }

    /// The value of `millrace.tier.restore` that restores it without the `excluded` topics.
    #[must_use]
    pub fn request(&self, excluded: &[String]) -> String {
        [&[self.id()], excluded].concat().join(",")
    }

    /// Transactions do not survive a restore.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &SavedTopic> + Clone {
        self.saved.topics.iter().filter(|topic| topic.name != TRANSACTION_STATE_TOPIC)
    }

    pub(crate) fn saved(&self) -> &Saved {
        &self.saved
    }

    pub(crate) fn root(&self) -> Tier {
        root_tier(self.root)
    }

    /// Whether it knows that a tier has been deleted.
    pub(crate) fn has_deleted(&self, id: TierId) -> bool {
        self.saved.deleted.iter().any(|tier| tier.id == id)
    }

    pub(crate) fn age(&self) -> Age {
        Age { generation: self.saved.generation, version: self.version }
    }

    pub(crate) fn decode(bytes: &[u8], root: TierId) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        fields.array().filter(|stored| *stored == root.0)?;
        let (version, written_ms) = (fields.u64()?, fields.i64()?);
        let cluster_id = fields.string()?.to_owned();
        Some(Self { root, version, cluster_id, written_ms, saved: Saved::decode(fields.rest())? })
    }
}

/// How far the metadata had come when a backup was written.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Age {
    pub(crate) generation: u32,
    version: u64,
}

impl Age {
    /// Fails unless `image` has all that the backup has (rule 8).
    ///
    /// A cluster raises its generation only while the bucket has the same one, so a copy of its
    /// disks cannot catch up. Release 0.3.0 stays in generation 1.
    pub(crate) fn check(self, image: &Image) -> Result<()> {
        let own = image.tier_generation();
        let is_later = self.generation > own
            || (self.generation == 1 && own == 1 && self.version > image.version());
        let text = "the bucket has later metadata than this broker, which was started from an \
                    older copy of its disk, or is cut off from its cluster";
        match is_later && !is_planted(Bug::TrustCopiedDisk) {
            true => Err(Error::new(Kind::Fenced, text)),
            false => Ok(()),
        }
    }
}

fn root_tier(id: TierId) -> Tier {
    Tier::new(id, TopicId::NONE, CLUSTER_METADATA.into(), true)
}

/// The folder of a root tier.
#[derive(Clone)]
pub(crate) struct Root {
    bucket: Rc<dyn Bucket>,
    id: TierId,
    path: String,
}

impl Root {
    pub(crate) fn new(bucket: &Rc<dyn Bucket>, id: TierId) -> Self {
        Self { bucket: bucket.clone(), id, path: root_tier(id).folder() }
    }

    pub(crate) fn id(&self) -> TierId {
        self.id
    }

    pub(super) fn bucket(&self) -> &dyn Bucket {
        &*self.bucket
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(crate) fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    pub(super) async fn find(&self, name: &str) -> Result<Option<Object>> {
        let key = self.key(name);
        match self.bucket.get(&key, None, TIER_OBJECT_BYTES_MAX).await {
            Err(BucketError::Missing) => Ok(None),
            other => other.map(Some).map_err(|error| failure(&key, &error)),
        }
    }

    pub(super) async fn put(&self, name: &str, bytes: Vec<u8>, condition: Condition) -> Result<()> {
        let key = self.key(name);
        let written = self.bucket.put(&key, bytes, condition).await;
        written.map(drop).map_err(|error| failure(&key, &error))
    }

    /// The bytes of the metadata backup.
    pub(crate) async fn find_backup(&self) -> Result<Option<Object>> {
        self.find(BACKUP).await
    }

    /// The first bytes of the backup, which change with every write. `None` if there is none.
    pub(crate) async fn head(&self) -> Result<Option<Vec<u8>>> {
        const BYTES: usize = FRAME_BYTES + 32;
        let key = self.key(BACKUP);
        match self.bucket.get(&key, Some(0..BYTES as u64), BYTES).await {
            Ok((bytes, _)) => Ok(Some(bytes.to_vec())),
            Err(BucketError::WrongSize) => Ok(Some(Vec::new())),
            Err(BucketError::Missing) => Ok(None),
            Err(error) => Err(failure(&key, &error)),
        }
    }

    /// The error for a cluster whose backup has disappeared.
    pub(crate) fn missing(&self) -> Error {
        let text = format!(
            "the object {} is missing, so millrace.tier.url names the wrong bucket, or another \
             cluster has been restored from this one",
            self.key(BACKUP)
        );
        Error::new(Kind::Fenced, text)
    }

    fn decode(&self, (bytes, _): Object) -> Result<Backup> {
        Backup::decode(&bytes, self.id).ok_or_else(|| corrupt(&self.key(BACKUP)))
    }

    pub(crate) async fn read(&self) -> Result<Backup> {
        let missing = || failure(&self.key(BACKUP), &BucketError::Missing);
        self.decode(self.find_backup().await?.ok_or_else(missing)?)
    }

    /// Stores the `records` of `image`. Returns `false` if the generation must be raised first.
    /// Only a new cluster creates the object, so one that has been replaced or has the wrong bucket
    /// stays out.
    pub(crate) async fn write(&self, image: &Image, records: &[u8], now_ms: i64) -> Result<bool> {
        let generation = image.tier_generation();
        let condition = match self.find_backup().await? {
            Some((bytes, version)) => {
                let age = Backup::decode(&bytes, self.id).map(|it| it.age()).unwrap_or_default();
                age.check(image)?;
                if age.generation == generation && generation > 0 {
                    return Ok(age.version == image.version() || bytes.ends_with(records));
                }
                Condition::Unchanged(version)
            }
            None if generation == 0 => Condition::Absent,
            None => return Err(self.missing()),
        };
        let cluster_id = image.cluster_id().as_bytes();
        let length = u16::try_from(cluster_id.len()).expect("an ID is short").to_be_bytes();
        let (version, now_ms) = (image.version().to_be_bytes(), now_ms.to_be_bytes());
        let content = [&self.id.0[..], &version, &now_ms, &length, cluster_id, records].concat();
        self.put(BACKUP, FORMAT.encode(&content), condition).await.map(|()| true)
    }
}

/// The backups of all clusters that use the bucket, or why each cannot be read. A cluster that has
/// been replaced by a restore is left out.
///
/// # Errors
/// The store does not respond.
pub async fn backups(bucket: &Rc<dyn Bucket>) -> Result<Vec<Result<Backup>>> {
    let folders = bucket.folders().await.map_err(|error| failure("the list of folders", &error))?;
    let id_of = |name: &str| TierId::parse(name.strip_prefix(CLUSTER_METADATA)?.strip_prefix('-')?);
    let mut found = Vec::new();
    for id in folders.iter().filter_map(|name| id_of(name)) {
        let root = Root::new(bucket, id);
        found.extend(root.find_backup().await?.map(|object| (id, root.decode(object))));
    }
    let deleted = found.iter().flat_map(|(_, backup)| backup).flat_map(|it| &it.saved.deleted);
    let replaced: Vec<_> = deleted.filter(|tier| tier.is_root()).map(|tier| tier.id).collect();
    Ok(found.into_iter().filter(|(id, _)| !replaced.contains(id)).map(|it| it.1).collect())
}
