//! Decides from the settings and the format flags whether new log directories become those of a
//! single node or of a cluster member.

use super::{
    BrokerConfig, MemberConfig, SecurityProtocol, address_text,
    listener::{host_and_port, is_loopback, is_wildcard},
};

/// When a controller with empty directories may found a cluster. Formatting decides it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Founding {
    /// Once all listed voters answer. A wiped disk looks like this, so nothing less is safe.
    #[default]
    Unanimous,
    /// Once most voters of `controller.quorum.voters` answer, and were formatted too.
    Majority,
    /// The same for the voters of `--initial-controllers`, each as `HOST:PORT`.
    Initial(Vec<String>),
    /// Alone, as `--standalone` asks.
    Standalone,
    /// Never, as `--no-initial-controllers` asks.
    Join,
}

/// What new log directories become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Those of a single node.
    Alone,
    /// The same, although the only bootstrap server is another port of this host.
    Apart,
    /// Those of a cluster's only voter, or of a single node if the controller listener is unusable.
    OnlyVoter,
    /// Those of a member of a cluster.
    Member,
}

impl BrokerConfig {
    /// What `wanted` comes to with these settings. As in Kafka, a list of voters outranks the flags
    /// of a dynamic quorum.
    #[must_use]
    pub fn founding(&self, wanted: Founding) -> Founding {
        match (wanted, self.cluster.has_static_voters()) {
            (Founding::Initial(_) | Founding::Join | Founding::Standalone, true) => {
                Founding::Majority
            }
            (Founding::Initial(voters), false) if voters.len() == 1 => Founding::Standalone,
            (Founding::Majority, false) => Founding::Unanimous,
            (wanted, _) => wanted,
        }
    }

    /// `founding` is `None` if no cluster ID was chosen for the directories. A file that Kafka
    /// would not start describes a single node, unless it names another voter, or that could split
    /// a chosen cluster ID.
    #[must_use]
    pub fn mode(&self, founding: Option<&Founding>) -> Mode {
        let cluster = &self.cluster;
        let has_company = matches!(founding, Some(Founding::Initial(_) | Founding::Join))
            && cluster.names_a_quorum();
        if cluster.names_other_nodes() || (has_company && cluster.enable.is_none()) {
            return Mode::Member;
        }
        if cluster.enable.is_some() || !cluster.names_a_quorum() {
            return Mode::Alone;
        }
        let is_standalone = founding == Some(&Founding::Standalone);
        if self.node_id.is_some_and(|node| cluster.lists_only_another_voter(node)) {
            return Mode::Member;
        }
        let Some(member) = self.member().ok().filter(|_| cluster.has_controller_listener()) else {
            return Mode::Alone;
        };
        if is_standalone || member.lists_only_itself() {
            Mode::OnlyVoter
        } else if founding.is_none() && member.seeds.iter().all(|seed| is_on_loopback(seed)) {
            // Kafka's sample file, with other ports in `listeners`.
            Mode::Apart
        } else {
            Mode::Member
        }
    }

    /// [`BrokerConfig::member`] for a start. An only voter that calls itself `localhost` listens on
    /// the loopback interface, unless its records are open to the network anyway.
    ///
    /// # Errors
    /// As [`BrokerConfig::member`].
    pub fn starting_member(&self) -> Result<MemberConfig, super::ConfigError> {
        let mut member = self.member()?;
        let is_alone = member.lists_only_itself();
        if !is_alone && !matches!(&member.seeds[..], [seed] if is_on_loopback(seed)) {
            return Ok(member);
        }
        if is_loopback(&member.advertised.0) && is_wildcard(&member.bind.0) {
            let is_open =
                self.listeners.iter().all(|it| it.protocol == SecurityProtocol::Plaintext);
            match self.listeners.get(self.inter_broker_index()) {
                Some(it) if is_alone && is_open && !is_loopback(&it.advertised_host) => {
                    member.advertised.0.clone_from(&it.advertised_host);
                }
                Some(_) if !self.cluster.names_other_nodes() => {
                    member.bind.0.clone_from(&member.advertised.0);
                }
                _ => {}
            }
        }
        if is_alone {
            member.seeds = vec![address_text(&member.advertised.0, member.advertised.1)];
        }
        Ok(member)
    }
}

impl MemberConfig {
    /// Whether the only listed controller is this node, as far as the settings show it.
    #[must_use]
    pub fn lists_only_itself(&self) -> bool {
        let [seed] = &self.seeds[..] else { return false };
        let is_local = host_and_port(seed).is_some_and(|(host, port)| {
            let is_bound = is_wildcard(&self.bind.0) || self.bind.0 == host || host == "localhost";
            is_loopback(&host) && is_bound && port == self.bind.1
        });
        match &self.voters[..] {
            [] => is_local || *seed == address_text(&self.advertised.0, self.advertised.1),
            voters => voters == [self.node],
        }
    }

    /// Whether the address that this node gives its peers is of use only on its own host.
    #[must_use]
    pub fn advertises_loopback(&self) -> bool {
        is_loopback(&self.advertised.0)
    }

    /// Whether the peer listener binds all interfaces.
    #[must_use]
    pub fn binds_all_interfaces(&self) -> bool {
        is_wildcard(&self.bind.0)
    }
}

fn is_on_loopback(address: &str) -> bool {
    host_and_port(address).is_some_and(|(host, _)| is_loopback(&host))
}
