//! Avro records in Avro's JSON encoding, except that a decimal is a number with all its digits.
//!
//! On input, a union's value may also be written without the object that names its branch, and a
//! date or a time as ISO 8601.

use super::{
    decode::decode,
    encode::{Writer, branch_named},
    invent::invent,
    model::{Id, Model, Type},
};
use crate::{
    Result, Source, Step,
    invention::Dice,
    json_tape::{Json, Tape},
};

pub(crate) struct Codec {
    model: Model,
}

impl Codec {
    pub(crate) fn new(source: &Source) -> Result<Self> {
        Model::new(source).map(|model| Self { model })
    }

    pub(crate) fn decode(&self, record: &[u8]) -> Result<String> {
        decode(&self.model, record)
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        Writer::new(&self.model, json.len()).finish(self.model.root(), Tape::parse(json)?.root())
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        invent(&self.model, self.model.root(), dice, 0).map(|it| it.to_string())
    }

    pub(crate) fn takes(&self, path: &[Step], json: &str) -> Result<bool> {
        self.takes_in(self.model.root(), path, Tape::parse(json)?.root())
    }

    fn takes_in(&self, id: Id, path: &[Step], json: Json<'_>) -> Result<bool> {
        let [step, rest @ ..] = path else {
            return Writer::for_cells(&self.model).finish(id, json).map(|_| true);
        };
        match (&self.model.node(id).kind, step) {
            (Type::Array(inner), None) | (Type::Map(inner), Some(_)) => {
                self.takes_in(*inner, rest, json)
            }
            (Type::Record(fields), Some(name)) => {
                let field = fields.iter().find(|it| it.name == *name);
                field.map_or(Ok(false), |it| self.takes_in(it.kind, rest, json))
            }
            (Type::Union(branches), _) => {
                let named = step.as_ref().and_then(|it| branch_named(&self.model, branches, it));
                let named = named.map(|at| self.takes_in(branches[at], rest, json));
                let unnamed = branches.iter().map(|it| self.takes_in(*it, path, json));
                // A branch that takes it wins over one that refuses it, and that over the others.
                let rank = |it: &Result<bool>| (*it == Ok(true), it.is_err());
                named.into_iter().chain(unnamed).max_by_key(rank).unwrap_or(Ok(false))
            }
            _ => Ok(false),
        }
    }
}
