//! What templates and replies need of schemas. The benchmark itself knows no format.

use std::{fmt::Debug, sync::Arc};

use millrace_client::registry::Frame;
use serde::{Deserialize, Serialize};

/// A step into a record as JSON: an object's key, or `None` for an array's item.
pub type Step = Option<String>;

/// Where the schema registries of a load are. No URL has a login.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RegistryUrls {
    /// That of the records.
    pub of_records: Option<String>,
    /// That of the replies, if they have their own.
    pub of_replies: Option<String>,
}

/// How a worker gets to the registries of a load.
pub trait Registries: Send + Sync {
    /// The runner's registries, with the worker's own logins. They are not contacted yet.
    ///
    /// # Errors
    /// If a URL or the worker's settings are invalid.
    fn open(&self, urls: &RegistryUrls) -> Result<Arc<dyn Schemas>, String>;
}

/// The formats, and perhaps a schema registry. Each error is a clause for a person.
pub trait Schemas: Debug + Send + Sync {
    /// The schema `SUBJECT` or `SUBJECT:VERSION`, and with Protobuf its `message`.
    ///
    /// # Errors
    /// If the registry cannot be reached or lacks it.
    fn encoder(&self, subject: &str, message: Option<&str>) -> Result<Box<dyn Encoder>, String>;

    /// The schema in the first of `files`, which uses the later ones. Each is a path and a text.
    /// Its records start with `id`, or are plain without one.
    ///
    /// # Errors
    /// If it is no valid schema.
    fn encoder_of_files(
        &self,
        files: &[(String, String)],
        message: Option<&str>,
        id: Option<i32>,
    ) -> Result<Box<dyn Encoder>, String>;

    /// A key or a value as JSON.
    ///
    /// # Errors
    /// If its schema is unknown or does not fit. The error quotes nothing of the record.
    fn decode(&self, frame: &Frame<'_>) -> Result<String, String>;

    /// Where its registries are.
    fn urls(&self) -> RegistryUrls;
}

/// One schema.
pub trait Encoder: Debug + Send + Sync {
    /// The key or value for `json`, after the schema's ID if it has one. A record of a JSON Schema
    /// is `json` itself, so it is compared with the schema only if it `is_validated`.
    ///
    /// # Errors
    /// If `json` does not fit the schema.
    fn encode(&self, json: &str, is_validated: bool) -> Result<Vec<u8>, String>;

    /// The inverse, of the bytes after the ID.
    ///
    /// # Errors
    /// If they do not fit the schema. The error quotes nothing of them.
    fn decode(&self, data: &[u8]) -> Result<String, String>;

    /// Whether the field at `path` takes the value `json`.
    ///
    /// # Errors
    /// If it certainly does not. `false` may also mean that the rest of the record decides.
    fn takes(&self, path: &[Step], json: &str) -> Result<bool, String>;

    /// A valid record as JSON, made from the numbers of `random`.
    ///
    /// # Errors
    /// If no valid record was found.
    fn invent(&self, random: &mut dyn FnMut() -> u64) -> Result<String, String>;
}
