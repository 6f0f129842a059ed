//! Whose settings: by flags of their own, or by type and name, as `kafka-configs.sh` has both.

use clap::{Args, ValueEnum};
use millrace_net::client::admin::{QuotaKind, QuotaName, Resource};

use super::owner::Owner;
use crate::failure::{Failure, Outcome};

/// A kind of what has settings or quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// Topic settings
    Topics,
    /// Broker settings
    Brokers,
    /// Broker log levels
    BrokerLoggers,
    /// Group settings
    Groups,
    /// Subscriptions to client metrics
    ClientMetrics,
    /// User quotas and SCRAM credentials
    Users,
    /// Client quotas, by client.id
    Clients,
    /// IP address quotas
    Ips,
}

/// Which of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Which {
    Of(String),
    /// Those that have nothing of their own.
    Default,
    All,
}

/// Whose settings or quotas.
#[derive(Debug, Args)]
pub(crate) struct Entity {
    /// Type of the entity; without --entity-name, selects all entities of this type
    #[arg(long, value_enum)]
    entity_type: Option<Kind>,
    /// Topic name, user name, client ID, broker ID, group ID, subscription name or IP address
    #[arg(long, value_name = "NAME", requires = "entity_type")]
    entity_name: Option<String>,
    /// Select the default for all entities of the type
    #[arg(long, requires = "entity_type", conflicts_with = "entity_name")]
    entity_default: bool,
    /// Select this topic
    #[arg(long)]
    topic: Option<String>,
    /// Select the broker with this node ID
    #[arg(long, value_name = "ID")]
    broker: Option<String>,
    /// Select the cluster-wide broker defaults
    #[arg(long)]
    broker_defaults: bool,
    /// Select the log levels of the broker with this node ID
    #[arg(long, value_name = "ID")]
    broker_logger: Option<String>,
    /// Select this group
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// Select this subscription to client metrics
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
    /// Select this user's quotas and SCRAM credentials; with --client, the quotas of that pair
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Select the default user quotas
    #[arg(long)]
    user_defaults: bool,
    /// Select the quotas of this client.id
    #[arg(long, value_name = "ID")]
    client: Option<String>,
    /// Select the default client quotas
    #[arg(long)]
    client_defaults: bool,
    /// Select the quotas of this IP address
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// Select the default IP address quotas
    #[arg(long)]
    ip_defaults: bool,
}

/// What the flags of an [`Entity`] name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// Settings of one resource.
    One(Owner),
    /// Settings of all resources of a kind.
    All(Kind),
    /// Quotas by these kinds, each of a name or of any.
    Quotas(Vec<(QuotaKind, Option<QuotaName>)>),
}

impl Kind {
    fn of_quotas(self) -> Option<QuotaKind> {
        match self {
            Self::Users => Some(QuotaKind::User),
            Self::Clients => Some(QuotaKind::ClientId),
            Self::Ips => Some(QuotaKind::Ip),
            Self::Topics
            | Self::Brokers
            | Self::BrokerLoggers
            | Self::Groups
            | Self::ClientMetrics => None,
        }
    }
}

impl Entity {
    /// What is named.
    pub(crate) fn subject(&self) -> Outcome<Subject> {
        let named = self.named();
        let quotas = named.iter().map(|(kind, which)| {
            let name = match which {
                Which::Of(name) => Some(QuotaName::Of(name.clone())),
                Which::Default => Some(QuotaName::Default),
                Which::All => None,
            };
            Some((kind.of_quotas()?, name))
        });
        let quotas: Option<Vec<_>> = quotas.collect();
        match (&named[..], quotas) {
            ([], _) => Err(Failure::line(
                "no entity selected; pass --topic, --broker, --broker-defaults, --broker-logger, \
                 --group, --client-metrics, --user, --client or --ip",
            )),
            (_, Some(quotas)) => Ok(Subject::Quotas(quotas)),
            ([(kind, Which::All)], None) => Ok(Subject::All(*kind)),
            ([(kind, Which::Of(name))], None) => owner(*kind, name).map(Subject::One),
            ([(Kind::Brokers, Which::Default)], None) => {
                Ok(Subject::One(Owner::Resource(Resource::AllBrokers)))
            }
            ([(_, Which::Default)], None) => Err(Failure::line(
                "--entity-default applies only to brokers, users, clients and ips",
            )),
            _ => Err(Failure::line(
                "select one entity at a time; only --user and --client can be combined",
            )),
        }
    }

    fn named(&self) -> Vec<(Kind, Which)> {
        let names = [
            (Kind::Topics, &self.topic),
            (Kind::Brokers, &self.broker),
            (Kind::BrokerLoggers, &self.broker_logger),
            (Kind::Groups, &self.group),
            (Kind::ClientMetrics, &self.client_metrics),
            (Kind::Users, &self.user),
            (Kind::Clients, &self.client),
            (Kind::Ips, &self.ip),
        ];
        let defaults = [
            (Kind::Brokers, self.broker_defaults),
            (Kind::Users, self.user_defaults),
            (Kind::Clients, self.client_defaults),
            (Kind::Ips, self.ip_defaults),
        ];
        let names = names.into_iter().filter_map(|(kind, name)| {
            let name = name.clone()?;
            Some((kind, Which::Of(name)))
        });
        let defaults = defaults.into_iter().filter(|(_, is_given)| *is_given);
        let mut named: Vec<_> = names.collect();
        named.extend(defaults.map(|(kind, _)| (kind, Which::Default)));
        if let Some(kind) = self.entity_type {
            let which = match &self.entity_name {
                Some(name) => Which::Of(name.clone()),
                None if self.entity_default => Which::Default,
                None => Which::All,
            };
            named.push((kind, which));
        }
        named
    }
}

fn owner(kind: Kind, name: &str) -> Outcome<Owner> {
    let node_id = || {
        let wrong = |_| Failure::line(format!("broker {name}: expected a numeric node ID"));
        name.parse::<i32>().map_err(wrong)
    };
    Ok(Owner::Resource(match kind {
        Kind::ClientMetrics => return Ok(Owner::Subscription(name.to_owned())),
        Kind::Brokers => Resource::Broker(node_id()?),
        Kind::BrokerLoggers => Resource::BrokerLogger(node_id()?),
        Kind::Groups => Resource::Group(name.to_owned()),
        // The others are quotas.
        _ => Resource::Topic(name.to_owned()),
    }))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Typed {
        #[command(flatten)]
        entity: Entity,
    }

    fn subject(arguments: &[&str]) -> Option<Subject> {
        let typed = Typed::try_parse_from([&["configs"], arguments].concat());
        typed.expect("flags that are known").entity.subject().ok()
    }

    #[test]
    fn both_ways_to_name_something_mean_the_same() {
        let topic = Some(Subject::One(Owner::Resource(Resource::Topic("t".to_owned()))));
        assert_eq!(subject(&["--topic", "t"]), topic);
        assert_eq!(subject(&["--entity-type", "topics", "--entity-name", "t"]), topic);
        let defaults = Some(Subject::One(Owner::Resource(Resource::AllBrokers)));
        assert_eq!(subject(&["--broker-defaults"]), defaults);
        assert_eq!(subject(&["--entity-type", "brokers", "--entity-default"]), defaults);
        assert_eq!(subject(&["--entity-type", "groups"]), Some(Subject::All(Kind::Groups)));
        let refused: [&[&str]; 3] = [&[], &["--topic", "t", "--user", "u"], &["--broker", "one"]];
        for wrong in refused {
            assert_eq!(subject(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn quotas_of_a_users_clients_name_both() {
        let user = (QuotaKind::User, Some(QuotaName::Of("u".to_owned())));
        let clients = (QuotaKind::ClientId, Some(QuotaName::Default));
        let both = Subject::Quotas(vec![user, clients]);
        assert_eq!(subject(&["--user", "u", "--client-defaults"]), Some(both));
        let all = Subject::Quotas(vec![(QuotaKind::Ip, None)]);
        assert_eq!(subject(&["--entity-type", "ips"]), Some(all));
    }
}
