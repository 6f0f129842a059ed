//! `millrace tier`: tests a store, checks a bucket, and restores a cluster from it.

mod brokers;
mod check;
mod ownership;
mod rebuild;
mod report;
mod restore;
mod verify;

use std::{path::PathBuf, rc::Rc, time::Duration};

use clap::{Args, Subcommand};
use millrace_engine::{config::TierAction, io::bucket::Bucket, text::utc};
use millrace_net::bucket::Store;

use crate::{
    failure::{Failure, Outcome},
    groups::now_ms,
    serve::Settings,
};

#[derive(Debug, Subcommand)]
pub(crate) enum Tier {
    Check(check::Check),
    Verify(verify::Verify),
    Restore(Box<restore::Restore>),
    Rebuild(rebuild::Rebuild),
    /// Make this cluster the owner of its bucket again
    ///
    /// It undoes a restore's take-over, and lets a cluster go on from an older copy of its disks.
    /// Any other cluster is locked out of these topics, and the records that a restored cluster has
    /// added to them are left out. No object with records is deleted.
    TakeBack(Box<ownership::Ownership>),
    /// Give up the records that are only in the old bucket, and begin with the brokers' present one
    ///
    /// The tiered topics upload their local logs into new folders. The old folders are kept.
    StartOver(Box<ownership::Ownership>),
}

impl Tier {
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Check(command) => command.run(),
            Self::Verify(command) => command.run(),
            Self::Restore(command) => command.run(),
            Self::Rebuild(command) => command.run(),
            Self::TakeBack(command) => command.run(TierAction::TakeBack),
            Self::StartOver(command) => command.run(TierAction::StartOver),
        }
    }
}

/// The bucket, by the same settings as a broker takes it.
#[derive(Debug, Args)]
struct BucketSettings {
    /// A broker's settings file, for its millrace.tier.* settings
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override one setting, such as millrace.tier.url=s3://BUCKET; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Also read settings from KAFKA_* environment variables, as Kafka's container image does
    #[arg(long)]
    kafka_env: bool,
}

/// A store that a command has opened.
struct Opened {
    url: String,
    endpoint: Option<String>,
    store: Store,
    bucket: Rc<dyn Bucket>,
}

impl BucketSettings {
    fn open(&self) -> Outcome<Opened> {
        let config = Settings::of(self.config.clone(), self.set.clone(), self.kafka_env).load()?;
        let tier = config.tier().ok_or_else(|| {
            Failure::line(
                "millrace.tier.url is not set; pass a broker's file with --config, or use --set",
            )
        })?;
        let store = Store::open(tier)?;
        Ok(Opened {
            url: tier.url.clone(),
            endpoint: tier.endpoint.clone(),
            bucket: Rc::new(store.clone()),
            store,
        })
    }
}

impl Opened {
    /// Waits for `work`, and names the bucket in its error.
    fn wait<T>(&self, work: impl Future<Output = millrace_engine::error::Result<T>>) -> Outcome<T> {
        let outcome = self.store.block_on(Box::pin(work));
        outcome.map_err(|error| Failure::line(format!("{}: {error}", self.url)))
    }
}

/// A time in ms since the Unix epoch, in UTC.
fn time_text(ms: i64) -> String {
    format!("{:.0}", utc(Duration::from_millis(ms.max(0).unsigned_abs())))
}
