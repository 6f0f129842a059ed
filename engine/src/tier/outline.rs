//! A manifest as a simulated store sees it, so that the store can check the safety rules.

use super::{
    manifest::{Manifest, Range},
    name::{MANIFEST, ObjectKind},
    part,
};
use crate::types::Offset;

/// What a manifest says.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outline {
    /// The number of claims so far.
    pub term: u32,
    /// The first offset that clients may read.
    pub start: Offset,
    /// The offset after the last uploaded one.
    pub end: Offset,
    /// The keys of all objects that it lists.
    pub objects: Vec<String>,
    /// The keys of its parts, in the order of their offsets.
    pub parts: Vec<String>,
}

impl Outline {
    /// `None` unless `bytes` are a valid manifest for `key`.
    #[must_use]
    pub fn of(key: &str, bytes: &[u8]) -> Option<Self> {
        let folder = key.strip_suffix(MANIFEST)?.strip_suffix('/')?;
        let manifest = Manifest::decode(bytes, folder)?;
        let names = manifest.ranges().iter().flat_map(Range::objects).chain(manifest.state());
        let names: Vec<_> = names.collect();
        let key_of = |name| format!("{folder}/{name}");
        Some(Self {
            term: manifest.writer().term,
            start: manifest.start(),
            end: manifest.end(),
            objects: names.iter().map(key_of).collect(),
            parts: names.iter().filter(|it| it.kind == ObjectKind::Part).map(key_of).collect(),
        })
    }

    /// The batches of a part. `None` if the part is corrupt.
    #[must_use]
    pub fn batches_in(part: &[u8]) -> Option<&[u8]> {
        part::FORMAT.decode(part)
    }
}
