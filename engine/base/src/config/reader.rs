//! Reads typed values from the checked broker settings.

use super::{ConfigError, definition::Value, lookup::broker_definition, source::Settings};

/// Returns the value of a setting by its name, or the default if it was not set.
pub(super) struct Reader<'a>(pub(super) &'a Settings);

impl Reader<'_> {
    fn value(&self, name: &str) -> Option<Value> {
        if let Some(given) = self.0.get(name) {
            return Some(given.value.clone());
        }
        let definition = broker_definition(name).expect("a setting that is read is in the table");
        let default = definition.default?;
        Some(definition.rule.check(default).expect("the table's defaults obey its rules"))
    }

    pub(super) fn integer(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Integer(value)) => value,
            other => unreachable!("{name} is an integer, not {other:?}"),
        }
    }

    pub(super) fn number<T: TryFrom<i64>>(&self, name: &str) -> T {
        let value = T::try_from(self.integer(name)).ok();
        value.unwrap_or_else(|| unreachable!("the table bounds {name} to its field"))
    }

    pub(super) fn double(&self, name: &str) -> f64 {
        match self.value(name) {
            Some(Value::Double(value)) => value,
            other => unreachable!("{name} is a number, not {other:?}"),
        }
    }

    pub(super) fn boolean(&self, name: &str) -> bool {
        self.value(name) == Some(Value::Boolean(true))
    }

    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.value(name).map(|value| value.to_string())
    }

    pub(super) fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(values)) => values,
            _ => Vec::new(),
        }
    }

    pub(super) fn is_given(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Prefixes `error` with the origin of its setting, if that setting was set.
    pub(super) fn placed(&self, error: ConfigError) -> ConfigError {
        match self.0.get(error.name()) {
            Some(given) => ConfigError::new(error.name(), format!("{}: {error}", given.origin)),
            None => error,
        }
    }
}
