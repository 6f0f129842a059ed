//! Strays: partition directories that belong to no topic in the metadata. As in Kafka, they are
//! renamed to `<topic>-<partition>.<topic id>-stray` and kept. A stray gets its name back if its
//! topic returns, for example after the metadata log is restored from a backup.
//!
//! Missing metadata does not prove that a topic was deleted. A node deletes a directory here only
//! if it has seen the record that deleted the topic. A single node must also still list the topic's
//! partitions, which shows that the deletion was interrupted, and that nobody has put them back.

use std::path::Path;

use super::{
    Directories,
    identity::{self, Found},
};
use crate::{
    error::{Error, Result},
    io::{Disk, Env},
    limits::STRAYS_NAMED_MAX,
    log::{delete_directory, inspect::partition_named, stray_name},
    meta::Image,
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// Whether `name` is a partition's directory that no partition of `image` would have. Those of
/// partitions that there are their owners look at.
pub(super) fn is_unclaimed(image: &Image, name: &str) -> bool {
    let Some((topic, index)) = partition_named(name) else { return false };
    image.topic(topic).and_then(|topic| topic.partition(PartitionIndex(index))).is_none()
}

impl<E: Env> Directories<E> {
    /// Puts the directory `name` out of the way of the partition of that name: it is `topic`'s.
    pub(super) async fn set_aside(&self, at: usize, name: &str, topic: TopicId) -> Result<()> {
        let directory = &self.context.directories()[at];
        let path = directory.path.join(name);
        if self.is_deleted(topic) {
            return self.delete_stray(at, &path).await;
        }
        let aside = directory.path.join(stray_name(name, topic));
        crate::notice!(
            "millrace: {} belongs to another topic with the same name; renaming it to {}; see \
             `millrace log set-aside`",
            path.display(),
            aside.display()
        );
        rename(&directory.disk, &path, &aside).await
    }

    fn is_deleted(&self, topic: TopicId) -> bool {
        let image = self.context.image().clone();
        image.has_deleted(topic) && (image.is_replicated() || self.list.has_topic(topic))
    }

    async fn delete_stray(&self, at: usize, path: &Path) -> Result<()> {
        let deleted = delete_directory(&self.context.directories()[at].volume, path).await;
        deleted.map_err(|error| Error::from_io(&path.display().to_string(), &error))
    }

    /// Gives the partition `name` the directory back that was set aside, if there is one; one that
    /// it has moved from only where there is no other. Returns whether it did.
    pub(super) async fn take_back(&self, name: &str, partition: TopicPartition) -> Result<bool> {
        let aside = stray_name(name, partition.topic);
        let mut location = None;
        for (at, directory) in self.context.directories().iter().enumerate() {
            if !self.may_lie_in(at, partition) {
                continue;
            }
            match identity::find(&directory.disk, &directory.path.join(&aside)).await? {
                Found::Identified(topic) if topic == partition.topic => {
                    location = Some(at);
                    break;
                }
                found if found.topic() == Some(partition.topic) => location = location.or(Some(at)),
                _ => {}
            }
        }
        let Some(at) = location else { return Ok(false) };
        let directory = &self.context.directories()[at];
        let (path, aside) = (directory.path.join(name), directory.path.join(&aside));
        self.clear_destination(at, name, partition).await?;
        rename(&directory.disk, &aside, &path).await?;
        crate::notice!(info: "millrace: renamed the stray directory {} back to {}, because its \
                              topic is in the metadata", aside.display(), path.display());
        Ok(true)
    }

    /// Sets aside what topics have left, among `names` in a log directory, that the image does not
    /// know: a deletion that ended between its record and the renaming of the directories. One
    /// line for all.
    pub(super) async fn set_strays_aside(&self, at: usize, names: Vec<String>) {
        let strays = self.move_strays(at, names).await;
        if strays.is_empty() {
            return;
        }
        let named = strays.iter().take(STRAYS_NAMED_MAX).map(String::as_str);
        let named = named.collect::<Vec<_>>().join(", ");
        let more = if strays.len() > STRAYS_NAMED_MAX { ", ..." } else { "" };
        crate::notice!(
            "millrace: {}: {} partition directories belong to no known topic and were renamed to \
             end in -stray: {named}{more}; see `millrace log set-aside`",
            self.context.directories()[at].path.display(),
            strays.len()
        );
    }

    async fn move_strays(&self, at: usize, names: Vec<String>) -> Vec<String> {
        let (directory, image) = (&self.context.directories()[at], self.context.image().clone());
        let mut strays = Vec::new();
        for name in names.into_iter().filter(|name| is_unclaimed(&image, name)) {
            let path = directory.path.join(&name);
            // A known topic can lack the partition, if the metadata has gone back.
            let named = partition_named(&name).map(|(topic, _)| topic);
            let moved = match identity::find(&directory.disk, &path).await {
                Ok(Found::Identified(topic) | Found::Moved(topic, _))
                    if image.topic_by_id(topic).is_none_or(|it| Some(&*it.name) == named) =>
                {
                    if self.is_deleted(topic) && self.delete_stray(at, &path).await.is_ok() {
                        continue;
                    }
                    let aside = directory.path.join(stray_name(&name, topic));
                    rename(&directory.disk, &path, &aside).await
                }
                Ok(_) => continue,
                Err(error) if error.os_code() == Some(libc::ENOTDIR) => continue,
                Err(error) => Err(error),
            };
            match moved {
                Ok(()) => strays.push(name),
                Err(error) => {
                    crate::notice!(
                        "millrace: cannot set aside {}, which belongs to no known topic: {error}",
                        path.display()
                    )
                }
            }
        }
        strays
    }
}

/// Renames a directory within its log directory, durably.
pub(in crate::shard) async fn rename<D: Disk>(disk: &D, from: &Path, to: &Path) -> Result<()> {
    let failed = |error| Error::from_io(&from.display().to_string(), &error);
    disk.rename(from, to).await.map_err(failed)?;
    let parent = to.parent().expect("a partition's directory lies in a log directory");
    disk.sync_dir(parent).await.map_err(failed)
}
