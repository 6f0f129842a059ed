//! What the members and offsets of groups take in memory, all coordinators of a shard together.
//!
//! Clients choose what they say of themselves, and it is kept until their sessions end, for long
//! after their connections. Invariant: the memory counted for a member is released when the
//! member is dropped.

use std::{cell::Cell, rc::Rc};

use super::values::Opaque;
use crate::limits::{GROUP_MEMBERS_BYTES_MAX, GROUP_OFFSETS_TIMES_MEMBERS};

/// Of each member beside its texts and protocols, in bytes, about: what is kept of it and, where it
/// is the only one, of its group.
const OWN_BYTES: usize = 1 << 10;

/// Of each protocol beside its name and metadata, in bytes, about.
const PROTOCOL_BYTES: usize = 96;

/// The approximate memory of a subscribed topic, without its name.
const NAME_BYTES: usize = 64;

/// The count and its bound; clones share them.
#[derive(Clone, Debug)]
pub struct Memory {
    held_bytes: Rc<Cell<usize>>,
    bound_bytes: usize,
    /// Counted apart: they stay for days, and are to keep no member out.
    offsets_bytes: Rc<Cell<usize>>,
    offsets_bound_bytes: usize,
}

impl Default for Memory {
    fn default() -> Self {
        Self::new(GROUP_MEMBERS_BYTES_MAX)
    }
}

impl Memory {
    /// Memory for members that take up to `bound_bytes` together.
    #[must_use]
    pub fn new(bound_bytes: usize) -> Self {
        Self::with_bounds(bound_bytes, bound_bytes.saturating_mul(GROUP_OFFSETS_TIMES_MEMBERS))
    }

    /// Memory with separate bounds for members and for committed offsets.
    pub(crate) fn with_bounds(bound_bytes: usize, offsets_bound_bytes: usize) -> Self {
        let (held_bytes, offsets_bytes) = Default::default();
        Self { held_bytes, bound_bytes, offsets_bytes, offsets_bound_bytes }
    }

    /// The count and the bound of committed offsets.
    pub(crate) fn of_offsets(&self) -> Self {
        let bound_bytes = self.offsets_bound_bytes;
        Self { held_bytes: self.offsets_bytes.clone(), bound_bytes, ..self.clone() }
    }

    /// What all members take now, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes.get()
    }

    /// The bytes in use and their bound.
    pub(crate) fn usage(&self) -> (usize, usize) {
        (self.held_bytes(), self.bound_bytes)
    }

    /// Whether `wanted_bytes` may take the place of `had_bytes`. What does not grow always may: who
    /// is there goes on when there is no room for others.
    pub(super) fn has_capacity(&self, had_bytes: usize, wanted_bytes: usize) -> bool {
        let more_bytes = wanted_bytes.saturating_sub(had_bytes);
        more_bytes == 0 || self.held_bytes().saturating_add(more_bytes) <= self.bound_bytes
    }
}

/// What is counted for a member, the offsets of a group, or an id that was given to a client.
#[derive(Debug, Default)]
pub(super) struct Held {
    /// Where it is counted; nowhere yet for one that is still being read from the log.
    memory: Option<Memory>,
    bytes: usize,
}

impl Held {
    /// Of a member of the group `id`, with `texts_bytes` for what belongs to it alone.
    pub(super) fn new(memory: &Memory, id: &str, texts_bytes: usize) -> Self {
        // The group's id is in the coordinator's table, in the group and in the line of deadlines.
        let bytes = OWN_BYTES + 3 * id.len() + texts_bytes;
        memory.held_bytes.set(memory.held_bytes() + bytes);
        Self { memory: Some(memory.clone()), bytes }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(memory) = &self.memory {
            memory.held_bytes.set(memory.held_bytes() - self.bytes);
        }
    }
}

/// Memory of the protocols that a member speaks, in bytes, about.
pub(super) fn protocols_bytes(protocols: &[(String, Opaque)]) -> usize {
    protocols.iter().map(|(name, metadata)| PROTOCOL_BYTES + name.len() + metadata.len()).sum()
}

/// The approximate memory of these topic names.
pub(super) fn names_bytes<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    names.into_iter().map(|name| NAME_BYTES + name.len()).sum()
}
