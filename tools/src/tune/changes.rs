//! Makes and reverts changes. The original values are durable before the first write, and stay in
//! the state file until they are restored.

use std::io;

use nix::errno::Errno;

use super::{
    host::Host,
    report::Effect,
    state::{Lock, Originals, Saved, StateFile},
    tunable::{Change, Tunable},
};
use crate::failure::{Failure, Outcome};

/// Saves the original values and makes the `changes`. A failed write does not stop the others.
pub(crate) fn apply(
    host: &Host,
    state: &StateFile,
    changes: Vec<Change>,
) -> Outcome<Vec<(Change, Effect)>> {
    let lock = state.lock()?;
    let mut originals = match state.load()? {
        Saved::Current(originals) => originals,
        Saved::Nothing | Saved::Stale => Originals::new(),
    };
    for Change { tunable, .. } in &changes {
        if originals.iter().all(|(saved, _)| saved != tunable) {
            // The value may have changed while the operator read the plan.
            let original = tunable.read(host).map_err(|error| {
                let path = tunable.path();
                Failure::line(format!("cannot read {path}: {error}; nothing was changed"))
            })?;
            originals.push((tunable.clone(), original));
        }
    }
    state.save(&lock, &originals)?;
    Ok(write_all(host, changes))
}

/// The changes that restore the `originals`, newest first.
pub(crate) fn reversal(host: &Host, originals: Originals) -> Vec<Change> {
    let changes = originals.into_iter().rev().map(|(tunable, to)| {
        let from = tunable.read(host).unwrap_or_default();
        Change { tunable, from, to }
    });
    changes.filter(|change| change.from != change.to).collect()
}

/// Makes the `changes` of a [`reversal`]. Only the values that failed stay in the state file.
pub(crate) fn undo(
    host: &Host,
    state: &StateFile,
    lock: &Lock,
    changes: Vec<Change>,
) -> Outcome<Vec<(Change, Effect)>> {
    let effects = write_all(host, changes);
    let failed = effects.iter().rev().filter(|(_, effect)| matches!(effect, Effect::Failed(_)));
    let left: Originals = failed.map(|(it, _)| (it.tunable.clone(), it.to.clone())).collect();
    state.save(lock, &left)?;
    Ok(effects)
}

fn write_all(host: &Host, changes: Vec<Change>) -> Vec<(Change, Effect)> {
    let write = |change: Change| {
        let effect = effect(&change.tunable, change.tunable.write(host, &change.to));
        (change, effect)
    };
    changes.into_iter().map(write).collect()
}

fn effect(tunable: &Tunable, written: io::Result<()>) -> Effect {
    let Err(error) = written else { return Effect::Done };
    match (tunable, error.raw_os_error().map(Errno::from_raw)) {
        (_, Some(Errno::ENOENT)) => Effect::Skipped("the file no longer exists".to_owned()),
        // Older kernels do not mark the file of a managed interrupt as read-only.
        (Tunable::IrqAffinity(_), Some(Errno::EIO | Errno::EPERM)) => {
            Effect::Skipped(format!("the kernel does not let this interrupt move: {error}"))
        }
        _ => Effect::Failed(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_interrupt_may_refuse_a_write_without_failing_the_command() {
        let refused = |tunable, errno: Errno| effect(&tunable, Err(errno.into()));
        assert!(matches!(refused(Tunable::IrqAffinity(1), Errno::EIO), Effect::Skipped(_)));
        assert!(matches!(refused(Tunable::IrqAffinity(1), Errno::EACCES), Effect::Failed(_)));
        assert!(matches!(refused(Tunable::Swappiness, Errno::EIO), Effect::Failed(_)));
    }
}
