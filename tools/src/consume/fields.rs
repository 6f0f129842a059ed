//! Which fields of a record are printed, in which form.

use std::path::PathBuf;

use clap::Args;
use millrace_engine::text::shown_value;

use super::{
    deserializer::Deserializer,
    format::{Deserializers, Format},
};
use crate::{
    failure::{Failure, Outcome},
    settings,
};

/// A format, or the flags that stand for one.
#[derive(Debug, Args)]
pub(crate) struct Fields {
    /// Output format: %t topic, %p partition, %o offset, %k key, %v value, %T timestamp, %h
    /// headers, %H headers in kafka-console-consumer style, %K key length, %S value length, %d
    /// delivery count; escapes are \n, \t and \xNN
    #[arg(long, short = 'f', value_name = "FORMAT")]
    format: Option<String>,
    /// Print each record's key before its value
    #[arg(long, conflicts_with = "format")]
    print_key: bool,
    /// Print each record's timestamp
    #[arg(long, conflicts_with = "format")]
    print_timestamp: bool,
    /// Print each record's partition and offset
    #[arg(long, conflicts_with = "format")]
    print_offset: bool,
    /// Print each record's headers
    #[arg(long, conflicts_with = "format")]
    print_headers: bool,
    /// Separator between the fields of a record [default: a tab]
    #[arg(long, default_value = "\t", hide_default_value = true, conflicts_with = "format")]
    key_separator: String,
    /// Text to print for a null key or value
    #[arg(long, default_value = "null")]
    null: String,
    /// A kafka-console-consumer formatter property: print.key, print.timestamp, print.partition,
    /// print.offset, print.headers, print.value, key.separator, line.separator, null.literal,
    /// print.delivery, key.deserializer, value.deserializer or headers.deserializer
    #[arg(long, visible_alias = "formatter-property", value_name = "NAME=VALUE")]
    property: Vec<String>,
    /// File of formatter properties; --property overrides it
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// Decode the offset commits in __consumer_offsets and print each as a line of JSON
    #[arg(long, conflicts_with_all = ["format", "property", "formatter_config"])]
    #[arg(conflicts_with_all = ["print_key", "print_timestamp", "print_offset", "print_headers"])]
    commits: bool,
}

/// What stands on the line of a record, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Line {
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    headers: bool,
    key: bool,
    value: bool,
    separator: String,
    end: String,
    null: String,
    deserializers: Deserializers,
}

impl Fields {
    /// The format that the flags ask for.
    pub(crate) fn format(&self) -> Outcome<Format> {
        if self.commits {
            return Ok(Format::commits());
        }
        let mut line = Line {
            timestamp: self.print_timestamp,
            partition: self.print_offset,
            offset: self.print_offset,
            delivery: false,
            headers: self.print_headers,
            key: self.print_key,
            value: true,
            separator: self.key_separator.clone(),
            end: "\n".to_owned(),
            null: self.null.clone(),
            deserializers: Deserializers::default(),
        };
        let of_file = settings::listed("--formatter-config", self.formatter_config.as_deref())?;
        for property in of_file.iter().chain(&self.property) {
            let (name, value) = settings::parse("--property", property)?;
            line.set(&name, value)?;
        }
        let format = self.format.clone().unwrap_or_else(|| line.format());
        Ok(Format::parse(&format, &line.null)?.with(line.deserializers))
    }
}

impl Line {
    /// Takes a setting of Kafka's formatter.
    fn set(&mut self, name: &str, value: String) -> Outcome {
        let is_on = value.trim().eq_ignore_ascii_case("true");
        let class = || {
            Deserializer::of_class(&value).map_err(|advice| {
                Failure::line(format!("{name}={value} is not supported; {advice}"))
            })
        };
        match name {
            "print.timestamp" => self.timestamp = is_on,
            "print.partition" => self.partition = is_on,
            "print.offset" => self.offset = is_on,
            "print.delivery" => self.delivery = is_on,
            "print.headers" => self.headers = is_on,
            "print.key" => self.key = is_on,
            "print.value" => self.value = is_on,
            "key.separator" => self.separator = value,
            "line.separator" => self.end = value,
            "null.literal" => self.null = value,
            "key.deserializer" => self.deserializers.key = class()?,
            "value.deserializer" => self.deserializers.value = class()?,
            "headers.deserializer" => self.deserializers.headers = class()?,
            _ => {
                let value = shown_value(name, &value);
                let message =
                    format!("--property {name}={value} is not supported; use --format instead");
                return Err(Failure::line(message));
            }
        }
        Ok(())
    }

    /// As Kafka's formatter prints it.
    fn format(&self) -> String {
        let literal = |text: &str| text.replace('%', "%%").replace('\\', "\\\\");
        let fields = [
            (self.timestamp, "CreateTime:%T"),
            (self.partition, "Partition:%p"),
            (self.offset, "Offset:%o"),
            (self.delivery, "Delivery:%d"),
            (self.headers, "%H"),
            (self.key, "%k"),
            (self.value, "%v"),
        ];
        let shown: Vec<&str> =
            fields.iter().filter(|(is_shown, _)| *is_shown).map(|(_, field)| *field).collect();
        if shown.is_empty() {
            return String::new();
        }
        shown.join(&literal(&self.separator)) + &literal(&self.end)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Typed {
        #[command(flatten)]
        fields: Fields,
    }

    fn format(arguments: &[&str]) -> Outcome<Format> {
        let typed = Typed::try_parse_from([&["consume"], arguments].concat());
        typed.expect("flags that are known").fields.format()
    }

    #[test]
    fn properties_mean_what_they_mean_to_kafkas_tool() {
        let cases: [(&[&str], &str); 6] = [
            (&[], r"%v\n"),
            (&["--property", "print.key=true", "--property", "key.separator=%"], r"%k%%%v\n"),
            (&["--print-offset", "--property", "print.partition=false"], r"Offset:%o\t%v\n"),
            (&["--property", "print.headers=TRUE", "--property", "print.value=false"], r"%H\n"),
            (&["--property", "print.value=false"], ""),
            (&["--format", "%o"], "%o"),
        ];
        for (arguments, expected) in cases {
            let format = format(arguments).expect("a format");
            assert_eq!(format, Format::parse(expected, "null").expect("a format"), "{arguments:?}");
        }
        let avro = "value.deserializer=io.confluent.kafka.serializers.KafkaAvroDeserializer";
        assert!(format(&["--property", avro]).is_err());
    }
}
