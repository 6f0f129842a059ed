//! A world for tests: a seeded executor with virtual time ([`Sim`]) and a disk that loses what it
//! was never told to keep ([`FakeDisk`], whose head states the faults).
//!
//! Everything that can happen in several orders happens in one drawn from the seed, so a failing
//! seed fails again. Knows no logs. Compiled for tests and the feature `fake-io` only.

mod disk;
mod executor;
mod fault;
mod file;
mod inode;
mod names;

pub use disk::FakeDisk;
pub use disk::mount::Mount;
pub use executor::{FakeEnv, Sim};
pub use fault::{FaultPoint, StepFault};
#[cfg(test)]
pub(crate) use file::FakeFile;

pub use crate::random::Random;

use std::sync::Arc;

use super::{
    mesh::{self, Mesh, Remote},
    port::Port,
};
use crate::limits::MAILBOX_QUEUE_MIN;

/// The queues of a world with one shard, which has nobody to talk to.
///
/// Panics when the process has no descriptor left.
#[must_use]
pub fn lone_mesh<M: Send>() -> Mesh<M> {
    let port = Port::new(0).expect("a descriptor is left");
    mesh::weave(&[Arc::new(port)]).end(0)
}

/// The queues of `count` shards that run on one [`Sim`]: the end of the control thread, and that of
/// each shard. The queues are short, so that they are sometimes full.
///
/// Panics when the process has no descriptor left.
#[must_use]
pub fn simulated_mesh<M: Send>(count: usize) -> (Remote<M>, Vec<Mesh<M>>) {
    let port = |shard| Arc::new(Port::new(shard).expect("a descriptor is left"));
    let ports: Vec<_> = (0..count).map(port).collect();
    let remote = mesh::weave_with_depth(&ports, MAILBOX_QUEUE_MIN);
    let ends = (0..count).map(|shard| remote.end(shard)).collect();
    (remote, ends)
}

#[cfg(test)]
mod tests;
