//! Consumer groups, share groups, streams groups and transactions.

pub(crate) mod exactly_once;
mod feature_pairs;
mod groups;
mod growth;
mod long_listings;
mod native_groups;
mod planned_changes;
mod queue_kills;
mod replaced_coordinators;
mod share_delivery;
mod share_groups;
mod streams_groups;
mod transactions;
