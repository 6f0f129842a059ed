//! Whether a reader can resolve all that a writer writes, by the rules of Avro's specification.

use std::collections::{HashMap, HashSet};

use super::model::{Field, Id, Model, Node, Type, simple};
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

impl Check<'_> {
    fn report(&mut self, path: &str, problem: &str) {
        self.problems.push(match path {
            "" => format!("the schema {problem}"),
            _ => format!("the field '{path}' {problem}"),
        });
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
                    None => self.report(path, &format!("has no branch for {}", writer.name)),
                }
            }
            _ if !matches(reader, writer) => {
                self.report(path, &format!("is {}, and the data has {}", reader.name, writer.name));
            }
            (Type::Array(read), Type::Array(written)) | (Type::Map(read), Type::Map(written)) => {
                self.types(*read, *written, path);
            }
            (Type::Record(read), Type::Record(written)) => self.fields(read, written, path),
            (Type::Fixed(read), Type::Fixed(written)) if read != written => {
                self.report(path, &format!("has {read} bytes, and the data has {written}"));
            }
            (Type::Enum(read, default), Type::Enum(written, _)) => {
                let read = HashSet::<_>::from_iter(read);
                let missing = written.iter().find(|it| !read.contains(it));
                if let Some(symbol) =
                    missing.filter(|_| default.iter().all(|it| !read.contains(it)))
                {
                    self.report(path, &format!("lacks the symbol {symbol}, and has no default"));
                }
            }
            _ => {}
        }
    }

    fn fields(&mut self, read: &[Field], written: &[Field], path: &str) {
        let written = HashMap::<_, _>::from_iter(written.iter().map(|it| (&it.name, it.kind)));
        for field in read {
            let path = format!("{path}{}{}", if path.is_empty() { "" } else { "." }, field.name);
            match [&field.name].into_iter().chain(&field.aliases).find_map(|it| written.get(it)) {
                Some(kind) => self.types(field.kind, *kind, &path),
                None if field.default.is_some() => {}
                None => self.report(&path, "has no default, and is not in the data"),
            }
        }
    }
}
