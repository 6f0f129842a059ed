//! Whatever has settings, and how they are read and changed.

use std::fmt;

use millrace_net::client::admin::{Admin, AlterOp, ConfigEntry, ConfigSource, Resource};

use crate::failure::{Failure, Outcome};

/// The owner of settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// A topic, a broker or a group.
    Resource(Resource),
    /// A subscription to client metrics, by name.
    Subscription(String),
}

impl Owner {
    /// All its settings.
    pub(crate) fn describe(&self, admin: &mut Admin) -> Outcome<Vec<ConfigEntry>> {
        self.check_online(admin)?;
        let entries = match self {
            Self::Resource(resource) => admin.describe_configs(resource, None),
            Self::Subscription(name) => admin.describe_client_metrics(name),
        };
        Ok(entries.map_err(|error| error.during(&self.to_string()))?)
    }

    /// Changes its settings.
    pub(crate) fn alter(&self, admin: &mut Admin, changes: &[AlterOp]) -> Outcome {
        self.check_online(admin)?;
        let result = match self {
            Self::Resource(resource) => admin.alter_configs(resource, changes),
            Self::Subscription(name) => admin.alter_client_metrics(name, changes),
        };
        Ok(result.map_err(|error| error.during(&self.to_string()))?)
    }

    /// The metadata omits an offline broker, so the client would report that there is none.
    fn check_online(&self, admin: &mut Admin) -> Outcome {
        let Self::Resource(Resource::Broker(id) | Resource::BrokerLogger(id)) = self else {
            return Ok(());
        };
        let (_, offline) = admin.online_and_fenced_brokers().unwrap_or_default();
        if offline.iter().any(|it| it.node_id == *id) {
            return Err(Failure::line(format!("broker {id} is offline; start it and try again")));
        }
        Ok(())
    }

    /// Whether a setting was changed on this owner, at run time.
    pub(crate) fn has_set(&self, entry: &ConfigEntry) -> bool {
        let own = match self {
            Self::Resource(Resource::Topic(_)) => ConfigSource::DynamicTopicConfig,
            Self::Resource(Resource::Broker(_)) => ConfigSource::DynamicBrokerConfig,
            Self::Resource(Resource::AllBrokers) => ConfigSource::DynamicDefaultBrokerConfig,
            Self::Resource(Resource::BrokerLogger(_)) => ConfigSource::DynamicBrokerLoggerConfig,
            Self::Resource(Resource::Group(_)) => ConfigSource::DynamicGroupConfig,
            Self::Subscription(_) => ConfigSource::CLIENT_METRICS,
        };
        entry.source == own
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource(Resource::Topic(name)) => write!(out, "topic {name}"),
            Self::Resource(Resource::Broker(id)) => write!(out, "broker {id}"),
            Self::Resource(Resource::AllBrokers) => write!(out, "all brokers"),
            Self::Resource(Resource::BrokerLogger(id)) => write!(out, "broker-logger {id}"),
            Self::Resource(Resource::Group(id)) => write!(out, "group {id}"),
            Self::Subscription(name) => write!(out, "client-metric {name}"),
        }
    }
}
