//! Tests whether a store does what tiered storage relies on.

use futures_util::future::join_all;

use super::folder::failure;
use crate::{
    error::{Error, Kind, Result},
    io::bucket::{Bucket, BucketError, Condition, Version},
    limits::{TIER_BLOCK_BYTES, TIER_PART_BLOCKS},
};

const WRITERS: u32 = 3;
const FIRST: &[u8] = b"the first version of a test object";

/// Writes, reads, lists and deletes one object, and races conditional writes `races` times. The
/// object's name contains `random`. A pass does not prove that the store never has two winners.
///
/// # Errors
/// `Invalid` if the store misbehaves, and `Retry` if a request fails.
pub async fn check(bucket: &dyn Bucket, races: u32, random: u64) -> Result<()> {
    let trial = Trial::new(bucket, random);
    let outcome = trial.run(races).await;
    if outcome.is_err() {
        let _the_first_error_counts = trial.delete().await;
    }
    outcome
}

/// Writes, reads and deletes an object of the size of a whole part, which a proxy may refuse.
///
/// # Errors
/// As [`check`].
pub async fn check_part(bucket: &dyn Bucket, random: u64) -> Result<()> {
    let trial = Trial::new(bucket, random);
    let bytes = (TIER_PART_BLOCKS + 1) * TIER_BLOCK_BYTES;
    let part: Vec<u8> = (0..251).cycle().take(bytes).collect();
    let described = |error: BucketError| {
        failure(&format!("{}, an object of {} MiB,", trial.key, bytes >> 20), &error)
    };
    let transfer = async {
        bucket.put(&trial.key, part.clone(), Condition::None).await.map_err(described)?;
        let (stored, _) = bucket.get(&trial.key, None, bytes).await.map_err(described)?;
        require(*stored == *part, "changes the bytes of a large object")
    };
    transfer.await.and(trial.delete().await)
}

/// Deletes what a failed [`check`] with this `random` may have left.
pub(crate) async fn clean_up_check(bucket: &dyn Bucket, random: u64) -> Result<()> {
    Trial::new(bucket, random).delete().await
}

struct Trial<'a> {
    bucket: &'a dyn Bucket,
    folder: String,
    key: String,
}

/// Whether a folder is that of a check, and not that of a topic.
pub(super) fn is_own_folder(name: &str) -> bool {
    name.strip_prefix("check-").is_some_and(|random| random.len() == 16)
}

fn require(holds: bool, fault: &str) -> Result<()> {
    let refusal =
        || Error::new(Kind::Invalid, format!("this store is not safe to use: it {fault}"));
    holds.then_some(()).ok_or_else(refusal)
}

impl<'a> Trial<'a> {
    fn new(bucket: &'a dyn Bucket, random: u64) -> Self {
        let folder = format!("check-{random:016x}");
        Self { bucket, key: format!("{folder}/object"), folder }
    }

    async fn delete(&self) -> Result<()> {
        self.bucket.delete(&self.key).await.map_err(|error| failure(&self.key, &error))
    }

    async fn run(&self, races: u32) -> Result<()> {
        let first = self.put(FIRST, Condition::Absent).await?;
        require(first.is_some() || self.get().await?.is_some(), "refuses to create an object")?;
        require(self.put(b"x", Condition::Absent).await?.is_none(), "ignores If-None-Match")?;
        let part = self.bucket.get(&self.key, Some(4..9), 5).await;
        let part = part.map_err(|error| failure(&self.key, &error))?.0;
        require(*part == FIRST[4..9], "returns the wrong bytes for a range")?;
        let listed = self.bucket.list(&self.folder, None).await;
        let (page, _) = listed.map_err(|error| failure(&self.folder, &error))?;
        require(page == [(self.key.clone(), FIRST.len() as u64)], "does not list a new object")?;
        let stale = self.version().await?;
        for round in 0..races.max(1) {
            self.race(round).await?;
        }
        let overwritten = self.put(b"x", Condition::Unchanged(stale)).await?;
        require(overwritten.is_none(), "ignores If-Match")?;
        let last = self.version().await?;
        self.delete().await?;
        require(self.get().await?.is_none(), "still serves a deleted object")?;
        let revived = self.put(b"x", Condition::Unchanged(last)).await?;
        require(revived.is_none(), "lets If-Match create a deleted object again")
    }

    /// A winner's retry may conflict with itself, so a race may seem to have no winner.
    async fn race(&self, round: u32) -> Result<()> {
        let before = self.version().await?;
        let texts: Vec<_> = (0..WRITERS).map(|it| format!("round {round}, writer {it}")).collect();
        let write = |text: &'_ String| {
            self.bucket.put(&self.key, text.clone().into(), Condition::Unchanged(before.clone()))
        };
        let mut winners = Vec::new();
        for (text, outcome) in texts.iter().zip(join_all(texts.iter().map(write)).await) {
            winners.extend(self.judge(outcome)?.map(|version| (text.as_bytes().to_vec(), version)));
        }
        require(winners.len() <= 1, "lets several conditional writes of one version succeed")?;
        let stored = self.get().await?;
        let is_new = stored.as_ref().is_some_and(|(_, version)| *version != before);
        require(is_new, "refuses a conditional write of the current version")?;
        let is_read = winners.pop().is_none_or(|winner| Some(winner) == stored);
        require(is_read, "does not return the last write with its ETag")
    }

    /// `None` if the condition did not hold.
    async fn put(&self, bytes: &[u8], condition: Condition) -> Result<Option<Version>> {
        self.judge(self.bucket.put(&self.key, bytes.to_vec(), condition).await)
    }

    fn judge(&self, outcome: std::result::Result<Version, BucketError>) -> Result<Option<Version>> {
        match outcome {
            Err(BucketError::Conflict) => Ok(None),
            other => other.map(Some).map_err(|error| failure(&self.key, &error)),
        }
    }

    async fn get(&self) -> Result<Option<(Vec<u8>, Version)>> {
        match self.bucket.get(&self.key, None, FIRST.len()).await {
            Ok((bytes, version)) => Ok(Some((bytes.to_vec(), version))),
            Err(BucketError::Missing) => Ok(None),
            Err(error) => Err(failure(&self.key, &error)),
        }
    }

    async fn version(&self) -> Result<Version> {
        let found = self.get().await?;
        require(found.is_some(), "does not return a new object")?;
        Ok(found.expect("it was checked").1)
    }
}
