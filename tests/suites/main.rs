//! The suites that test a real broker process from outside, in one folder for each subject.

mod access;
mod benchmark;
mod cluster;
mod commands;
mod coordinators;
mod failures;
mod migration;
mod node;
mod protocol;
mod registry;
mod storage;
