//! `millrace schemas register` and `check`: a schema from a file.

use std::path::PathBuf;

use clap::{Args, builder::NonEmptyStringValueParser};
use millrace_engine::text::{FileKind, has_extension};
use millrace_net::client::registry::escape;
use serde_json::{Value, json};

use super::{Named, Registry, address::Address, context::beside, print_line, registry::items};
use crate::{
    failure::{Failure, Outcome},
    settings,
};

/// The extensions of files, with their types.
const TYPES: [(&str, &str); 3] = [("avsc", "AVRO"), ("proto", "PROTOBUF"), ("json", "JSON")];

/// A schema for a subject.
#[derive(Debug, Args)]
pub(crate) struct Submit {
    #[command(flatten)]
    address: Address,
    /// Subject, such as orders-value for the values of the topic orders
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    subject: String,
    /// File with the schema
    file: PathBuf,
    /// Type of the schema [default: by the file's extension: .avsc, .proto or .json]
    #[arg(long = "type", value_name = "TYPE")]
    #[arg(value_parser = ["avro", "protobuf", "json"], ignore_case = true)]
    kind: Option<String>,
    /// A schema that this one uses, under the name of its type, import or $ref; may be repeated
    #[arg(long, value_name = "NAME=SUBJECT[:VERSION]")]
    reference: Vec<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Submit {
    pub(crate) fn register(&self) -> Outcome {
        let (mut registry, path) =
            (self.address.connect()?, format!("/subjects/{}", escape(&self.subject)));
        let body = self.body(&mut registry)?;
        let mut found = registry.call("POST", &format!("{path}/versions"), &body)?;
        if found["version"].is_null() {
            found = registry.call("POST", &path, &body)?;
        }
        let (subject, id, version) = (&self.subject, &found["id"], &found["version"]);
        match self.json {
            true => super::print_json(&json!({ "subject": subject, "version": version, "id": id })),
            false => print_line(&format!("Version {version} of {subject} has the ID {id}.")),
        }
    }

    pub(crate) fn check(&self) -> Outcome {
        let (mut registry, subject) = (self.address.connect()?, &self.subject);
        let body = self.body(&mut registry)?;
        let path = format!("/compatibility/subjects/{}/versions", escape(subject));
        let result = match registry.ask("POST", &format!("{path}?verbose=true"), &body)? {
            // Not every registry has that path.
            Err(it) if matches!(it.status, 404 | 405) => {
                registry.call("POST", &format!("{path}/latest?verbose=true"), &body)?
            }
            result => result?,
        };
        let is_compatible = result["is_compatible"] == true;
        let versions = format!("/subjects/{}/versions", escape(subject));
        if is_compatible && registry.find(&versions)?.is_none() {
            millrace_engine::notice!("millrace: the subject {subject:?} has no version yet");
        }
        let problems = items(&result["messages"]);
        let printed = match (self.json, is_compatible) {
            (true, _) => {
                super::print_json(&json!({ "compatible": is_compatible, "problems": problems }))
            }
            (false, true) => print_line(&format!("The schema is compatible with {subject}.")),
            (false, false) => problems.iter().filter_map(Value::as_str).try_for_each(print_line),
        };
        if is_compatible {
            printed
        } else {
            Err(Failure::line(format!("the schema is not compatible with {subject}")))
        }
    }

    fn body(&self, registry: &mut Registry) -> Outcome<Value> {
        let text = settings::read_text("schema", &self.file, FileKind::Json)?;
        let mut references = Vec::new();
        for reference in &self.reference {
            let wrong = || {
                Failure::line(format!("--reference {reference}: expected NAME=SUBJECT[:VERSION]"))
            };
            let (name, target) = reference.split_once('=').ok_or_else(wrong)?;
            let target: Named = target.parse().map_err(|_| wrong())?;
            let meant = Named { subject: beside(&self.subject, &target.subject), ..target };
            let found = registry.get(&meant.path())?;
            // A reference does not follow an alias.
            let subject = found["subject"].as_str().filter(|it| *it != meant.subject);
            let subject = subject.unwrap_or(&target.subject);
            references
                .push(json!({ "name": name, "subject": subject, "version": found["version"] }));
        }
        Ok(json!({ "schemaType": self.type_of(&text)?, "schema": text, "references": references }))
    }

    fn type_of(&self, text: &str) -> Outcome<String> {
        if let Some(kind) = &self.kind {
            return Ok(kind.to_ascii_uppercase());
        }
        let json = serde_json::from_str::<Value>(text).unwrap_or_default();
        match TYPES.iter().find(|it| has_extension(&self.file, it.0)).map(|it| it.1) {
            Some("JSON") if json["type"] == "record" => Ok("AVRO".to_owned()),
            // As a JSON Schema, it would accept every record.
            Some("JSON") if json["schema"].is_string() => Err(Failure::line(format!(
                "{} is a registry's message with a schema inside; save only the text of its field \
                 \"schema\", which `millrace schemas get` prints without --json",
                self.file.display()
            ))),
            Some(kind) => Ok(kind.to_owned()),
            None => Err(Failure::line(format!(
                "the name {} tells no type; pass --type avro, protobuf or json",
                self.file.display()
            ))),
        }
    }
}
