//! Checks a schema against its draft, and records against the schema.

use std::error::Error;

use boon::{CompileError, Compiler, Draft, SchemaIndex, Schemas, UrlLoader, ValidationError};
use serde_json::{Value, json};

use super::{documents::Documents, invent::Inventor};
use crate::{Result, Source, Step, invention::Dice, json_text};

/// What relative references start from. Nothing is ever fetched.
const BASE: &str = "schema://registry/";

/// How often a record is invented before the schema counts as too strict. The later half of the
/// attempts has no optional properties.
const ATTEMPTS: usize = 200;

pub(crate) struct Codec {
    documents: Documents,
    schemas: Schemas,
    root: SchemaIndex,
}

/// It replaces the library's own loader, which opens files.
struct References(Documents);

impl UrlLoader for References {
    fn load(&self, url: &str) -> std::result::Result<Value, Box<dyn Error>> {
        let decoded = percent_encoding::percent_decode_str(url).decode_utf8_lossy();
        Ok(self
            .0
            .named(url)
            .or_else(|| self.0.named(&decoded))
            .ok_or("it is no reference")?
            .clone())
    }
}

impl Codec {
    pub(crate) fn new(source: &Source) -> Result<Self> {
        let mut documents = Documents::new(source)?;
        for document in documents.values_mut() {
            let is_unknown =
                |it: &Value| it.as_str().is_some_and(|it| Draft::from_url(it).is_none());
            if let Some(object) =
                document.as_object_mut().filter(|it| it.get("$schema").is_some_and(is_unknown))
            {
                object.remove("$schema");
            }
            drop_unusable_patterns(document);
        }
        Self::compile(documents).map_err(|error| match *error {
            CompileError::LoadUrlError { url, .. } => {
                format!(
                    "$ref {} is not in the schema or its references",
                    url.trim_start_matches(BASE)
                )
            }
            other => one_line(&format!("{other:#}")),
        })
    }

    fn compile(documents: Documents) -> std::result::Result<Self, Box<CompileError>> {
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        compiler.set_default_draft(Draft::V7);
        compiler.add_resource(BASE, documents.root().value.clone())?;
        compiler.use_loader(Box::new(References(documents.clone())));
        Ok(Self { root: compiler.compile(BASE, &mut schemas)?, schemas, documents })
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        let mut refusal = String::new();
        for attempt in 0..ATTEMPTS {
            dice.reset();
            let mut inventor = Inventor { dice, has_optional: attempt < ATTEMPTS / 2 };
            let value = inventor.value(vec![self.documents.root()], 0)?;
            match self.schemas.validate(&value, self.root) {
                Ok(()) => return Ok(value.to_string()),
                Err(error) => refusal = one_line(&error.to_string()),
            }
        }
        Err(format!("no valid record could be generated ({refusal})"))
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        let value = json_text::parse(json)?;
        self.schemas.validate(&value, self.root).map_err(|error| one_line(&error.to_string()))?;
        Ok(json_text::minify(json).into())
    }

    /// Errors above the field, such as those about its missing neighbours, do not count.
    pub(crate) fn takes(&self, path: &[Step], json: &str) -> bool {
        fn reaches(error: &ValidationError<'_, '_>, depth: usize) -> bool {
            error.instance_location.tokens.len() >= depth
                || error.causes.iter().any(|it| reaches(it, depth))
        }
        json_text::parse(&json_text::nested(path, json)).is_ok_and(|value| {
            !self.schemas.validate(&value, self.root).is_err_and(|it| reaches(&it, path.len()))
        })
    }
}

/// The library lists its causes on lines that begin with a dash, after a general one.
fn one_line(text: &str) -> String {
    let causes = text.lines().filter_map(|line| line.trim_start().strip_prefix("- "));
    let causes = Vec::from_iter(causes.take(5)).join("; ");
    if causes.is_empty() { text.replace(BASE, "") } else { causes }
}

/// The library has no look-around and no back-references, which other validators have.
fn is_usable(pattern: &str) -> bool {
    let source = Source::new("JSON", &json!({ "pattern": pattern }).to_string());
    Documents::new(&source).is_ok_and(|it| Codec::compile(it).is_ok())
}

fn drop_unusable_patterns(schema: &mut Value) {
    if let Some(items) = schema.as_array_mut() {
        return items.iter_mut().for_each(drop_unusable_patterns);
    }
    let Some(object) = schema.as_object_mut() else { return };
    if object.get("pattern").and_then(Value::as_str).is_some_and(|it| !is_usable(it)) {
        object.remove("pattern");
    }
    if let Some(patterns) = object.get_mut("patternProperties").and_then(Value::as_object_mut) {
        let count = patterns.len();
        patterns.retain(|pattern, _| is_usable(pattern));
        if patterns.len() < count {
            object.remove("additionalProperties");
        }
    }
    for (keyword, value) in object {
        match (keyword.as_str(), value) {
            ("const" | "enum" | "default" | "examples", _) => {}
            ("properties" | "definitions" | "$defs", Value::Object(named)) => {
                named.values_mut().for_each(drop_unusable_patterns);
            }
            (_, value) => drop_unusable_patterns(value),
        }
    }
}
