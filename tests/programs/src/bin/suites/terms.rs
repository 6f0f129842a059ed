//! What a suite takes for granted: of the broker, the same for every make, and of the world around
//! it, which decides what is run at all.

use millrace_tests::pattern::matches;

use crate::{
    brokers::Nodes,
    security::{self, User},
};

/// The reason for leaving out tests that do run on three nodes.
pub(crate) const SEVERAL_BROKERS: &str = "several brokers";

/// The setting that turns ACLs on.
pub(crate) const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

/// One suite's terms.
pub(crate) struct Terms {
    /// The port that its tests have written down, if they have.
    pub port: Option<u16>,
    /// The port that clients are told to use, where the suite has a proxy before the broker.
    pub advertised_port: Option<u16>,
    /// Settings of the broker.
    pub settings: &'static [(&'static str, &'static str)],
    /// The user of its tests. With one, each node also has a SASL and a TLS listener.
    pub user: Option<User>,
    /// Topics of one partition that its authors make by hand.
    pub topics: &'static [&'static str],
    /// Tests that are run against no broker.
    pub left_out: &'static [LeftOut],
}

/// Tests that want what these runs do not have, for either make of broker.
pub(crate) struct LeftOut {
    /// Their names; `*` stands for any text.
    pub tests: &'static [&'static str],
    /// What they want.
    pub reason: &'static str,
}

impl Terms {
    /// Those of a suite that wants a broker as it comes.
    pub(crate) const PLAIN: Self = Self {
        port: None,
        advertised_port: None,
        settings: &[],
        user: None,
        topics: &[],
        left_out: &[],
    };

    /// The client listeners of the node with this plaintext port.
    pub(crate) fn listeners(&self, host: &str, port: u16) -> String {
        let plaintext = format!("PLAINTEXT://{host}:{port}");
        match self.user {
            Some(_) => format!("{plaintext},{}", security::listeners(host, port)),
            None => plaintext,
        }
    }

    /// The host that clients are told to use.
    pub(crate) fn advertised_host(&self) -> &'static str {
        let listener = self.setting("advertised.listeners");
        let address = listener.and_then(|it| it.strip_prefix("PLAINTEXT://")?.rsplit_once(':'));
        address.map_or("127.0.0.1", |(host, _)| host)
    }

    /// How many client ports in a row each node takes.
    pub(crate) fn ports_per_node(&self) -> u16 {
        if self.user.is_some() { security::PORTS_PER_NODE } else { 1 }
    }

    /// The value of a broker setting, if the suite has one.
    pub(crate) fn setting(&self, name: &str) -> Option<&'static str> {
        self.settings.iter().find(|(given, _)| *given == name).map(|(_, value)| *value)
    }

    /// Whether the test is run on this number of nodes.
    pub(crate) fn include(&self, test: &str, nodes: Nodes) -> bool {
        let applies = |it: &&LeftOut| nodes == Nodes::One || it.reason != SEVERAL_BROKERS;
        let mut patterns = self.left_out.iter().filter(applies).flat_map(|it| it.tests);
        !patterns.any(|pattern| matches(pattern, test))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_needs_several_brokers_runs_on_three_nodes() {
        const TERMS: Terms = Terms {
            left_out: &[
                LeftOut { tests: &["follower"], reason: SEVERAL_BROKERS },
                LeftOut { tests: &["tls"], reason: "TLS" },
            ],
            ..Terms::PLAIN
        };
        assert!(!TERMS.include("follower", Nodes::One) && TERMS.include("follower", Nodes::Three));
        assert!(!TERMS.include("tls", Nodes::Three));
    }

    #[test]
    fn what_is_left_out_is_named_whole_or_in_part() {
        const TERMS: Terms = Terms {
            left_out: &[LeftOut { tests: &["TestAcl", "*_tls", "sasl*", "*_java_*"], reason: "" }],
            ..Terms::PLAIN
        };
        for test in ["TestAcl", "client::test_tls", "_tls", "sasl", "sasl::a", "from_java_to_c"] {
            assert!(!TERMS.include(test, Nodes::One), "{test}");
        }
        for test in ["TestAcls", "test_tls_again", "a_sasl", "from_java", ""] {
            assert!(TERMS.include(test, Nodes::One), "{test}");
        }
    }
}
