//! Whether a reader can resolve all that a writer writes, by the rules of Avro's specification.
//!
//! Those rules ignore logical types, so a value must also keep its meaning.

use std::{
    collections::{HashMap, HashSet},
    mem::discriminant,
};

use super::{
    defaults,
    model::{Field, Id, Model, Node, Type, simple},
};
use crate::{Result, Source};

pub(crate) fn compare(reader: &Source, writer: &Source) -> Result<Vec<String>> {
    let (reader, writer) = (&Model::new(reader)?, &Model::new(writer)?);
    let mut check = Check { reader, writer, seen: HashSet::new(), problems: Vec::new() };
    check.types(reader.root(), writer.root(), "");
    Ok(check.problems)
}

struct Check<'a> {
    reader: &'a Model,
    writer: &'a Model,
    /// Each pair of types is compared once, which also ends recursion.
    seen: HashSet<(Id, Id)>,
    problems: Vec<String>,
}

/// Whether the reader takes this type for the written one, whatever is inside.
fn matches(reader: &Node, writer: &Node) -> bool {
    let has_name =
        simple(&reader.name) == simple(&writer.name) || reader.aliases.contains(&writer.name);
    match (&reader.kind, &writer.kind) {
        (Type::Primitive(read), Type::Primitive(written)) => {
            matches!(
                (*written, *read),
                ("int", "long" | "float" | "double")
                    | ("long", "float" | "double")
                    | ("float", "double")
                    | ("string", "bytes")
                    | ("bytes", "string")
            ) || read == written
        }
        (Type::Array(_), Type::Array(_)) | (Type::Map(_), Type::Map(_)) => true,
        (Type::Record(_), Type::Record(_))
        | (Type::Enum(..), Type::Enum(..))
        | (Type::Fixed(_), Type::Fixed(_)) => has_name,
        _ => false,
    }
}

/// The logical types that say what a number counts.
const UNITS: [&str; 9] = [
    "date",
    "time-millis",
    "time-micros",
    "timestamp-millis",
    "timestamp-micros",
    "timestamp-nanos",
    "local-timestamp-millis",
    "local-timestamp-micros",
    "local-timestamp-nanos",
];

/// The logical types of the reader and the writer, if they give one encoding two values.
///
/// A number stays the same if only one side names its unit. The bytes of a decimal are no value of
/// their own, and a reader with fewer digits rounds it or fails.
fn other_meaning(reader: &Node, writer: &Node) -> Option<[String; 2]> {
    let unit = |node: &Node| UNITS.into_iter().find(|it| node.logical.as_deref() == Some(it));
    let is_big = |it: &Node| it.name == "bytes" && it.logical.as_deref() == Some("big-decimal");
    let is_same = match (reader.decimal, writer.decimal) {
        (Some(read), Some(written)) => read.0 >= written.0 && read.1 == written.1,
        (None, None) => {
            is_big(reader) == is_big(writer)
                && unit(reader).zip(unit(writer)).is_none_or(|it| it.0 == it.1)
        }
        _ => false,
    };
    let describe = |node: &Node| match (node.decimal, &node.logical) {
        (Some((precision, scale)), _) => {
            format!("a decimal with the precision {precision} and the scale {scale}")
        }
        (None, Some(logical)) if logical != "decimal" => logical.clone(),
        (None, _) => format!("plain {}", node.name),
    };
    (!is_same).then(|| [reader, writer].map(describe))
}

impl Check<'_> {
    fn report(&mut self, path: &str, problem: &str) {
        self.problems.push(match path {
            "" => format!("the schema {problem}"),
            _ => format!("the field '{path}' {problem}"),
        });
    }

    /// `name` is what Avro's `SchemaCompatibility` calls the problem, and what users search for.
    fn report_as(&mut self, name: &str, path: &str, problem: &str) {
        self.report(path, &format!("{problem} ({name})"));
    }

    fn types(&mut self, read: Id, written: Id, path: &str) {
        if !self.seen.insert((read, written)) {
            return;
        }
        let (model, reader, writer) =
            (self.reader, self.reader.node(read), self.writer.node(written));
        match (&reader.kind, &writer.kind) {
            (_, Type::Union(branches)) => {
                branches.iter().for_each(|it| self.types(read, *it, path))
            }
            (Type::Union(branches), _) => {
                let fitting = || branches.iter().filter(|it| matches(model.node(**it), writer));
                let exact = fitting().find(|it| model.node(**it).name == writer.name);
                match exact.or(fitting().next()) {
                    Some(branch) => self.types(*branch, written, path),
                    None => {
                        let problem = format!("has no branch for {}", writer.name);
                        self.report_as("MISSING_UNION_BRANCH", path, &problem);
                    }
                }
            }
            _ if !matches(reader, writer) => {
                let is_same_kind = discriminant(&reader.kind) == discriminant(&writer.kind);
                let is_renamed = is_same_kind && !matches!(reader.kind, Type::Primitive(_));
                let problem = format!("is {}, and the data has {}", reader.name, writer.name);
                let name = if is_renamed { "NAME_MISMATCH" } else { "TYPE_MISMATCH" };
                self.report_as(name, path, &problem);
            }
            (Type::Array(read), Type::Array(written)) | (Type::Map(read), Type::Map(written)) => {
                self.types(*read, *written, path);
            }
            (Type::Record(read), Type::Record(written)) => self.fields(read, written, path),
            (Type::Fixed(read), Type::Fixed(written)) if read != written => {
                let problem = format!("has {read} bytes, and the data has {written}");
                self.report_as("FIXED_SIZE_MISMATCH", path, &problem);
            }
            (Type::Enum(read, default), Type::Enum(written, _)) => {
                let read = HashSet::<_>::from_iter(read);
                let missing = written.iter().find(|it| !read.contains(it));
                if let Some(symbol) =
                    missing.filter(|_| default.iter().all(|it| !read.contains(it)))
                {
                    let problem = format!("lacks the symbol {symbol}, and has no default");
                    self.report_as("MISSING_ENUM_SYMBOLS", path, &problem);
                }
            }
            _ => {
                if let Some([read, written]) = other_meaning(reader, writer) {
                    let problem = format!(
                        "is {read}, and the data has {written}, so its values would change; add a \
                         field with another name for the new type"
                    );
                    self.report(path, &problem);
                }
            }
        }
    }

    fn fields(&mut self, read: &[Field], written: &[Field], path: &str) {
        let written = HashMap::<_, _>::from_iter(written.iter().map(|it| (&it.name, it.kind)));
        let mut taken = HashSet::new();
        for field in read {
            let path = format!("{path}{}{}", if path.is_empty() { "" } else { "." }, field.name);
            let aliases = field.aliases.iter().filter(|it| **it != field.name);
            let names = [&field.name].into_iter().chain(aliases);
            let found = Vec::from_iter(names.filter_map(|it| written.get_key_value(it)));
            // Libraries differ in which field gets a value that two names lead to.
            match (&found[..], &field.default) {
                ([(name, kind)], _) if taken.insert(**name) => {
                    self.types(field.kind, **kind, &path);
                }
                ([.., (name, _)], _) => self.report(
                    &path,
                    &format!("is ambiguous, because {name} is both a field and an alias"),
                ),
                ([], Some(default)) if defaults::is_value(self.reader, field.kind, default) => {}
                ([], Some(_)) => {
                    self.report(&path, "has an invalid default, and is not in the data")
                }
                ([], None) => self.report_as(
                    "READER_FIELD_MISSING_DEFAULT_VALUE",
                    &path,
                    "has no default, and is not in the data",
                ),
            }
        }
    }
}
