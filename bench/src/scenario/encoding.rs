//! The rules of the settings that turn templates into bytes: formats, schemas and tombstones.

use millrace_client::error::Result;

use super::{choices::Format, fields::Scenario, place::Place};
use crate::settings::first_broken;

impl Scenario {
    /// Records have their unique value in `place`, if the load has replies.
    pub(super) fn validate_encoding(&self, place: Option<&Place>) -> Result<()> {
        let is_matched_by_key = place == Some(&Place::Key);
        let is_json = |format| matches!(format, Format::Auto | Format::Json);
        let has_keys = self.has_own_keys() || is_matched_by_key || self.keys > 0;
        first_broken(&[
            (
                self.message.is_empty() || self.has_schema(),
                "--message needs --schema or --schema-file",
            ),
            (
                (self.schema.is_empty() || self.schema_file.is_empty())
                    && (self.key_schema.is_empty() || self.key_schema_file.is_empty()),
                "a key or a value has a schema of the registry and one of a file; remove one",
            ),
            (
                self.reply_schema_file.is_empty() || place.is_some(),
                "--reply-schema-file needs --reply-topic",
            ),
            (
                self.reply_message.is_empty() || !self.reply_schema_file.is_empty(),
                "--reply-message needs --reply-schema-file",
            ),
            (self.schema_id.min(self.key_schema_id) >= 0, "the ID of a schema must be above 0"),
            (
                self.schema_id == 0 || !self.schema_file.is_empty(),
                "--schema-id needs --schema-file",
            ),
            (
                self.key_schema_id == 0 || !self.key_schema_file.is_empty(),
                "--key-schema-id needs --key-schema-file",
            ),
            (
                (is_json(self.key_format) || !self.has_key_schema())
                    && (is_json(self.value_format) || !self.has_schema()),
                "a template with a schema is JSON; remove its --key-format or --value-format",
            ),
            (
                self.key_format == Format::Auto || self.has_own_keys() || is_matched_by_key,
                "--key-format needs --key-template; the keys of --keys are longs already",
            ),
            (
                self.value_format == Format::Auto || self.has_own_values(),
                "--value-format needs --value-template",
            ),
            (
                self.key_format != Format::Int || !is_matched_by_key,
                "an int is too short to match replies by; use a long, or another --match",
            ),
            ((0.0..=1.0).contains(&self.tombstones), "--tombstones must be 0 to 1"),
            (
                self.tombstones == 0.0 || self.has_own_records() && has_keys,
                "--tombstones needs templated records with keys; add --key-template",
            ),
            (
                self.tombstones == 0.0 || !matches!(place, Some(Place::Field(_))),
                "a tombstone has no field to match its reply by; pass --match header:NAME",
            ),
        ])
    }
}
