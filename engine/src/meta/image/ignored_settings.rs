//! Warnings about settings that Millrace stores but ignores. Each setting is reported once per
//! process.

use std::collections::BTreeSet;

use crate::{
    config::{ACCEPTED_DEFINITIONS, GROUP_DEFINITIONS, TOPIC_DEFINITIONS, Usage},
    meta::records::record::MetaRecord,
};

/// The ignored settings that this process has reported.
#[derive(Default)]
pub(crate) struct IgnoredSettings {
    reported: BTreeSet<&'static str>,
}

impl IgnoredSettings {
    /// Logs a warning for each ignored setting in `record` that has not been reported yet.
    pub(crate) fn warn(&mut self, record: &MetaRecord) {
        let (resource, overrides, known) = match record {
            MetaRecord::TopicCreated { overrides, .. }
            | MetaRecord::ConfigChanged { overrides, .. } => {
                ("topic", overrides, TOPIC_DEFINITIONS)
            }
            MetaRecord::BrokerConfigChanged { overrides, .. } => {
                ("broker", overrides, ACCEPTED_DEFINITIONS)
            }
            MetaRecord::GroupConfigChanged { overrides, .. } => {
                ("group", overrides, GROUP_DEFINITIONS)
            }
            _ => return,
        };
        for name in known.iter().filter(|it| it.usage == Usage::Accepted).map(|it| it.name) {
            if overrides.contains_key(name) && self.reported.insert(name) {
                crate::notice!(
                    "millrace: the {resource} setting {name} is stored but has no effect in \
                     Millrace"
                );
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
            MetaRecord::ConfigChanged { id: TopicId::NONE, overrides: set("retention.ms") },
            MetaRecord::ConfigChanged { id: TopicId::NONE, overrides: set("preallocate") },
            MetaRecord::BrokerConfigChanged { node: None, overrides: set("num.io.threads") },
        ];
        let mut ignored_settings = IgnoredSettings::default();
        records.iter().chain(&records).for_each(|record| ignored_settings.warn(record));
        let [topic, broker] = &TOLD.take()[..] else { panic!("not two lines") };
        assert!(topic.contains("preallocate") && broker.contains("num.io.threads"));
    }
}
