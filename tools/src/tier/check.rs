//! `millrace tier check`.

use std::hash::{BuildHasher, RandomState};

use clap::Args;
use millrace_engine::tier;

use super::BucketSettings;
use crate::{cluster::counted, failure::Outcome, output::Output};

/// Test a store before its first use
///
/// It writes, reads, lists and deletes a small object and one of the size of a part, and lets three
/// conditional writes race. A store with two winners can lose records. A pass does not prove that
/// it never has two.
#[derive(Debug, Args)]
pub(crate) struct Check {
    #[command(flatten)]
    bucket: BucketSettings,
    /// The number of races
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    races: u32,
}

impl Check {
    pub(crate) fn run(self) -> Outcome {
        let opened = self.bucket.open()?;
        // Some stores create a missing bucket at its first write, which would hide a wrong name.
        if opened.url.starts_with("s3://") {
            opened.wait(tier::backups(&opened.bucket))?;
        }
        opened.wait(tier::check(&*opened.bucket, self.races, RandomState::new().hash_one(0)))?;
        opened.wait(tier::check_part(&*opened.bucket, RandomState::new().hash_one(0)))?;
        let mut output = Output::new();
        output.escaped_line(&format!(
            "{} passed: it stores, lists and deletes objects, serves ranges, and had no second \
             winner in {} of conditional writes.",
            opened.url,
            counted(self.races as usize, "race")
        ))?;
        output.flush()
    }
}
