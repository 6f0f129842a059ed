//! A manifest as a simulated store sees it, so that the store can check the safety rules.

use super::{
    manifest::{Manifest, Range},
    name::{MANIFEST, ObjectKind},
    part,
};
use crate::types::Offset;

/// What a manifest says.
#[derive(Clone, Debug, Default)]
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
    /// The same for a manifest that may have pages. `object` returns the bytes for a key.
    #[must_use]
    pub fn with_pages<'a>(
        key: &str,
        bytes: &[u8],
        object: impl Fn(&str) -> Option<&'a [u8]>,
    ) -> Option<Self> {
        let folder = key.strip_suffix(MANIFEST)?.strip_suffix('/')?;
        let (mut manifest, mut names) = (Manifest::decode(bytes, folder)?, Vec::new());
        while let Some(name) = manifest.first_page().map(Range::index_name) {
            let key = format!("{folder}/{name}");
            manifest.replace(Manifest::decode(object(&key)?, &key)?.ranges());
            names.push(name);
        }
        names.extend(manifest.ranges().iter().flat_map(Range::objects).chain(manifest.state()));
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
