//! `millrace tier rebuild`.

use clap::Args;
use millrace_engine::tier::{self, RebuildOptions};

use super::{BucketSettings, now_ms};
use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// Rebuild the manifests of a topic from its objects, if they are missing, corrupt or out of date
///
/// The cluster may be running, and no object is deleted. Records that were deleted after an old
/// manifest was written come back if their objects are still there.
#[derive(Debug, Args)]
pub(crate) struct Rebuild {
    #[command(flatten)]
    bucket: BucketSettings,
    /// The topic
    #[arg(long, value_name = "TOPIC")]
    topic: String,
    /// Only this partition
    #[arg(long, value_name = "N")]
    partition: Option<i32>,
    /// The ID of the backup, if several have the topic
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// Give up the offsets from the end of the objects to this one, where the leader's log starts
    #[arg(long, value_name = "OFFSET", requires = "partition")]
    #[arg(value_parser = clap::value_parser!(i64).range(0..=i64::MAX / 4))]
    skip_to: Option<i64>,
    /// Print what it would write, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Rebuild {
    pub(crate) fn run(self) -> Outcome {
        let (opened, topic) = (self.bucket.open()?, self.topic.as_str());
        let listed = opened.wait(tier::backups(&opened.bucket))?;
        if let Some(Err(error)) = listed.iter().find(|it| it.is_err() && self.from.is_none()) {
            let ids = Vec::from_iter(listed.iter().flatten().map(tier::Backup::id));
            return Err(Failure::line(format!(
                "{error}; that backup may have {topic:?} too, so choose one with --from: {}",
                ids.join(", ")
            )));
        }
        let mut backups: Vec<_> = listed.into_iter().flatten().collect();
        backups.retain(|it| it.topic_names().any(|name| name == topic));
        backups.retain(|it| self.from.as_ref().is_none_or(|id| it.id() == *id));
        if backups.len() > 1 {
            let ids: Vec<_> = backups.iter().map(tier::Backup::id).collect();
            let text = format!(
                "several backups have {topic:?}; choose one with --from: {}",
                ids.join(", ")
            );
            return Err(Failure::line(text));
        }
        let absent =
            || Failure::line(format!("{} has no such tiered partition of {topic:?}", opened.url));
        let (backup, mut options) =
            (backups.first().ok_or_else(absent)?, RebuildOptions::default());
        (options.skip_to, options.is_dry_run, options.now_ms) =
            (self.skip_to, self.dry_run, now_ms());
        let (mut output, first) = (Output::new(), self.partition.unwrap_or(0));
        // A reader that has gone must not stop the repair.
        let mut printed = Ok(());
        for index in first..=self.partition.unwrap_or(i32::MAX) {
            let rebuilt =
                opened.wait(tier::rebuild(&opened.bucket, backup, (topic, index), &options))?;
            let Some(it) = rebuilt else {
                if index == first {
                    return Err(absent());
                }
                break;
            };
            let state = match (it.is_needed, self.dry_run) {
                (false, _) => "is up to date",
                (true, true) => "would be rebuilt",
                (true, false) => "was rebuilt",
            };
            printed = printed.and(output.escaped_line(&format!(
                "{topic}-{index} {state}. Start: {}. End: {}. Lost offsets: {}.",
                it.start, it.end, it.lost_offsets
            )));
        }
        printed.and_then(|()| output.flush())
    }
}
