//! Checks a schema against its draft, and records against the schema.

use super::{
    invent::Inventor,
    read::{Purpose, read},
    rules::{Id, Rules},
    validate::Validator,
    value::Json,
};
use crate::{Result, Source, Step, invention::Dice, json_text};

/// How often a record is invented before the schema counts as too strict. The later half of the
/// attempts has no optional properties.
const ATTEMPTS: usize = 200;

pub(crate) struct Codec {
    rules: Box<Rules>,
    root: Id,
}

impl Codec {
    pub(crate) fn new(source: &Source) -> Result<Self> {
        let mut rules = Box::new(Rules::new());
        Ok(Self { root: read(source, &mut rules, Purpose::Validation)?, rules })
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        let mut refusal = String::new();
        for attempt in 0..ATTEMPTS {
            dice.reset();
            let has_optional = attempt < ATTEMPTS / 2;
            let mut inventor = Inventor { rules: &self.rules, dice, has_optional };
            let json = inventor.value(vec![self.root], 0)?.to_string();
            match self.check(&json) {
                Ok(()) => return Ok(json),
                Err(error) => refusal = error,
            }
        }
        Err(format!("no valid record could be generated ({refusal})"))
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        self.check(json).map(|()| json_text::minify(json).into())
    }

    /// Refusals above the field, such as those for its missing neighbours, do not count.
    pub(crate) fn takes(&self, path: &[Step], json: &str) -> bool {
        let mut validator = Validator::new(&self.rules, usize::MAX);
        validator.finds_deepest = true;
        Json::parse(&json_text::nested(path, json)).is_ok_and(|value| {
            !validator.validate(self.root, &value).is_err_and(|it| it.path.len() >= path.len())
        })
    }

    fn check(&self, json: &str) -> Result<()> {
        let value = Json::parse(json)?;
        let validator = Validator::new(&self.rules, usize::MAX);
        validator.validate(self.root, &value).map_err(|it| it.explain(&self.rules))
    }
}
