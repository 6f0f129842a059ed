//! Shows the plan of a cut-over from a source that responds, and runs its machine.

use super::{
    MoveFlags,
    executor::{Executor, Pair},
    fence::Fence,
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        check::Report,
        dialog::{list, say},
        machine::{
            self,
            cut_over::{CutOver, Plan, STEPS},
        },
        sides::Sides,
    },
};

/// Shows the rest of the plan, and asks the operator.
pub(crate) fn confirm(
    pair: &mut Pair,
    names: Vec<String>,
    report: &Report,
    flags: &MoveFlags,
) -> Outcome<Plan> {
    report.refuse_problems()?;
    list(report.warnings());
    say(format!("Fence: {}", report.fence()));
    STEPS.confirm(flags.yes)?;
    let fence = Fence::choose(&mut pair.source)?;
    Ok(Plan {
        names,
        timeout: flags.timeout(),
        settling_time: fence.settling_time(),
        fences_followers: fence.hits_followers(&mut pair.source)?,
        warned_groups: report.warned_groups().clone(),
        shown: report.findings().iter().cloned().collect(),
        ..Plan::default()
    })
}

/// Moves the topics.
pub(crate) fn run(plan: Plan, mut executor: Executor, sides: &Sides) -> Outcome {
    machine::drive(&mut CutOver::new(plan), &mut executor).map_err(Failure::Line)?;
    say(format!("Done. Start the clients with bootstrap.servers={}", sides.target));
    Ok(())
}
