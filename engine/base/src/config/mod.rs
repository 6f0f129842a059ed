//! Settings: of the broker, of topics and of groups, under Kafka's own names.
//!
//! Owns the tables of names, types, bounds, defaults and texts, the `server.properties` syntax,
//! the layers that a value can come from, and the typed [`BrokerConfig`] and [`TopicConfig`].
//! Texts come in and typed values go out. It knows no Kafka error code, and reads only the files of
//! config providers and the host name.
//!
//! Imports go one way. The tables come first, then the sources of values, then the typed settings
//! of each subject. `broker.rs` assembles those, and the files that take a [`BrokerConfig`] come
//! last.
//!
//! Invariant: a typed configuration that exists is valid. Failure is a [`ConfigError`], one line
//! that names the setting, where it came from and the nearest known name.

mod accepted_table;
mod alter;
mod authorizer_table;
mod broker;
mod broker_security;
mod broker_table;
mod client_metrics;
mod cluster;
mod connection_moves;
mod connections;
mod cpu_list;
mod definition;
mod describe;
mod dynamic;
mod dynamic_layer;
mod environment;
mod error;
mod expiry;
mod founding;
mod group;
mod group_table;
mod groups;
mod host_name;
mod ignored;
mod layers;
mod listener;
mod listener_limits;
mod lookup;
mod member;
mod metadata_limits;
mod metrics;
mod nearest;
mod node_states;
mod own_table;
mod peer_protocol;
mod properties;
mod providers;
mod quotas;
mod reader;
mod registry;
mod restrictions;
mod security;
mod share;
mod socket_buffers;
mod source;
mod startup;
mod state_limits;
mod tier;
mod tier_request;
mod topic;
mod topic_table;
mod transactions;
mod zookeeper;

pub(crate) use self::environment::environment_name;
#[doc(hidden)]
pub use self::{
    accepted_table::ACCEPTED_DEFINITIONS,
    alter::{Change, Operation, Scope, apply, apply_to_subscription},
    broker::{Explained, JournalConfig},
    broker_table::BROKER_DEFINITIONS,
    client_metrics::MetricsSubscription,
    cluster::{ClusterConfig, address_text},
    connection_moves::ConnectionMoves,
    connections::ConnectionLimits,
    cpu_list::CpuList,
    definition::{Definition, Rule, Synonym, Usage, Value, ValueType},
    describe::{Entry, EntrySource, EntrySynonym, TopicDefaults},
    dynamic::{Update, ignored_change, update_of},
    dynamic_layer::DynamicSettings,
    expiry::{Expiry, ExpiryDefaults, ExpiryFloor, NEVER},
    founding::{Founding, Mode},
    group::{GroupSettings, GroupValues},
    group_table::GROUP_DEFINITIONS,
    groups::{Assignor, ConsumerGroupConfig, CoordinatorConfig, GroupConfig, Migration},
    ignored::check_setting_name,
    listener::{Listener, SecurityProtocol},
    lookup::{broker_definition, is_public_setting},
    member::MemberConfig,
    metadata_limits::MetadataLimits,
    metrics::MetricsConfig,
    nearest::nearest,
    node_states::{
        AUDIT_ENABLE, DECOMMISSIONED_BROKERS, DRAINED_BROKERS, NodeStates, REMOVED_VOTERS,
    },
    properties::{Property, parse as parse_properties},
    quotas::QuotaConfig,
    registry::REGISTRY_LISTENER,
    restrictions::{RESTRICTIONS, Restriction},
    security::{AuthorizerConfig, LAG_USER, METRICS_LISTENER, SecurityConfig},
    share::{OffsetReset, ShareSettings},
    socket_buffers::SocketBuffers,
    source::Origin,
    state_limits::StateLimits,
    tier::{Limits, TIER_RESTORE, TierConfig, TierLocation, TierSettings},
    tier_request::{TierAction, TierRequest},
    topic::{
        CleanupPolicy, CompressionType, Overrides, TimestampType, TopicConfig, topic_definition,
    },
    topic_table::TOPIC_DEFINITIONS,
    transactions::TransactionConfig,
};
pub use self::{
    broker::BrokerConfig,
    error::ConfigError,
    source::{Flag, Sources},
};

#[cfg(test)]
mod tests;
