//! Forming and operating a cluster: replication, elections, reassignments and health.

mod balancing;
mod bulk_load;
mod busy_disks_cluster;
pub(crate) mod cluster_clients;
mod cluster_data;
mod cluster_elections;
mod cluster_files;
mod cluster_health;
mod cluster_operations;
mod cluster_reassignment;
mod cluster_requests;
pub(crate) mod cluster_shapes;
pub(crate) mod cluster_start;
mod cluster_verdicts;
pub(crate) mod controller_listener;
mod default_replicas;
mod housekeeping;
mod many_partitions;
mod moves_beside_other_tools;
mod runbooks;
mod slow_disk;
