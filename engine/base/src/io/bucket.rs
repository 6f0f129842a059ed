//! An object store as a trait, so that a simulator can replace it.

use std::{fmt, ops::Range};

use super::{buf::Slice, link::LocalFuture};

/// The pending result of a request. Every request ends within a time limit.
pub type Pending<T> = LocalFuture<'static, Result<T, BucketError>>;

/// The objects under one prefix of a bucket. Keys are relative to it and use `/` as a separator.
///
/// A write or a deletion that has failed may have taken effect, or may do so later.
pub trait Bucket {
    /// Reads an object or a part of it. A result that is longer than `max_bytes` is an error.
    fn get(&self, key: &str, range: Option<Range<u64>>, max_bytes: usize) -> Pending<Object>;

    /// Writes a whole object durably if `condition` holds, and returns its new version.
    fn put(&self, key: &str, bytes: Vec<u8>, condition: Condition) -> Pending<Version>;

    /// The first objects of `folder` and its subfolders whose keys sort after `after`.
    fn list(&self, folder: &str, after: Option<&str>) -> Pending<Page>;

    /// The names of the top-level folders.
    fn folders(&self) -> Pending<Vec<String>>;

    /// Deletes an object. It succeeds if there is none.
    fn delete(&self, key: &str) -> Pending<()>;
}

/// An ETag. Equal contents may have equal versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(String);

impl Version {
    /// The version that a store calls `tag`.
    #[must_use]
    pub fn new(tag: String) -> Self {
        Self(tag)
    }

    /// The store's name for it.
    #[must_use]
    pub fn tag(&self) -> &str {
        &self.0
    }
}

/// The bytes that were read, and the version of their object.
pub type Object = (Slice, Version);

/// Keys with their sizes in bytes, ascending by key, and whether more follow.
pub type Page = (Vec<(String, u64)>, bool);

/// When a write takes effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Always.
    None,
    /// If there is no such object (`If-None-Match`).
    Absent,
    /// If the object has this version (`If-Match`).
    Unchanged(Version),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketError {
    /// There is no such object.
    Missing,
    /// The object is shorter than the range, or longer than the limit.
    WrongSize,
    /// The condition did not hold. A retried write can conflict with itself.
    Conflict,
    /// The store did not respond, or refused the request. The text has no credentials.
    Failed(String),
}

impl fmt::Display for BucketError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Missing => "the object is missing",
            Self::WrongSize => "the object has the wrong size",
            Self::Conflict => "another write came first",
            Self::Failed(text) => text,
        })
    }
}

impl std::error::Error for BucketError {}
