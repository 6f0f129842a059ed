//! Warnings about settings that Millrace stores but ignores. Each setting is reported once per
//! process.

use std::collections::BTreeSet;

use crate::{
    config::{BrokerConfig, Scope, ignored_change},
    limits::BROKER_CHANGES_MAX,
    meta::records::record::Record,
};

/// The ignored settings that this process has reported.
#[derive(Default)]
pub(crate) struct IgnoredSettings {
    reported: BTreeSet<String>,
}

impl IgnoredSettings {
    /// Logs a warning for each ignored setting in `record` that has not been reported yet.
    pub(crate) fn warn(&mut self, record: &Record, config: &BrokerConfig) {
        let (scope, overrides) = match record {
            Record::TopicCreated { overrides, .. } | Record::ConfigChanged { overrides, .. } => {
                (Scope::Topic, overrides)
            }
            Record::BrokerConfigChanged { overrides, .. } => (Scope::Broker, overrides),
            Record::GroupConfigChanged { overrides, .. } => (Scope::Group, overrides),
            _ => return,
        };
        let warning =
            |name: &String| config.unknown_listener(name).or_else(|| ignored_change(scope, name));
        for warning in overrides.keys().filter_map(warning) {
            // Clients can invent any number of names.
            if self.reported.len() < BROKER_CHANGES_MAX && self.reported.insert(warning.clone()) {
                crate::notice!("millrace: {warning}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{notice::TOLD, types::TopicId};

    #[test]
    fn each_is_told_of_once_and_none_that_is_acted_on() {
        let set = |name: &str| [(name.to_owned(), "1".to_owned())].into();
        let records = [
            Record::ConfigChanged { id: TopicId::NONE, overrides: set("retention.ms") },
            Record::ConfigChanged { id: TopicId::NONE, overrides: set("preallocate") },
            Record::BrokerConfigChanged { node: None, overrides: set("num.io.threads") },
        ];
        let mut ignored_settings = IgnoredSettings::default();
        let config = BrokerConfig::default();
        records.iter().chain(&records).for_each(|record| ignored_settings.warn(record, &config));
        let [topic, broker] = &TOLD.take()[..] else { panic!("not two lines") };
        assert!(topic.contains("preallocate") && broker.contains("num.io.threads"));
    }
}
