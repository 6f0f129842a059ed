//! What the words of `--targets` stand for, without starting or asking any broker.

use millrace_base::text::split_setting;
use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use crate::{
    result::Lineup,
    secrets::{hidden_in_target, target_parts},
};

/// Whom a run measures that is told of nobody.
pub(crate) const DEFAULT_SERVERS: &str = "localhost:9092";

pub(crate) const NODES: usize = 3;

/// The settings that could make a broker write outside the worker's directory.
const PATH_SETTINGS: [&str; 5] = ["config", "data-dir", "log.dir", "log.dirs", "metadata.log.dir"];

/// The product that a cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Product {
    Millrace,
    Kafka,
}

/// The product and the number of nodes that a target of this kind starts; `None` for an address.
pub(crate) fn product_of(kind: &str) -> Option<(Product, usize)> {
    match kind {
        "millrace" => Some((Product::Millrace, 1)),
        "millrace-3" => Some((Product::Millrace, NODES)),
        "kafka" => Some((Product::Kafka, 1)),
        "kafka-3" => Some((Product::Kafka, NODES)),
        _ => None,
    }
}

/// How many nodes are started for a word of `--targets`; `None` for an address.
pub(crate) fn nodes_of(word: &str) -> Option<usize> {
    Some(product_of(target_parts(word).first()?)?.1)
}

/// The addresses in `text`. Kafka's clients ignore a listener name in front of one.
pub(crate) fn servers_of(text: &str) -> String {
    let addresses = text.split(',').map(|it| it.split_once("://").map_or(it, |it| it.1));
    addresses.collect::<Vec<_>>().join(",")
}

impl Lineup {
    /// The addresses of each target that is not started for the run.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let named =
            self.targets.iter().filter(|it| nodes_of(it).is_none()).map(|it| hidden_in_target(it));
        let default = self.bootstrap_server.as_deref().unwrap_or(DEFAULT_SERVERS);
        named
            .chain(self.targets.is_empty().then(|| default.to_owned()))
            .map(|it| servers_of(&it))
            .collect()
    }

    /// The longest preheating of a target, in seconds.
    #[must_use]
    pub fn longest_preheat_s(&self, limit_s: u64) -> u64 {
        let has_jvm =
            self.targets.iter().any(|it| nodes_of(it).is_some() && it.starts_with("kafka"));
        self.preheat_s.unwrap_or(if has_jvm { limit_s } else { 0 })
    }

    fn started(&self) -> impl Iterator<Item = (Product, usize)> {
        self.targets.iter().filter_map(|word| product_of(word.split('+').next()?))
    }

    pub(crate) fn starts_brokers(&self) -> bool {
        self.started().next().is_some()
    }

    /// How many of the targets start Kafka.
    pub(crate) fn kafka_targets(&self) -> usize {
        self.started().filter(|it| it.0 == Product::Kafka).count()
    }

    /// Checks that the targets can be started on `count` other hosts.
    pub(crate) fn check_for_hosts(&self, count: usize) -> Result<()> {
        if let Some(nodes) = self.started().map(|it| it.1).max().filter(|it| *it != count) {
            return Err(ClientError::invalid(format!(
                "--hosts names {count}, but the targets need {nodes}: `millrace` and `kafka` run \
                 on one host, and `millrace-3` and `kafka-3` on three"
            )));
        }
        let parts = |word: &String| {
            // Kafka's file is read here, and its paths are left out.
            let is_kafka = word.starts_with("kafka");
            target_parts(word)
                .into_iter()
                .filter(move |it| !(is_kafka && it.starts_with("config=")))
        };
        for part in self.targets.iter().flat_map(parts) {
            let Some((name, value)) = split_setting(&part) else { continue };
            let inner = split_setting(value).filter(|_| matches!(name, "set" | "override"));
            let name = inner.map_or(name, |it| it.0);
            if PATH_SETTINGS.contains(&name) {
                return Err(ClientError::invalid(format!(
                    "--targets: {name} cannot be set with --hosts, because the benchmark uses only \
                     directories that it made; choose the disk with --host-dir"
                )));
            }
        }
        Ok(())
    }
}
