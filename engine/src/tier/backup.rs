//! The metadata backup, which is the one object in the folder of a cluster's root tier.

use std::rc::Rc;

use super::folder::{corrupt, failure};
use crate::{
    error::{Error, Kind, Result},
    fields::Fields,
    io::bucket::{Bucket, BucketError, Condition, Object},
    limits::TIER_OBJECT_BYTES_MAX,
    log::Format,
    meta::{CLUSTER_METADATA, Image, Saved, SavedTopic},
    txn::TRANSACTION_STATE_TOPIC,
    types::{Tier, TierId, TopicId},
};

const FORMAT: Format = Format { magic: *b"MRTB", version: 1 };

/// The metadata of one cluster, as the bucket has it.
#[derive(Clone, Debug)]
pub struct Backup {
    root: TierId,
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

    pub(super) fn decode(bytes: &[u8], root: TierId) -> Option<Self> {
        let (_, mut fields) = version_of(bytes, root)?;
        let (written_ms, cluster_id) = (fields.i64()?, fields.string()?.to_owned());
        let saved = Saved::decode(fields.rest())?;
        Some(Self { root, cluster_id, written_ms, saved })
    }
}

/// The version of the image in a backup, and the fields that follow it.
fn version_of(bytes: &[u8], root: TierId) -> Option<(u64, Fields<'_>)> {
    let mut fields = Fields::new(FORMAT.decode(bytes)?);
    fields.array().filter(|stored| *stored == root.0)?;
    Some((fields.u64()?, fields))
}

fn root_tier(id: TierId) -> Tier {
    Tier::new(id, TopicId::NONE, CLUSTER_METADATA.into(), true)
}

/// What the value of `millrace.tier.restore` says.
pub(crate) struct Request<'a> {
    pub(crate) root: TierId,
    pub(crate) excluded: Vec<&'a str>,
}

impl<'a> Request<'a> {
    pub(crate) fn parse(value: &'a str) -> Option<Self> {
        let mut words = value.split(',').map(str::trim);
        Some(Self { root: TierId::parse(words.next()?)?, excluded: words.collect() })
    }
}

/// The folder of a root tier.
pub(crate) struct Root {
    bucket: Rc<dyn Bucket>,
    id: TierId,
    key: String,
}

impl Root {
    pub(crate) fn new(bucket: &Rc<dyn Bucket>, id: TierId) -> Self {
        Self { bucket: bucket.clone(), id, key: format!("{}/metadata", root_tier(id).folder()) }
    }

    /// The encoded records of a backup of `image`.
    pub(crate) fn records_of(image: &Image) -> Vec<u8> {
        image.encode_backup()
    }

    async fn find(&self) -> Result<Option<Object>> {
        match self.bucket.get(&self.key, None, TIER_OBJECT_BYTES_MAX).await {
            Err(BucketError::Missing) => Ok(None),
            other => other.map(Some).map_err(|error| failure(&self.key, &error)),
        }
    }

    fn decode(&self, (bytes, _): Object) -> Result<Backup> {
        Backup::decode(&bytes, self.id).ok_or_else(|| corrupt(&self.key))
    }

    pub(crate) async fn read(&self) -> Result<Backup> {
        self.decode(self.find().await?.ok_or_else(|| failure(&self.key, &BucketError::Missing))?)
    }

    /// Stores the `records` of `image`, unless the bucket has a later image. Only a new cluster
    /// creates the object, so one that has been replaced or has the wrong bucket stays out.
    pub(crate) async fn write(&self, image: &Image, records: &[u8], now_ms: i64) -> Result<()> {
        let is_new = image.root_tier().is_some_and(|root| root.ready == 0);
        // A restart with other defaults changes the records, but not the version.
        let is_later = |bytes| {
            version_of(bytes, self.id).is_some_and(|(version, rest)| {
                version > image.version()
                    || version == image.version() && rest.rest().ends_with(records)
            })
        };
        let condition = match &self.find().await? {
            Some((bytes, _)) if is_later(bytes) => return Ok(()),
            Some((_, version)) => Condition::Unchanged(version.clone()),
            None if is_new => Condition::Absent,
            None => {
                let text = format!(
                    "the object {} is missing, so millrace.tier.url names the wrong bucket, or \
                     another cluster has been restored from this one",
                    self.key
                );
                return Err(Error::new(Kind::Corrupt, text));
            }
        };
        let cluster_id = image.cluster_id().as_bytes();
        let length = u16::try_from(cluster_id.len()).expect("an ID is short").to_be_bytes();
        let (version, now_ms) = (image.version().to_be_bytes(), now_ms.to_be_bytes());
        let content = [&self.id.0[..], &version, &now_ms, &length, cluster_id, records].concat();
        let written = self.bucket.put(&self.key, FORMAT.encode(&content), condition).await;
        written.map(drop).map_err(|error| failure(&self.key, &error))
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
        found.extend(root.find().await?.map(|object| (id, root.decode(object))));
    }
    let deleted = found.iter().flat_map(|(_, backup)| backup).flat_map(|it| &it.saved.deleted);
    let replaced: Vec<_> = deleted.filter(|tier| tier.is_root()).map(|tier| tier.id).collect();
    Ok(found.into_iter().filter(|(id, _)| !replaced.contains(id)).map(|it| it.1).collect())
}
