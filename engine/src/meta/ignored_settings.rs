//! Settings that are kept and have no effect: whoever makes one is to hear of it, once.

use std::collections::BTreeSet;

use super::record::Record;
use crate::config::{ACCEPTED_DEFINITIONS, GROUP_DEFINITIONS, TOPIC_DEFINITIONS, Usage};

/// Those that this process has told of.
#[derive(Default)]
pub(super) struct Unheeded {
    told: BTreeSet<&'static str>,
}

impl Unheeded {
    /// Tells the operator of those in `record` that are new.
    pub(super) fn tell(&mut self, record: &Record) {
        let (whose, overrides, known) = match record {
            Record::TopicCreated { overrides, .. } | Record::ConfigChanged { overrides, .. } => {
                ("topic", overrides, TOPIC_DEFINITIONS)
            }
            Record::BrokerConfigChanged { overrides, .. } => {
                ("broker", overrides, ACCEPTED_DEFINITIONS)
            }
            Record::GroupConfigChanged { overrides, .. } => ("group", overrides, GROUP_DEFINITIONS),
            _ => return,
        };
        for name in known.iter().filter(|it| it.usage == Usage::Accepted).map(|it| it.name) {
            if overrides.contains_key(name) && self.told.insert(name) {
                crate::notice!("millrace: set for a {whose}: {name} has no effect in Millrace");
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
        let mut unheeded = Unheeded::default();
        records.iter().chain(&records).for_each(|record| unheeded.tell(record));
        let [topic, broker] = &TOLD.take()[..] else { panic!("not two lines") };
        assert!(topic.contains("preallocate") && broker.contains("num.io.threads"));
    }
}
