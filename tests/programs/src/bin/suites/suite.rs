//! The suites by name: how each is installed, what it assumes of a broker, and its tests.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use millrace_tests::{install::Outcome, pki::Authority};

use crate::{
    brokers::Nodes, case::Case, franz_go, kafka_go, kafka_python, kafka_tools, librdkafka,
    node_rdkafka, rdkafka_crate, rskafka, sarama, terms::Terms,
};

/// Somebody else's suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Suite {
    /// librdkafka's own, as the crate `rdkafka-sys` carries it.
    Librdkafka,
    /// The same over the consumer protocol of KIP-848.
    LibrdkafkaConsumer,
    /// Those of its tests that want a broker which makes no topic by itself.
    LibrdkafkaNoauto,
    /// Those of its tests that want an authorizer.
    LibrdkafkaAcls,
    /// franz-go's `kgo`.
    FranzGo,
    /// segmentio's kafka-go.
    KafkaGo,
    /// sarama's functional tests.
    Sarama,
    /// The crate `rdkafka`.
    Rdkafka,
    /// The crate `rskafka`.
    Rskafka,
    /// kafka-python's integration tests.
    KafkaPython,
    /// node-rdkafka's end-to-end tests.
    NodeRdkafka,
    /// The command line tools of Apache Kafka, by checks of our own.
    KafkaTools,
}

impl Suite {
    /// Its name on the command line and of its file of results.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Librdkafka => "librdkafka",
            Self::LibrdkafkaConsumer => "librdkafka-consumer",
            Self::LibrdkafkaNoauto => "librdkafka-noauto",
            Self::LibrdkafkaAcls => "librdkafka-acls",
            Self::FranzGo => "franz-go",
            Self::KafkaGo => "kafka-go",
            Self::Sarama => "sarama",
            Self::Rdkafka => "rdkafka",
            Self::Rskafka => "rskafka",
            Self::KafkaPython => "kafka-python",
            Self::NodeRdkafka => "node-rdkafka",
            Self::KafkaTools => "kafka-tools",
        }
    }

    /// What its tests assume, the same for every make of broker.
    pub(crate) fn terms(self) -> &'static Terms {
        match self {
            Self::Librdkafka | Self::LibrdkafkaConsumer => &librdkafka::TERMS,
            Self::LibrdkafkaNoauto => &librdkafka::NO_AUTO_CREATE_TERMS,
            Self::LibrdkafkaAcls => &librdkafka::ACL_TERMS,
            Self::FranzGo => &franz_go::TERMS,
            Self::KafkaGo => &kafka_go::TERMS,
            Self::Sarama => &sarama::TERMS,
            Self::Rdkafka => &rdkafka_crate::TERMS,
            Self::Rskafka => &rskafka::TERMS,
            Self::KafkaPython => &kafka_python::TERMS,
            Self::NodeRdkafka => &node_rdkafka::TERMS,
            Self::KafkaTools => &kafka_tools::TERMS,
        }
    }

    /// Fetches and builds it, once; the folder where it is.
    ///
    /// # Errors
    /// The package managers' and compilers'.
    pub(crate) fn install(self, nodes: Nodes) -> Outcome<PathBuf> {
        match self {
            Self::Librdkafka
            | Self::LibrdkafkaConsumer
            | Self::LibrdkafkaNoauto
            | Self::LibrdkafkaAcls => librdkafka::install(),
            Self::FranzGo => franz_go::install(),
            Self::KafkaGo => kafka_go::install(),
            Self::Sarama => sarama::install(nodes),
            Self::Rdkafka => rdkafka_crate::install(),
            Self::Rskafka => rskafka::install(),
            Self::KafkaPython => kafka_python::install(),
            Self::NodeRdkafka => node_rdkafka::install(),
            Self::KafkaTools => kafka_tools::install(),
        }
    }

    /// What it needs beside the brokers at `addresses` while its tests run.
    ///
    /// # Errors
    /// It does not start.
    pub(crate) fn proxy(self, addresses: &[String]) -> Outcome<Option<sarama::Proxy>> {
        match self {
            Self::Sarama => sarama::Proxy::start(addresses).map(Some),
            _ => Ok(None),
        }
    }

    /// All of its tests that want a broker and are not left out, for the one at `bootstrap`, which
    /// behaves like this version of Apache Kafka. `authority` has signed its certificate, if any.
    ///
    /// # Errors
    /// The suite does not say which there are, or has none.
    pub(crate) fn cases(
        self,
        home: &Path,
        bootstrap: &str,
        kafka_version: &str,
        nodes: Nodes,
        authority: &Authority,
    ) -> Outcome<Vec<Case>> {
        let mut cases = match self {
            Self::Librdkafka => librdkafka::cases(home, bootstrap, "classic"),
            Self::LibrdkafkaConsumer => librdkafka::cases(home, bootstrap, "consumer"),
            Self::LibrdkafkaNoauto => librdkafka::no_auto_create_cases(home, bootstrap),
            Self::LibrdkafkaAcls => librdkafka::acl_cases(home, bootstrap),
            Self::FranzGo => franz_go::cases(home, bootstrap, nodes),
            Self::KafkaGo => kafka_go::cases(home),
            Self::Sarama => sarama::cases(home),
            Self::Rdkafka => rdkafka_crate::cases(home, bootstrap),
            Self::Rskafka => rskafka::cases(home, bootstrap),
            Self::KafkaPython => kafka_python::cases(home, bootstrap, kafka_version, authority),
            Self::NodeRdkafka => node_rdkafka::cases(home, bootstrap),
            Self::KafkaTools => kafka_tools::cases(home, bootstrap, nodes),
        }?;
        cases.retain(|case| self.terms().include(&case.name, nodes));
        if cases.is_empty() { Err("it lists no tests".into()) } else { Ok(cases) }
    }
}
