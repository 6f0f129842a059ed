//! The small objects beside the metadata backup: one for each broker, by which others find out
//! whether it runs (rule 8), and one for each address of the store, with the result of its test.
//!
//! A running broker only reads its object. It writes it when somebody has asked.

use std::{collections::BTreeSet, rc::Rc, time::Duration};

use super::{
    backup::{Backup, Root},
    folder::{Folder, failure, for_each},
    inspect::if_intact,
};
use crate::{
    error::Result,
    fields::Fields,
    io::bucket::{Bucket, BucketError, Condition, Version},
    limits::{TIER_CHECK_INTERVAL, TIER_RESPONSE_INTERVALS},
    log::Format,
    types::{NodeId, TierId},
};

const FORMAT: Format = Format { magic: *b"MRTN", version: 1 };
const VERDICT_FORMAT: Format = Format { magic: *b"MRTC", version: 1 };

/// A cluster of release 0.3.0 that has written within this time may be running.
const RECENT_MS: u64 = 600_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// It has stopped cleanly, or has not responded.
    #[default]
    Stopped,
    Running,
    /// Somebody waits for it to write `Running` again.
    Asked,
}

/// The object of one broker. A missing or corrupt one counts as `Stopped`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presence {
    /// Names the boot of the host and the log directory, which only one process can lock.
    pub(crate) place: u64,
    pub(crate) liveness: Liveness,
    /// The writes of brokers, as opposed to questions.
    responses: u64,
    version: Option<Version>,
}

impl Presence {
    /// What the broker at `place` writes in its place.
    pub(crate) fn next(&self, place: u64, liveness: Liveness) -> Self {
        Self { place, liveness, responses: self.responses.wrapping_add(1), ..self.clone() }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let (place, responses) = (fields.u64()?, fields.u64()?);
        let all = [Liveness::Stopped, Liveness::Running, Liveness::Asked];
        Some(Self {
            place,
            responses,
            liveness: *all.get(usize::from(fields.u8()?))?,
            version: None,
        })
    }
}

fn name_of(node: NodeId) -> String {
    format!("node-{}", node.0)
}

impl Root {
    pub(crate) async fn presence(&self, node: NodeId) -> Result<Presence> {
        let Some((bytes, version)) = self.find(&name_of(node)).await? else {
            return Ok(Presence::default());
        };
        Ok(Presence { version: Some(version), ..Presence::decode(&bytes).unwrap_or_default() })
    }

    /// Replaces the object that `presence` was made from.
    pub(crate) async fn write_presence(&self, node: NodeId, presence: &Presence) -> Result<()> {
        let numbers = [presence.place, presence.responses].map(u64::to_be_bytes).concat();
        let bytes = FORMAT.encode(&[&numbers[..], &[presence.liveness as u8]].concat());
        let condition = presence.version.clone().map_or(Condition::Absent, Condition::Unchanged);
        self.put(&name_of(node), bytes, condition).await
    }

    async fn nodes(&self) -> Result<Vec<NodeId>> {
        let (prefix, mut nodes, mut after) = (self.key("node-"), Vec::new(), None);
        loop {
            let listed = self.bucket().list(self.path(), after.as_deref()).await;
            let (page, has_more) = listed.map_err(|error| failure(self.path(), &error))?;
            nodes.extend(
                page.iter().filter_map(|it| it.0.strip_prefix(&prefix)?.parse().ok()).map(NodeId),
            );
            after = page.last().filter(|_| has_more).map(|(key, _)| key.clone());
            if after.is_none() {
                return Ok(nodes);
            }
        }
    }

    /// The key of the object with the result of the test at the store's `address`.
    pub(crate) fn verdict_name(address: &str) -> String {
        format!("store-{:08x}", crate::crc::crc32c(address.as_bytes()))
    }

    /// `None` if no broker has tested the store. Otherwise its fault, which is empty after a pass.
    pub(crate) async fn verdict(&self, address: &str) -> Result<Option<String>> {
        let found = self.find(&Self::verdict_name(address)).await?;
        let text = |bytes: &[u8]| match VERDICT_FORMAT.decode(bytes) {
            Some(text) => String::from_utf8_lossy(text).into_owned(),
            None => "the result of its test is corrupt".to_owned(),
        };
        Ok(found.map(|(bytes, _)| text(&bytes)))
    }

    /// A fault replaces a pass, and a pass replaces nothing.
    pub(crate) async fn write_verdict(&self, address: &str, fault: &str) -> Result<()> {
        let key = self.key(&Self::verdict_name(address));
        let condition = if fault.is_empty() { Condition::Absent } else { Condition::None };
        match self.bucket().put(&key, VERDICT_FORMAT.encode(fault.as_bytes()), condition).await {
            Ok(_) | Err(BucketError::Conflict) => Ok(()),
            Err(error) => Err(failure(&key, &error)),
        }
    }
}

/// Asks `brokers` whether they run, and returns one that responds. `pause` takes a check interval.
/// The silent ones are marked as stopped, so that nobody waits for them again.
pub(crate) async fn ask(
    brokers: &[(Root, NodeId)],
    pause: impl AsyncFn(),
) -> Result<Option<NodeId>> {
    let mut asked = Vec::new();
    for (root, node) in brokers {
        let before = root.presence(*node).await?;
        if before.liveness == Liveness::Running {
            root.write_presence(*node, &Presence { liveness: Liveness::Asked, ..before.clone() })
                .await?;
        }
        asked.extend((before.liveness != Liveness::Stopped).then_some((root, *node, before)));
    }
    for round in 1..=TIER_RESPONSE_INTERVALS {
        if asked.is_empty() {
            break;
        }
        pause().await;
        for (root, node, before) in std::mem::take(&mut asked) {
            let now = root.presence(node).await?;
            if now.liveness == Liveness::Stopped {
                continue;
            }
            if now.responses != before.responses {
                return Ok(Some(node));
            }
            if round == TIER_RESPONSE_INTERVALS {
                root.write_presence(node, &Presence { liveness: Liveness::Stopped, ..now }).await?;
            }
            asked.push((root, node, before));
        }
    }
    Ok(None)
}

/// Looks for a running cluster that owns `backup` or its `topics`, other than the one whose backup
/// is `own`. Returns the sign of life. `pause` must wait for about the time that it is given.
///
/// # Errors
/// The store does not respond, or refuses to take the question.
pub async fn find_living_owner(
    bucket: &Rc<dyn Bucket>,
    backup: &Backup,
    topics: impl Fn(&str) -> bool,
    (own, now_ms): (&str, i64),
    pause: impl AsyncFn(Duration),
) -> Result<Option<String>> {
    let topics = backup.topics().filter(|it| topics(&it.name));
    let folders = topics.flat_map(|topic| Folder::of_topic(bucket, topic));
    let folders: Vec<_> = folders.map(|(folder, _)| folder).collect();
    let read = async |folder: Folder| {
        let found = if_intact(folder.find_manifest().await)?.flatten();
        Ok(found.map(|it| *it.0.writer()).filter(|it| TierId::parse(own) != Some(it.owner)))
    };
    let writers = for_each(folders.clone(), read).await?;
    let owners = writers.iter().flatten().map(|it| it.owner).chain([backup.root().id]);
    let mut brokers = Vec::new();
    for root in owners.collect::<BTreeSet<_>>().into_iter().map(|id| Root::new(bucket, id)) {
        brokers.extend(root.nodes().await?.into_iter().map(|node| (root.clone(), node)));
    }
    if !brokers.is_empty()
        && let Some(node) = ask(&brokers, async || pause(TIER_CHECK_INTERVAL).await).await?
    {
        return Ok(Some(format!("its broker {} has responded", node.0)));
    }
    // The brokers of release 0.3.0 have no objects, so only their uploads show them.
    if writers.iter().flatten().any(|it| it.written_ms.abs_diff(now_ms) < RECENT_MS) {
        pause(TIER_CHECK_INTERVAL * TIER_RESPONSE_INTERVALS).await;
        if for_each(folders, read).await? != writers {
            return Ok(Some("it has just changed a manifest".to_owned()));
        }
    }
    Ok(None)
}
