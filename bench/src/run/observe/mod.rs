//! What is seen beside the records: the hosts, their disks and what the brokers have stored.

pub(super) mod backlog;
pub(super) mod idle;
pub(super) mod observer;
pub(super) mod read_back;
pub(super) mod stalls;
