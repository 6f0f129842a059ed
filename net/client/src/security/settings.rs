//! The security settings of one listener or client, by Kafka's names.

use std::{collections::BTreeMap, fs::File, io::Read};

use zeroize::Zeroizing;

use super::Result;
use crate::limits::SECURITY_FILE_BYTES_MAX;

/// Names and values. The type has no `Debug`, because many values are secrets.
#[derive(Clone, Default)]
pub struct Settings(BTreeMap<String, Zeroizing<String>>);

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for Settings {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let mut settings = Self::default();
        pairs.into_iter().for_each(|(name, value)| settings.set(name.as_ref(), value.as_ref()));
        settings
    }
}

impl Settings {
    /// Sets `name`, without the spaces around `value`.
    pub fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.trim().to_owned().into());
    }

    /// The value of `name`, unless it is missing or empty.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Whether `name` is set, even to an empty value.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Whether `name` is `word`, in any case.
    pub fn is(&self, name: &str, word: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case(word))
    }

    /// The value of `name`, or an error that names it.
    pub fn required(&self, name: &str) -> Result<&str> {
        self.get(name).ok_or_else(|| format!("{name} is not set"))
    }

    /// The items of a value that commas separate.
    pub fn list(&self, name: &str) -> Vec<&str> {
        let items = self.get(name).unwrap_or_default().split(',');
        items.map(str::trim).filter(|item| !item.is_empty()).collect()
    }

    /// A missing value is 0, and so is a negative one.
    pub fn number(&self, name: &str) -> Result<u64> {
        let text = self.get(name).unwrap_or("0");
        let number: i64 = text.parse().map_err(|_| format!("{name}={text} is not a number"))?;
        Ok(number.try_into().unwrap_or(0))
    }

    /// These settings, with those that start with the name of a SASL mechanism laid over the rest.
    pub fn of_mechanism(&self, mechanism: &str) -> Self {
        let prefix = format!("{}.", mechanism.to_ascii_lowercase());
        let all = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let own = all.clone().filter_map(|(name, it)| Some((name.strip_prefix(&prefix)?, it)));
        all.chain(own).collect()
    }

    /// Fails if `name` asks for a Java class other than Kafka's own `built_in` ones.
    pub fn refuse_plug_in(&self, name: &str, built_in: &[&str]) -> Result<()> {
        let Some(class) = self.get(name) else { return Ok(()) };
        let simple_name = class.rsplit('.').next().unwrap_or_default();
        match class.starts_with("org.apache.kafka.") && built_in.contains(&simple_name) {
            true => Ok(()),
            false => Err(format!("{name}={class}: Millrace cannot load Java classes")),
        }
    }
}

/// The contents of a key store, a key set or a token file.
pub(super) fn read_file(path: &str) -> Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::new());
    File::open(path)
        .and_then(|file| file.take(SECURITY_FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("cannot read the file: {error}"))?;
    if bytes.len() > SECURITY_FILE_BYTES_MAX {
        return Err(format!("the file is larger than {SECURITY_FILE_BYTES_MAX} bytes"));
    }
    Ok(bytes)
}
