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

pub use accepted_table::ACCEPTED_DEFINITIONS;
pub use alter::apply_to_subscription;
pub use alter::{Change, Operation, Scope, apply};
pub use broker::{BrokerConfig, Explained, JournalConfig};
pub use broker_table::BROKER_DEFINITIONS;
pub use client_metrics::MetricsSubscription;
pub use cluster::{ClusterConfig, address_text};
pub use connection_moves::ConnectionMoves;
pub use connections::ConnectionLimits;
pub use cpu_list::CpuList;
pub use definition::{Definition, Rule, Synonym, Usage, Value, ValueType};
pub use describe::{Entry, EntrySource, EntrySynonym};
pub use dynamic::{Update, ignored_change, update_of};
pub use dynamic_layer::DynamicSettings;
pub(crate) use environment::environment_name;
pub use error::ConfigError;
pub use expiry::{Expiry, ExpiryDefaults, ExpiryFloor, NEVER};
pub use founding::{Founding, Mode};
pub use group::GroupSettings;
pub use group::GroupValues;
pub use group_table::GROUP_DEFINITIONS;
pub use groups::{Assignor, ConsumerGroupConfig, CoordinatorConfig, GroupConfig, Migration};
pub use ignored::check_setting_name;
pub use listener::{Listener, SecurityProtocol};
pub use lookup::broker_definition;
pub use member::MemberConfig;
pub use metadata_limits::MetadataLimits;
pub use metrics::MetricsConfig;
pub use nearest::nearest;
pub use node_states::{DECOMMISSIONED_BROKERS, DRAINED_BROKERS, NodeStates, REMOVED_VOTERS};
pub use properties::{Property, parse as parse_properties};
pub use quotas::QuotaConfig;
pub use registry::REGISTRY_LISTENER;
pub use restrictions::{RESTRICTIONS, Restriction};
pub use security::{AuthorizerConfig, LAG_USER, METRICS_LISTENER, SecurityConfig};
pub use share::{OffsetReset, ShareSettings};
pub use socket_buffers::SocketBuffers;
pub use source::{Flag, Origin, Sources};
pub use state_limits::StateLimits;
pub use tier::{Limits, TierSettings};
pub use tier::{TIER_RESTORE, TierConfig, TierLocation};
pub use tier_request::{TierAction, TierRequest};
pub use topic::{
    CleanupPolicy, CompressionType, Overrides, TimestampType, TopicConfig, topic_definition,
};
pub use topic_table::TOPIC_DEFINITIONS;
pub use transactions::TransactionConfig;

#[cfg(test)]
mod tests;
