//! The empty file `<topic ID>.topic` in a partition's directory.
//!
//! If a directory is copied over that of an earlier topic with the same name, `partition.metadata`
//! is replaced, but the earlier topic's segments stay and could be served. So does its marker.

use std::path::Path;

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, OpenMode},
    types::TopicId,
};

const SUFFIX: &str = ".topic";

pub(super) fn name_of(topic: TopicId) -> String {
    format!("{topic}{SUFFIX}")
}

/// Refuses a directory of `topic` that has files of another topic, and marks one that is unmarked.
pub(super) async fn check<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &[String],
    topic: TopicId,
) -> Result<()> {
    let own = name_of(topic);
    if let Some(other) = names.iter().find(|it| it.ends_with(SUFFIX) && **it != own) {
        let text = format!(
            "{} has files of another topic with the same name, so it was probably copied over an \
             older copy; copy it again with `rsync --delete`, or remove {other} from it to serve \
             all its records as this topic's; nothing was changed",
            dir.display()
        );
        return Err(Error::new(Kind::Corrupt, text));
    }
    if !names.contains(&own) {
        let _the_next_startup_tries_again = disk.open(&dir.join(own), OpenMode::Write).await;
    }
    Ok(())
}
