//! What tiered storage keeps in a bucket, and the operations on it that need no partition.
//!
//! docs/design/format-bucket.md has the bytes, and docs/design/tiered-storage.md the safety rules
//! that comments refer to by number. This module knows no shard and no clock.
//!
//! | part | contents |
//! |---|---|
//! | `name`, `manifest`, `index`, `state` | the objects of a partition and their encodings |
//! | `part` | building parts from batches |
//! | `folder` | reading, claiming and sweeping a partition's folder |
//! | `inspect`, `repair` | comparing a manifest with its objects, and rebuilding or taking it |
//! | `backup`, `presence` | the metadata backup, and who runs with it |
//! | `check`, `verify`, `survey` | testing a store, its objects, and what a restore would bring |
//! | `outline` | a manifest as the simulator's store sees it |
//!
//! Errors have three kinds. `Retry` is an outage or a lost race. `Corrupt` is a corrupt or missing
//! object. `Fenced` means that another leader or cluster has taken over.

mod backup;
mod check;
mod folder;
mod index;
mod inspect;
mod manifest;
mod name;
#[cfg(feature = "fake-io")]
mod outline;
mod part;
mod presence;
mod repair;
mod state;
mod survey;
#[cfg(test)]
mod tests;
mod verify;

#[cfg(feature = "fake-io")]
pub use self::outline::Outline;
pub(crate) use self::{
    backup::{Age, Root},
    check::clean_up_check,
    folder::{Claimed, Folder, empty_folder, for_each},
    index::{Block, Index, batches_of},
    manifest::{Manifest, Range},
    name::{Name, ObjectKind, RangeId},
    part::PartBuilder,
    presence::{Liveness, Presence, ask},
    repair::Lineage,
    state::EndState,
};
pub use self::{
    backup::{Backup, backups},
    check::{check, check_part},
    presence::find_living_owner,
    repair::{RebuildOptions, Rebuilt, rebuild},
    survey::{TopicSurvey, survey},
    verify::{Verification, verify},
};
