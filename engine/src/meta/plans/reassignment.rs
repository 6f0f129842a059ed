//! The steps of a partition reassignment (KIP-455). New replicas are added first, and old ones are
//! removed only when all new ones are in sync.

use crate::{
    meta::records::partition::{PartitionState, Replicas},
    types::NodeId,
};

fn without(nodes: &[NodeId], excluded: &[NodeId]) -> Replicas {
    nodes.iter().copied().filter(|node| !excluded.contains(node)).collect()
}

/// The state at the start of a move to `target`. Replicas that a previous reassignment added and
/// `target` does not have are removed with the old ones.
pub(super) fn begin(state: &PartitionState, target: &[NodeId]) -> PartitionState {
    let removing = without(&state.replicas, target);
    let mut adding = state.adding.clone();
    adding.extend(without(target, &state.replicas));
    let replicas = target.iter().chain(&removing).copied().collect();
    PartitionState { replicas, adding, removing, ..state.clone() }
}

/// The state at the start of the way back to the original replicas.
pub(super) fn cancel(state: &PartitionState) -> PartitionState {
    begin(state, &without(&state.replicas, &state.adding))
}

/// Ends the reassignment if the new replicas are in sync, and enough remain to commit. The caller
/// replaces a leader that was removed.
pub(super) fn complete(state: &mut PartitionState, min_isr: usize, alive: &[NodeId]) {
    if !state.is_reassigning() {
        return;
    }
    let target = without(&state.replicas, &state.removing);
    let isr = without(&state.isr, &state.removing);
    let have_caught_up = without(&state.adding, &state.removing).iter().all(|it| isr.contains(it));
    let has_enough = isr.len() >= min_isr.min(target.len());
    if have_caught_up && has_enough && isr.iter().any(|node| alive.contains(node)) {
        state.emptied = without(&state.emptied, &state.removing);
        (state.replicas, state.isr) = (target, isr);
        state.eligible.clear();
        state.adding.clear();
        state.removing.clear();
    }
}
