//! Avro. `apache-avro` validates, encodes and decodes. Identity and comparison use a model of our
//! own, because that crate drops properties and ignores changes behind references.

mod codec;
mod compare;
mod decimal;
mod invent;
mod model;
mod plain;

pub(crate) use self::{codec::Codec, compare::compare};
use self::{
    model::{Model, Type},
    plain::Names,
};
use crate::{Identity, Result, Source, json_text};

pub(crate) fn identify(source: &Source) -> Result<Identity> {
    let (model, canonical) = Model::with_canonical(source)?;
    let mut names = Vec::new();
    for named in model.own_types() {
        names.push(model::simple(&named.name));
        match &named.kind {
            Type::Record(fields) => names.extend(fields.iter().map(|it| it.name.as_str())),
            Type::Enum(symbols, _) => names.extend(symbols.iter().map(String::as_str)),
            _ => {}
        }
    }
    let canonical = json_text::canonical(&canonical, &source.text)?;
    Ok(Identity::new(canonical, json_text::minify(&source.text), &names))
}

pub(crate) fn validate(source: &Source) -> Result<()> {
    let model = Model::new(source)?;
    model.objection().map_or(Ok(()), |it| Err(it.to_owned()))?;
    let plain = plain::schema(&model, Names::Real);
    apache_avro::Schema::parse(plain).map(drop).map_err(|error| error.to_string())
}

pub(crate) fn normalize(source: &Source) -> Result<String> {
    Ok(identify(source)?.text)
}

pub(crate) fn formatted(source: &Source, _form: &str) -> Result<String> {
    Ok(source.text.clone())
}
