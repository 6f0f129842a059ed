//! Decides which records to write, for admin commands and for the controller. It does no I/O.

pub(super) mod assignment;
mod audit;
mod client_metrics;
pub(super) mod command;
pub(crate) mod controller;
pub(super) mod default_replicas;
pub(crate) mod election;
mod features;
mod first_broker;
mod mirror;
mod partitions;
pub(super) mod plan;
pub(super) mod planner;
mod quotas;
mod reassignment;
pub(super) mod restore;
mod schemas;
mod security;
mod settings;
mod shard_balance;
pub(super) mod tier;
