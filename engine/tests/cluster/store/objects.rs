//! The contents of the store, and the rules that each write and deletion must keep.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    ops::{Bound, Range},
};

use millrace_engine::{
    io::{
        bucket::{BucketError, Condition, Object, Page, Version},
        buf::{Chain, Slice},
    },
    tier::Outline,
};

use crate::tiers::PASSING_TOPIC;

/// A manifest that was written, with all batches that it lists.
#[derive(Clone, Default)]
pub(crate) struct Upload {
    pub folder: String,
    pub manifest: Outline,
    pub batches: Chain,
}

#[derive(Clone, Default)]
pub(crate) struct Objects {
    page_keys: usize,
    current: BTreeMap<String, Object>,
    /// The version of each immutable object that was ever written.
    written: BTreeMap<String, Version>,
    /// The current manifest of each folder.
    manifests: BTreeMap<String, Outline>,
    uploads: Vec<Upload>,
    violation: Option<String>,
}

/// As in S3, equal contents have equal versions.
fn version_of(bytes: &[u8]) -> Version {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    Version::new(hasher.finish().to_string())
}

impl Objects {
    pub(crate) fn new(page_keys: usize) -> Self {
        Self { page_keys, ..Self::default() }
    }

    pub(crate) fn verdict(&self) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn take_uploads(&mut self) -> Vec<Upload> {
        std::mem::take(&mut self.uploads)
    }

    fn require(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.violation.get_or_insert_with(violation);
        }
    }

    pub(crate) fn get(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        max_bytes: usize,
    ) -> Result<Object, BucketError> {
        let (bytes, version) = self.current.get(key).ok_or(BucketError::Missing)?;
        let index = |at| usize::try_from(at).expect("small");
        let range = range.map_or(0..bytes.len(), |it| index(it.start)..index(it.end));
        match range.end <= bytes.len() && range.len() <= max_bytes {
            true => Ok((bytes.sub(range), version.clone())),
            false => Err(BucketError::WrongSize),
        }
    }

    pub(crate) fn put(
        &mut self,
        key: String,
        bytes: &[u8],
        condition: &Condition,
    ) -> Result<Version, BucketError> {
        let (before, version) = (self.current.get(&key).map(|it| &it.1), version_of(bytes));
        match condition {
            Condition::Absent if before.is_some() => return Err(BucketError::Conflict),
            Condition::Unchanged(it) if before != Some(it) => return Err(BucketError::Conflict),
            _ => {}
        }
        if let Some(folder) = key.strip_suffix("/manifest") {
            match self.outline(&key, bytes) {
                Some(manifest) => self.check_manifest(folder, manifest),
                None => {
                    self.require(false, || format!("tier rule 4: {key} or its page is invalid"))
                }
            }
        } else if [".part", ".index", ".state", ".page"].iter().any(|it| key.ends_with(it)) {
            let is_same = self.written.insert(key.clone(), version.clone());
            let is_same = is_same.is_none_or(|it| it == version);
            self.require(is_same, || format!("tier rule 3: the name {key} is used twice"));
        }
        self.current.insert(key, (Slice::copy_of(bytes), version.clone()));
        Ok(version)
    }

    fn outline(&self, key: &str, bytes: &[u8]) -> Option<Outline> {
        Outline::with_pages(key, bytes, |page| self.current.get(page).map(|it| &*it.0))
    }

    /// The keys and ends of the manifests of the topics whose names begin with `topic`.
    pub(crate) fn manifests_of(&self, topic: &str) -> Vec<(String, i64)> {
        let own = self.manifests.iter().filter(|(folder, _)| folder.starts_with(topic));
        own.map(|(folder, it)| (format!("{folder}/manifest"), it.end.0)).collect()
    }

    /// Puts an object of an `earlier` time back, against all rules.
    pub(crate) fn put_back(&mut self, key: &str, earlier: &Self) {
        self.current.insert(key.to_owned(), earlier.current[key].clone());
    }

    fn check_manifest(&mut self, folder: &str, manifest: Outline) {
        let before = self.manifests.insert(folder.to_owned(), manifest.clone()).unwrap_or_default();
        let [old, new] = [&before, &manifest].map(|it| (it.term, it.start.0, it.end.0));
        self.require(new.0 >= old.0 && new.1 >= old.1 && new.2 >= old.2, || {
            format!("tier rule 2: the term, start and end of {folder} go from {old:?} to {new:?}")
        });
        if let Some(key) = manifest.objects.iter().find(|key| !self.current.contains_key(*key)) {
            return self.require(false, || format!("tier rule 4: {key} is listed but missing"));
        }
        let batches_of = |key| Outline::batches_in(&self.current[key].0).expect("a valid part");
        let batches: Vec<_> = manifest.parts.iter().map(batches_of).collect();
        let batches = Slice::copy_of(&batches.concat()).into();
        self.uploads.push(Upload { folder: folder.to_owned(), manifest, batches });
    }

    pub(crate) fn delete(&mut self, key: &str) {
        let (folder, name) = key.rsplit_once('/').expect("every object is in a folder");
        if name == "manifest" {
            self.manifests.remove(folder);
            self.require(key.starts_with(PASSING_TOPIC), || format!("{key} is deleted"));
        }
        let listed = self.manifests.get(folder).map_or(&[][..], |it| &it.objects);
        let is_listed = listed.iter().any(|it| it == key);
        self.require(!is_listed, || format!("tier rule 4: {key} is listed but deleted"));
        self.current.remove(key);
    }

    pub(crate) fn list(&self, folder: &str, after: Option<String>) -> Page {
        let prefix = format!("{folder}/");
        let from = (Bound::Excluded(after.unwrap_or_else(|| prefix.clone())), Bound::Unbounded);
        let inside = self.current.range(from).take_while(|(key, _)| key.starts_with(&prefix));
        let mut sizes = inside.map(|(key, (bytes, _))| (key.clone(), bytes.len() as u64));
        (sizes.by_ref().take(self.page_keys).collect(), sizes.next().is_some())
    }

    pub(crate) fn folders(&self) -> Vec<String> {
        let folders = self.current.keys().filter_map(|key| key.split('/').next());
        let mut folders: Vec<_> = folders.map(str::to_owned).collect();
        folders.dedup();
        folders
    }
}
