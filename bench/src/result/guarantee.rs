//! What an acknowledgement meant on a target, as far as its cluster revealed that.
//!
//! Millrace and Kafka agree: with `flush.messages=1`, a replica fsyncs a batch before it counts as
//! stored, whatever the producer's `acks` is. A broker that ignores that setting, as Redpanda does,
//! does not report it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::TargetResult;

/// The producers' `acks`, from the weakest to the safest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Acks {
    /// Nothing is acknowledged.
    #[serde(rename = "0")]
    Nobody,
    /// The leader has the record.
    #[serde(rename = "1")]
    Leader,
    /// All in-sync replicas have it.
    #[serde(rename = "all")]
    All,
}

/// The guarantee of a target. A part is `None` if it is unknown. Displayed, it is a short label.
/// Guarantees sort from the weakest to the safest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "Worded")]
pub struct Guarantee {
    /// Whether a replica fsyncs a record before it counts as stored.
    pub fsync: Option<bool>,
    /// The replication factor of the topic.
    pub replicas: Option<u32>,
    /// The producers' `acks`.
    pub acks: Option<Acks>,
    /// The fewest replicas that had a record when it was acknowledged; 0 with `acks=0`.
    pub min_replicas: Option<u32>,
}

/// A guarantee in `result.json`.
#[derive(Serialize)]
struct Worded {
    label: String,
    meaning: String,
    acks: Option<Acks>,
    fsync: Option<bool>,
    replicas: Option<u32>,
    min_replicas: Option<u32>,
}

impl From<Guarantee> for Worded {
    fn from(it: Guarantee) -> Self {
        let Guarantee { fsync, replicas, acks, min_replicas } = it;
        Self { label: it.to_string(), meaning: it.meaning(), acks, fsync, replicas, min_replicas }
    }
}

impl TargetResult {
    /// What an acknowledgement meant here.
    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        self.guarantee.unwrap_or_else(|| Guarantee::of(self))
    }
}

impl Guarantee {
    /// From the settings that were read back. Results before 0.4.0 have some in `durability` only.
    pub(crate) fn of(target: &TargetResult) -> Self {
        let worded = |name: &str| {
            let mut words = target.durability.split([',', ':', ' ']);
            words.find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
        };
        let acks = match target.client.get("acks").map(String::as_str).or_else(|| worded("acks")) {
            Some("0") => Some(Acks::Nobody),
            Some("1") => Some(Acks::Leader),
            Some("all" | "-1") => Some(Acks::All),
            _ => None,
        };
        let fact = |name: &str| target.topic.get(name).map(String::as_str);
        let flush = fact("flush.messages").or_else(|| worded("flush.messages"));
        let count = |name: &str| fact(name).and_then(|it| it.parse::<u32>().ok());
        let is_alone = target.broker.get("brokers").is_some_and(|it| it == "1");
        let replicas = count("replication.factor").or(is_alone.then_some(1));
        let min_replicas = acks.and_then(|acks| match acks {
            Acks::Nobody => Some(0),
            Acks::All if replicas != Some(1) => Some(count("min.insync.replicas")?.min(replicas?)),
            Acks::Leader | Acks::All => Some(1),
        });
        let fsync = flush.and_then(|it| it.parse::<u64>().ok()).map(|it| it <= 1);
        Self { fsync, replicas, acks, min_replicas }
    }

    /// Whether the cluster revealed all of it.
    #[must_use]
    pub fn is_known(self) -> bool {
        self.fsync.is_some() && self.replicas.is_some() && self.min_replicas.is_some()
    }

    /// Whether both are known to be the same, so that their targets may be ranked.
    #[must_use]
    pub fn is_same_as(self, other: Self) -> bool {
        self == other && self.is_known()
    }

    /// The sentence with which a comparison of these named `sides` starts, unless all are known to
    /// have the same guarantee.
    #[must_use]
    pub fn mismatch(sides: &[(&str, Self)]) -> Option<String> {
        let ((_, first), others) = sides.split_first()?;
        if others.iter().all(|it| it.1.is_same_as(*first)) {
            return None;
        }
        let differs = others.iter().any(|it| it.1.contradicts(*first));
        let finding = if differs { "differ" } else { "are not known to be equal" };
        let each = Vec::from_iter(sides.iter().map(|(name, it)| format!("{name} has {it}")));
        Some(format!("The guarantees {finding}, so nothing is ranked: {}.", each.join("; ")))
    }

    /// Whether a part that both reveal differs.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        fn differ<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
            one.zip(other).is_some_and(|(one, other)| one != other)
        }
        differ(self.fsync, other.fsync)
            || differ(self.replicas, other.replicas)
            || differ(self.acks, other.acks)
            || differ(self.min_replicas, other.min_replicas)
    }

    /// The topic's part of the label, which is the same for every `acks`: `fsync, 3 replicas`.
    #[must_use]
    pub fn storage(self) -> String {
        format!("{}, {}", self.fsync_label(), self.replicas_label())
    }

    fn fsync_label(self) -> &'static str {
        self.fsync.map_or("fsync unknown", |it| if it { "fsync" } else { "no fsync" })
    }

    fn replicas_label(self) -> String {
        match self.replicas {
            None => "replicas unknown".to_owned(),
            Some(1) => "1 replica".to_owned(),
            Some(count) => format!("{count} replicas"),
        }
    }

    /// What it means, in one sentence.
    #[must_use]
    pub fn meaning(self) -> String {
        let holders = match (self.acks, self.replicas, self.min_replicas) {
            (None, ..) => return "The result does not say what an acknowledgement meant.".into(),
            (Some(Acks::Nobody), ..) => {
                let then = self.fsync.map_or(
                    "the result does not reveal whether the brokers fsync",
                    |it| {
                        if it { "the brokers fsync each one" } else { "they wait for no fsync" }
                    },
                );
                return format!(
                    "Nothing is acknowledged, so any record can be lost unnoticed, and {then}."
                );
            }
            (_, Some(1), _) => "the only replica".to_owned(),
            (Some(Acks::Leader), ..) => "the leader, and perhaps on no other replica".to_owned(),
            (_, Some(all), Some(least)) => {
                format!("every in-sync replica, at least {least} of {all}")
            }
            _ => "every in-sync replica, of which an unknown number was required".to_owned(),
        };
        let is_uncopied = self.acks == Some(Acks::Leader) && self.replicas != Some(1);
        let (verb, rest) = match self.fsync {
            Some(true) if is_uncopied => ("fsynced", ", so a change of leader can lose it"),
            Some(false) if is_uncopied => {
                ("in memory", ", so a power cut or a change of leader can lose it")
            }
            Some(true) => ("fsynced", ", so it survives a power cut"),
            Some(false) => ("in memory", ", so a power cut there can lose it"),
            None => ("stored", ", but the result does not reveal whether it was fsynced"),
        };
        format!("An acknowledged record was {verb} on {holders}{rest}.")
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let acks = match self.acks {
            None => "acks unknown",
            Some(Acks::Nobody) => "acks=0 (nothing confirmed)",
            Some(Acks::Leader) => "acks=1",
            Some(Acks::All) => "acks=all",
        };
        let share = match (self.acks, self.replicas, self.min_replicas) {
            (Some(Acks::Leader), Some(2..), _) => "1 of ".to_owned(),
            (Some(Acks::All), Some(all), Some(least)) if least < all => {
                format!("at least {least} of ")
            }
            (Some(Acks::All), Some(_), None) => "an unknown number of ".to_owned(),
            _ => String::new(),
        };
        write!(out, "{acks}, {}, {share}{}", self.fsync_label(), self.replicas_label())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(acks: &str, topic: &str) -> Guarantee {
        let facts = topic.split(' ').filter_map(|it| it.split_once('='));
        let target = TargetResult {
            client: [("acks".to_owned(), acks.to_owned())].into(),
            topic: facts.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            ..TargetResult::default()
        };
        target.guarantee()
    }

    #[test]
    fn a_label_has_what_the_cluster_revealed() {
        let three = "replication.factor=3 min.insync.replicas=2 flush.messages=1";
        let one = "replication.factor=1 min.insync.replicas=2 flush.messages=10";
        for (acks, topic, label) in [
            ("-1", three, "acks=all, fsync, at least 2 of 3 replicas"),
            ("1", three, "acks=1, fsync, 1 of 3 replicas"),
            ("0", three, "acks=0 (nothing confirmed), fsync, 3 replicas"),
            ("all", one, "acks=all, no fsync, 1 replica"),
            (
                "all",
                "replication.factor=3",
                "acks=all, fsync unknown, an unknown number of 3 replicas",
            ),
        ] {
            assert_eq!(of(acks, topic).to_string(), label);
        }
    }

    #[test]
    fn an_old_result_has_its_guarantee_in_words() {
        let label = |durability: &str, brokers: &str| {
            let broker = [("brokers".to_owned(), brokers.to_owned())].into();
            let durability = durability.to_owned();
            TargetResult { durability, broker, ..TargetResult::default() }.guarantee().to_string()
        };
        let flushed = "acks=all, flush.messages=1 (acknowledged means flushed)";
        assert_eq!(label(flushed, "1"), "acks=all, fsync, 1 replica");
        assert_eq!(label(flushed, "3"), "acks=all, fsync, replicas unknown");
        assert_eq!(
            label("acks=0: nobody acknowledges, a record counts once it is sent", "1"),
            "acks=0 (nothing confirmed), fsync unknown, 1 replica"
        );
    }

    #[test]
    fn only_known_and_equal_guarantees_may_be_ranked() {
        let [synced, unsynced, hidden] = ["flush.messages=1", "flush.messages=2", ""]
            .map(|it| of("all", &format!("replication.factor=1 {it}")));
        let mismatch = |one, other| Guarantee::mismatch(&[("a", one), ("b", other)]);
        assert_eq!(mismatch(synced, synced), None);
        assert!(mismatch(synced, unsynced).is_some_and(|it| it.contains("guarantees differ")));
        for other in [synced, hidden] {
            assert!(mismatch(hidden, other).is_some_and(|it| it.contains("not known to be equal")));
        }
    }
}
