//! `millrace tune`: checks a host's kernel settings for a broker, changes them, and restores them.

mod changes;
mod checks;
mod devices;
mod finding;
mod host;
mod limits;
mod report;
mod state;
mod tunable;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use millrace_engine::text::escape_controls;

use self::{
    checks::Depth,
    finding::{Finding, Status},
    host::Host,
    report::Effect,
    state::{Saved, StateFile},
    tunable::Change,
};
use crate::{
    failure::{Failure, Outcome},
    output::confirm,
    serve::SettingsOrFile,
};

/// The exit code of `check` if something should be changed.
const NOT_TUNED: u8 = 2;

/// The actions on the host's settings.
#[derive(Debug, Subcommand)]
pub(crate) enum Tune {
    Check(Check),
    Apply(Apply),
    Undo(Undo),
}

/// The flags of every action.
#[derive(Debug, Args)]
struct Shared {
    /// Look for /sys, /proc, the data directories and the state file under this directory
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Compare the host's settings with the recommended ones, and measure fsync latency
///
/// Changes nothing. Exits with 0 if the host is tuned, with 2 if something should be changed, and
/// with 1 after an error.
#[derive(Debug, Args)]
pub(crate) struct Check {
    #[command(flatten)]
    shared: Shared,
    #[command(flatten, next_help_heading = "Broker settings")]
    settings: SettingsOrFile,
}

/// Show a plan, save the original values, and change the host's settings until the next reboot
#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    shared: Shared,
    #[command(flatten, next_help_heading = "Broker settings")]
    settings: SettingsOrFile,
}

/// Restore the values that `tune apply` has saved
#[derive(Debug, Args)]
pub(crate) struct Undo {
    /// Only show what would be restored
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    shared: Shared,
}

impl Tune {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Check(action) => action.run(),
            Self::Apply(action) => action.run(),
            Self::Undo(action) => action.run(),
        }
    }
}

impl Check {
    fn run(self) -> Outcome {
        let findings = checks::run(&self.shared.host()?, &self.settings.load()?, Depth::Probe);
        let printed = report::findings(&findings, self.shared.json);
        let count = |status| findings.iter().filter(|it| it.status() == status).count();
        match (printed, count(Status::Change), count(Status::Warning)) {
            (Ok(()) | Err(Failure::ReaderGone), changes, warnings) if changes + warnings > 0 => {
                let message = format!(
                    "the host is not tuned: {changes} for `millrace tune apply` to change, \
                     {warnings} to change by hand"
                );
                Err(Failure::Coded(message, NOT_TUNED))
            }
            (printed, ..) => printed,
        }
    }
}

impl Apply {
    fn run(self) -> Outcome {
        if self.shared.json && !self.yes && !self.dry_run {
            return Err(Failure::line(
                "--json cannot ask for confirmation; add --yes or --dry-run",
            ));
        }
        let host = self.shared.host()?;
        let findings = checks::run(&host, &self.settings.load()?, Depth::Read);
        let plan: Vec<Change> = findings.iter().flat_map(Finding::changes).cloned().collect();
        let state = StateFile::of(&host)?;
        // A corrupt file stops the command before it asks.
        state.load()?;
        self.shared.show_plan(&findings, &plan)?;
        if plan.is_empty() {
            return self.shared.finish(&[], "Nothing to change.");
        }
        if self.dry_run {
            return self.shared.finish_dry_run(plan);
        }
        if !self.yes {
            confirm("Apply these changes?")?;
        }
        let effects = changes::apply(&host, &state, plan)?;
        let summary = format!(
            "Changed {} until the next reboot. `millrace tune undo` restores the original values \
             from {}.",
            tally(&effects),
            state.path().display()
        );
        self.shared.finish(&effects, &summary)
    }
}

impl Undo {
    fn run(self) -> Outcome {
        let host = self.shared.host()?;
        let state = StateFile::of(&host)?;
        let must_lock = !self.dry_run && !matches!(state.load()?, Saved::Nothing);
        let lock = must_lock.then(|| state.lock()).transpose()?;
        let plan = match state.load()? {
            Saved::Nothing => return self.shared.finish(&[], "Nothing to undo."),
            Saved::Stale => {
                lock.map_or(Ok(()), |lock| state.save(&lock, &[]))?;
                let summary = "Nothing to undo: a reboot has reset the settings since `apply`.";
                return self.shared.finish(&[], summary);
            }
            Saved::Current(originals) => changes::reversal(&host, originals),
        };
        self.shared.show_plan(&[], &plan)?;
        let Some(lock) = lock else { return self.shared.finish_dry_run(plan) };
        let effects = changes::undo(&host, &state, &lock, plan)?;
        self.shared.finish(&effects, &format!("Restored {}.", tally(&effects)))
    }
}

impl Shared {
    fn host(&self) -> Outcome<Host> {
        Host::new(&self.root).map_err(|error| {
            Failure::line(escape_controls(&format!("--root {}: {error}", self.root.display())))
        })
    }

    fn show_plan(&self, findings: &[Finding], plan: &[Change]) -> Outcome {
        if self.json {
            Ok(())
        } else {
            report::plan(findings, plan).map_err(Failure::before_change)
        }
    }

    fn finish_dry_run(&self, plan: Vec<Change>) -> Outcome {
        let effects: Vec<_> = plan.into_iter().map(|change| (change, Effect::Planned)).collect();
        self.finish(&effects, "Dry run: nothing was changed.")
    }

    /// Prints the results, and fails if a write has failed.
    fn finish(&self, effects: &[(Change, Effect)], summary: &str) -> Outcome {
        let printed = report::effects(effects, summary, self.json);
        let failure = effects.iter().find_map(|(change, effect)| match effect {
            Effect::Failed(cause) => Some(format!(
                "cannot write {}: {cause}; its original value stays saved; fix the cause and run \
                 the command again",
                change.tunable.path()
            )),
            _ => None,
        });
        failure.map_or(printed, |message| Err(Failure::line(escape_controls(&message))))
    }
}

fn tally(effects: &[(Change, Effect)]) -> String {
    let done = effects.iter().filter(|(_, effect)| *effect == Effect::Done).count();
    format!("{done} of {} settings", effects.len())
}
