//! What a file for ZooKeeper says about other brokers.

use super::BrokerConfig;

/// Settings that need several brokers if they are above 1.
const COPIES: [&str; 5] = [
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

impl BrokerConfig {
    /// The value of `zookeeper.connect`, if it is set.
    #[must_use]
    pub fn zookeeper(&self) -> Option<&str> {
        self.startup().zookeeper.as_deref()
    }

    /// A setting that only several brokers can satisfy, in the words of a message.
    #[must_use]
    pub fn need_for_other_brokers(&self) -> Option<String> {
        let is_several = |text: &str| text.trim().parse::<u32>().is_ok_and(|it| it > 1);
        let copies = COPIES.into_iter().find_map(|name| {
            let text = self.given_texts().get(name).filter(|it| is_several(it))?;
            Some(format!("{name}={text}"))
        });
        let topic = || {
            let mut topics = self.startup_topics().into_iter();
            let topic = topics.find(|it| it.split([':', ' ']).nth(2).is_some_and(is_several))?;
            Some(format!("the topic {topic:?}"))
        };
        copies.or_else(topic)
    }

    /// An ID that starts no series. Without an ID, the number at the end of a host name counts.
    #[must_use]
    pub fn later_number(&self) -> Option<String> {
        if let Some(id) = self.node_id {
            return is_later(&id.0.to_string()).then(|| format!("the ID {}", id.0));
        }
        let has_later = |host: &&String| {
            let label = host.split('.').next().unwrap_or_default();
            let name = label.trim_end_matches(|it: char| it.is_ascii_digit());
            // The name of a container is random, and an address is no name.
            let is_word = name.chars().all(|it| it.is_ascii_alphabetic() || "-_".contains(it));
            is_word
                && name.len() > 3
                && label.len() <= name.len() + 2
                && is_later(&label[name.len()..])
        };
        let host = self.listeners.iter().map(|it| &it.advertised_host).find(has_later)?;
        Some(format!("the host name {host}"))
    }
}

/// Whether these digits are none of 0, 1, 10, 11, 100, 101 and so on, with which series start.
fn is_later(digits: &str) -> bool {
    let digits = digits.trim_start_matches('0');
    let rest = digits.strip_prefix('1').unwrap_or(digits);
    !matches!(rest.trim_start_matches('0'), "" | "1")
}
