//! Mirroring from and to Kafka, and upgrades from earlier releases.

mod cluster_upgrade;
mod mirror_broker;
mod mirror_copy;
mod mirror_cut_over;
mod mirror_kafka;
mod protocol_levels;
mod released_data;
mod releases;
mod rolling_upgrade;
