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
mod random;

pub use disk::FakeDisk;
#[cfg(test)]
pub(crate) use disk::mount::Mount;
pub use executor::{FakeEnv, Sim};
pub use fault::{FaultPoint, StepFault};
pub use file::FakeFile;
pub use random::Random;

use std::sync::Arc;

use super::{
    mesh::{self, Mesh},
    port::Port,
};

/// The queues of a world with one shard, which has nobody to talk to.
///
/// Panics when the process has no descriptor left.
#[must_use]
pub fn lone_mesh<M: Send>() -> Mesh<M> {
    let port = Port::new(0).expect("a descriptor is left");
    mesh::weave(&[Arc::new(port)]).end(0)
}

#[cfg(test)]
mod tests;
