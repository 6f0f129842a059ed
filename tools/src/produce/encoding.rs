//! The flags with which keys and values are read as JSON, and sent in the format of a schema.

use std::path::Path;

use clap::Args;

use crate::{
    bootstrap::Bootstrap,
    failure::{Failure, Outcome},
    schemas::{Encoder, Named},
};

#[derive(Debug, Args)]
pub(crate) struct Encoding {
    /// Read each value as JSON, and encode it with this schema of the registry
    #[arg(long, value_name = "SUBJECT[:VERSION]")]
    schema: Option<Named>,
    /// The same for each key
    #[arg(long, value_name = "SUBJECT[:VERSION]")]
    key_schema: Option<Named>,
    /// The message of a Protobuf --schema [default: the first]
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
    /// URL of the schema registry [default: schema.registry.url of the profile, or for
    /// localhost:9092 http://localhost:8081]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
}

/// The encoders of keys and of values. Without one, a field is sent as it is.
#[derive(Default)]
pub(crate) struct Encoders([Option<Encoder>; 2]);

impl Encoding {
    pub(crate) fn load(
        &self,
        bootstrap: &Bootstrap,
        file: Option<&Path>,
        arguments: &[String],
    ) -> Outcome<Encoders> {
        if self.schema.is_none() && self.key_schema.is_none() {
            let unused = |_| Err(Failure::line("--registry needs --schema or --key-schema"));
            return self.registry.as_ref().map_or(Ok(Encoders::default()), unused);
        }
        let mut registry = bootstrap.registry(self.registry.as_deref(), file, arguments)?;
        let mut load = |named: &Option<Named>, message| {
            named.as_ref().map(|it| Encoder::new(&mut registry, it, message)).transpose()
        };
        Ok(Encoders([load(&self.key_schema, None)?, load(&self.schema, self.message.as_deref())?]))
    }
}

impl Encoders {
    /// Whether `line` is blank, and so cannot be meant as a record.
    pub(crate) fn skips(&self, line: &[u8]) -> bool {
        self.0[1].is_some() && line.trim_ascii().is_empty()
    }

    /// Whether `line` starts with a byte order mark that would become a part of the record.
    pub(super) fn keeps_mark(&self, line: &[u8]) -> bool {
        self.0[1].is_none()
            && matches!(line, [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
    }

    /// The encoded key and value of the line `number`. `None` leaves a field as it is.
    pub(crate) fn encode(
        &self,
        fields: [Option<&[u8]>; 2],
        number: u64,
    ) -> Outcome<[Option<Vec<u8>>; 2]> {
        let encode = |at: usize, part: &str| {
            let encoded = self.0[at].as_ref().zip(fields[at]).map(|(it, json)| it.encode(json));
            encoded.transpose().map_err(|why| {
                Failure::line(format!(
                    "line {number}: the {part} does not fit its schema: {why}; this line and the \
                     following ones were not sent"
                ))
            })
        };
        Ok([encode(0, "key")?, encode(1, "value")?])
    }
}
