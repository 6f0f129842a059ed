//! What templates and replies need of a schema registry. The benchmark itself knows no format.

use std::fmt::Debug;

use millrace_client::registry::Frame;

/// A schema registry. Each error is a clause for a person.
pub trait Schemas: Debug + Send + Sync {
    /// The schema `SUBJECT` or `SUBJECT:VERSION`, and with Protobuf its `message`.
    ///
    /// # Errors
    /// If the registry cannot be reached or lacks it.
    fn encoder(&self, subject: &str, message: Option<&str>) -> Result<Box<dyn Encoder>, String>;

    /// A key or a value as JSON.
    ///
    /// # Errors
    /// If its schema is unknown or does not fit. The error quotes nothing of the record.
    fn decode(&self, frame: &Frame<'_>) -> Result<String, String>;
}

/// One schema of a registry.
pub trait Encoder: Debug + Send + Sync {
    /// The key or value for `json`, with the schema's ID in front.
    ///
    /// # Errors
    /// If `json` does not fit the schema.
    fn encode(&self, json: &str) -> Result<Vec<u8>, String>;

    /// A valid record as JSON, made from the numbers of `random`.
    ///
    /// # Errors
    /// If no valid record was found.
    fn invent(&self, random: &mut dyn FnMut() -> u64) -> Result<String, String>;
}
