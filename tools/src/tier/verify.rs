//! `millrace tier verify`.

use clap::Args;
use millrace_engine::tier::{self, Verification};

use super::BucketSettings;
use crate::{
    cluster::counted,
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

/// Check that the bucket has every object that its manifests list
///
/// It changes nothing, and the cluster may be running. The exit code is 1 if an object is missing
/// or corrupt, or a manifest is older than its objects. Orphans, which the next leader deletes,
/// objects that are kept without a manifest, and unknown folders are only listed.
#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    bucket: BucketSettings,
    /// Also download all records and verify their checksums
    #[arg(long)]
    checksums: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Verify {
    pub(crate) fn run(self) -> Outcome {
        let opened = self.bucket.open()?;
        let listed = opened.wait(tier::backups(&opened.bucket))?;
        if listed.is_empty() {
            return Err(Failure::line(format!(
                "{} has no metadata of any cluster; check millrace.tier.url",
                opened.url
            )));
        }
        let backups: Vec<_> = listed.iter().flatten().cloned().collect();
        let mut found = opened.wait(tier::verify(&opened.bucket, &backups, self.checksums))?;
        found.faults.extend(listed.iter().filter_map(|it| Some(it.as_ref().err()?.to_string())));
        let printed = if self.json { json(&found).print() } else { print(&found) };
        match found.faults.len() {
            0 => printed,
            count => Err(Failure::line(format!(
                "{} has {}; see \"Faults\" in docs/tiered-storage.md",
                opened.url,
                counted(count, "missing or corrupt object")
            ))),
        }
    }
}

fn json(found: &Verification) -> Json {
    Json::Object(vec![
        ("partitions", found.partitions.into()),
        ("objects", found.objects.into()),
        ("bytes", found.bytes.into()),
        ("faults", found.faults[..].into()),
        ("orphans", found.orphans[..].into()),
        ("unexplained", found.unexplained[..].into()),
        ("pending_objects", found.pending_objects.into()),
        ("deleted_folders", found.deleted_folders[..].into()),
        ("unknown_folders", found.unknown_folders[..].into()),
    ])
}

fn print(found: &Verification) -> Outcome {
    let mut output = Output::new();
    for (label, lines) in [
        ("Fault", &found.faults),
        ("Orphan", &found.orphans),
        ("Kept", &found.unexplained),
        ("Being deleted", &found.deleted_folders),
        ("Unknown folder", &found.unknown_folders),
    ] {
        lines.iter().try_for_each(|line| output.escaped_line(&format!("{label}: {line}")))?;
    }
    output.line(&format!(
        "Partitions: {}. Objects: {}, with {} bytes of records. Missing or corrupt: {}. Orphans: \
         {}. Being uploaded or deleted: {}.",
        found.partitions,
        found.objects,
        found.bytes,
        found.faults.len(),
        found.orphans.len(),
        found.pending_objects
    ))?;
    output.flush()
}
