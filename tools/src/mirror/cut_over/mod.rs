//! `millrace mirror cut-over`: moves the writes from the source to the target.
//!
//! All state is in the two clusters, so the command can be repeated after a kill at any point.

pub(crate) mod cancel;
pub(crate) mod executor;
pub(crate) mod fence;
pub(crate) mod forced;
pub(crate) mod handover;
pub(crate) mod topics;

use std::time::Duration;

use clap::Args;
use millrace_net::client::admin::{End, MirrorState};

use self::{
    executor::{Executor, Pair, source_ends},
    fence::Fence,
    topics::{Topics, is_copy},
};
use super::{
    check::{self, Move},
    copier::Options,
    dialog::{none_of, say, some_of},
    inventory::MOVED_AWAY,
    machine::cut_over::{Plan, STEPS, refuse_shared_ids},
    selection::{Selection, TopicFlags},
    sides::{SideFlags, Sides},
    sync::{Scope, is_from},
};
use crate::{
    failure::{Failure, Outcome},
    quantity,
};

/// The flags that `cut-over` and `back` share.
#[derive(Debug, Args)]
pub(crate) struct MoveFlags {
    #[command(flatten)]
    pub sides: SideFlags,
    #[command(flatten)]
    pub topics: TopicFlags,
    #[command(flatten)]
    pub scope: Scope,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Undo an unfinished attempt, so that producers can write where they did before
    #[arg(long)]
    pub cancel: bool,
    /// How long to wait for the copy, for groups or for transactions, in ms or with a unit
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = quantity::milliseconds)]
    timeout: u64,
}

impl MoveFlags {
    /// The limit of each wait.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout)
    }
}

/// Stop writes to the source, copy the rest, and make the target's topics writable
#[derive(Debug, Args)]
pub(crate) struct CutOver {
    #[command(flatten)]
    flags: MoveFlags,
    /// Open the topics without the source. Records that were not copied are lost. With --cancel,
    /// lift the fence without the target.
    #[arg(long)]
    force: bool,
    /// Confirm that the target's own producers were restarted after its first mirror was created
    #[arg(long)]
    producers_restarted: bool,
    #[command(flatten)]
    options: Options,
}

/// Release 0.3.0 has fenced vendors' topics too, so a cut-over that it has begun includes them.
fn with_fenced_vendors(pair: &mut Pair, selection: Selection) -> Outcome<Selection> {
    let (all, id) = (selection.with_vendors(), pair.source_id.clone());
    let vendors = Topics::describe(&mut pair.target, |name, it| {
        all.contains(name) && !selection.contains(name) && is_copy(it) && is_from(it, &id)
    })?;
    let is_fenced = !vendors.is_empty()
        && !Fence::choose(&mut pair.source)?.fenced(&mut pair.source, &vendors)?.is_empty();
    Ok(if is_fenced { all } else { selection })
}

impl CutOver {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.flags.sides.sides()?, self.flags.topics.selection()?);
        if self.force && self.flags.cancel {
            return cancel::without_target(&sides, &selection.with_vendors(), self.flags.yes);
        } else if self.force {
            return self.force(&sides, &selection.with_vendors());
        }
        let mut pair = Pair::connect(&sides, "if the source is gone for good, use --force")?;
        let (id, selection) = (pair.source_id.clone(), with_fenced_vendors(&mut pair, selection)?);
        let mirrored = Topics::describe(&mut pair.target, |name, it| {
            selection.contains(name) && is_from(it, &id)
        })?;
        let (copies, moved) =
            (mirrored.only(|_, it| is_copy(it)), mirrored.only(|_, it| !is_copy(it)));
        forced::refuse_unfinished(&mut pair.target, &copies)?;
        let returned = moved.only(|_, it| it.mirror.state != MirrorState::Open);
        let moved = moved.only(|name, _| returned.get(name).is_none());
        if self.flags.cancel {
            return cancel::run(&mut pair, &copies, &moved, self.flags.timeout());
        }
        let listed = check::selected(&mut pair.source, &selection)?;
        let names = to_move(&listed, &mirrored);
        moved.show("Already cut over");
        returned.show(&format!("Left out ({MOVED_AWAY})"));
        if names.is_empty() && moved.is_empty() {
            return Err(Failure::line("there is no topic to cut over"));
        } else if names.is_empty() {
            pair.refuse_late_records(&moved)?;
            let remaining = moved.only(|name, _| listed.iter().any(|it| it == name));
            return Fence::choose(&mut pair.source)?.check(&mut pair.source, &remaining);
        }
        say(format!("Cut over from {} to {}: {}", sides.source, sides.target, some_of(&names)));
        let (scope, factor) = (&self.flags.scope, self.options.replication_factor());
        let wanted =
            Move { source: &sides.source, selection: &selection, names: &names, scope, factor };
        let report = check::examine(&mut pair.source, &mut pair.target, &wanted)?;
        report.refuse_problems()?;
        show_lag(&mut pair, &names, &copies)?;
        let plan = handover::confirm(&mut pair, names, &report, &self.flags)?;
        let executor = Executor::new((pair, &sides), &plan.names, &self.flags, &STEPS)?;
        let plan = Plan { checks_producer_ids: !self.producers_restarted, ..plan };
        handover::run(plan, executor.copying(self.options, selection, listed), &sides)
    }

    fn force(&self, sides: &Sides, selection: &Selection) -> Outcome {
        let (mut target, scope) = (check::connect_target(&sides.target)?, &self.flags.scope);
        let Some((topics, source)) = forced::plan(sides, &mut target, (selection, scope))? else {
            return Ok(());
        };
        if !self.producers_restarted {
            let tails = Fence::State.tails(&mut target, &topics.partitions())?;
            refuse_shared_ids(&tails).map_err(Failure::Line)?;
        }
        forced::STEPS.confirm(self.flags.yes)?;
        forced::open((source, &mut target), (&topics, scope), self.flags.timeout())
    }
}

/// Shows what step 1 has to copy.
fn show_lag(pair: &mut Pair, names: &[String], copies: &Topics) -> Outcome {
    let new = names.iter().filter(|it| copies.get(it).is_none());
    none_of("Not copied yet, so step 1 copies all of", new).unwrap_or_else(say);
    if !copies.is_empty() {
        let ours = pair.target.partition_ends(&copies.partitions(), End::HighWatermark)?;
        let theirs = source_ends(&mut pair.source, copies)?;
        let lags =
            theirs.iter().map(|(key, end)| end.saturating_sub(*ours.get(key).unwrap_or(&0)).max(0));
        say(format!("Lag of the copies, in offsets: {}", lags.fold(0, i64::saturating_add)));
    }
    Ok(())
}

/// Those of the source's `listed` topics that have not been cut over.
fn to_move(listed: &[String], mirrored: &Topics) -> Vec<String> {
    let gone = mirrored.only(|name, it| is_copy(it) && !listed.iter().any(|it| it == name));
    gone.show("Left out, because the source no longer has them (--force opens them)");
    listed.iter().filter(|name| mirrored.get(name).is_none_or(is_copy)).cloned().collect()
}
