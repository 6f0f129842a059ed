//! The checks that `boon` makes for us: those of formats and of the drafts' own schemas.

use std::sync::OnceLock;

use boon::{Compiler, Draft, SchemaIndex, Schemas, SchemeUrlLoader};
use serde_json::{Value, json};

use super::{pattern::Pattern, value::Json};

/// The formats that are checked up to draft 7. Any other is an annotation.
pub(super) const FORMATS: [&str; 20] = [
    "date",
    "date-time",
    "duration",
    "email",
    "hostname",
    "idn-email",
    "idn-hostname",
    "ipv4",
    "ipv6",
    "iri",
    "iri-reference",
    "json-pointer",
    "period",
    "regex",
    "relative-json-pointer",
    "time",
    "uri",
    "uri-reference",
    "uri-template",
    "uuid",
];

const LOCATION: &str = "schema://library/";

/// A schema of one keyword. It is compiled at its first use.
pub(super) struct Check {
    schema: Value,
    compiled: OnceLock<Option<(Schemas, SchemaIndex)>>,
}

impl Check {
    pub(super) fn new(keyword: &str, value: &str) -> Self {
        Self { schema: json!({ keyword: value }), compiled: OnceLock::new() }
    }

    /// `None` if the library cannot tell, as for a `$ref` to anything but a draft.
    pub(super) fn passes(&self, value: &Json) -> Option<bool> {
        if self.schema["format"] == "regex" {
            // The library would refuse a look-around.
            return Some(Pattern::new(value.as_str()?).is_match("").is_some());
        }
        let (schemas, root) = self.compiled.get_or_init(|| self.compile()).as_ref()?;
        let value = serde_json::from_str(&value.to_string()).ok()?;
        Some(schemas.validate(&value, *root).is_ok())
    }

    fn compile(&self) -> Option<(Schemas, SchemaIndex)> {
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        compiler.set_default_draft(Draft::V7);
        // The default loader opens files, and this one loads nothing.
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.add_resource(LOCATION, self.schema.clone()).ok()?;
        let root = compiler.compile(LOCATION, &mut schemas).ok()?;
        Some((schemas, root))
    }
}
