//! Avro. `apache-avro` validates. Identity, comparison and records use a model of our own, because
//! that crate drops properties, ignores changes behind references, and builds a tree per record.

mod codec;
#[cfg(test)]
mod codec_tests;
mod comments;
mod compare;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod invent;
mod logical;
mod model;
mod plain;
mod printer;

pub(crate) use self::{codec::Codec, compare::compare};
use self::{
    model::{Model, Type},
    printer::{Style, print},
};
use crate::{Identity, Result, Source, json_text};

pub(crate) fn identify(source: &Source) -> Result<Identity> {
    let model = Model::new(source)?;
    let mut names = Vec::new();
    for named in model.own_types() {
        names.push(model::simple(&named.name));
        match &named.kind {
            Type::Record(fields) => names.extend(fields.iter().map(|it| it.name.as_str())),
            Type::Enum(symbols, _) => names.extend(symbols.iter().map(String::as_str)),
            _ => {}
        }
    }
    // Clients in all languages read the stored text.
    let text = match model.needs_java() {
        true => print(&model, Style::Portable),
        false => json_text::minify(&comments::without_comments(&source.text)),
    };
    Ok(Identity::new(print(&model, Style::Identity), text, &names))
}

/// The strict check of a new schema.
pub(crate) fn validate(source: &Source) -> Result<()> {
    defaults::check(&validated(source)?)
}

pub(crate) fn validate_without_defaults(source: &Source) -> Result<()> {
    validated(source).map(drop)
}

fn validated(source: &Source) -> Result<Model> {
    let model = Model::new(source)?;
    model.objection().map_or(Ok(()), |it| Err(it.to_owned()))?;
    let plain = plain::schema(&model);
    apache_avro::Schema::parse(plain).map_err(|error| error.to_string())?;
    Ok(model)
}

pub(crate) fn normalize(source: &Source) -> Result<String> {
    Ok(print(&Model::new(source)?, Style::Normalized))
}

/// As in Confluent's registry, the forms of other types of schema change nothing.
pub(crate) fn formatted(source: &Source, form: &str) -> Result<String> {
    match form.eq_ignore_ascii_case("resolved") {
        true => Ok(print(&Model::new(source)?, Style::Resolved)),
        false => Ok(source.text.clone()),
    }
}

#[cfg(test)]
mod tests;
