//! `millrace mirror back`: returns topics that were cut over to their source.

mod plan;
mod replay;
mod to_kafka;
mod to_millrace;
mod tombstones;

use clap::Args;
use millrace_net::client::admin::MirrorSupport;

use super::{
    check,
    cut_over::{
        MoveFlags,
        executor::Pair,
        topics::{Topics, is_copy},
    },
    dialog::{none_of, say},
    inventory::is_recreated,
    sync::is_from,
};
use crate::failure::{Failure, Outcome};

/// Return topics to the source (--from), with the records and group offsets since their cut-over
#[derive(Debug, Args)]
pub(crate) struct Back {
    #[command(flatten)]
    flags: MoveFlags,
}

impl Back {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.flags.sides.sides()?, self.flags.topics.selection()?);
        let mut pair = Pair::connect(&sides, "--from is the cluster to return to")?;
        let Pair { source, target, source_id } = &mut pair;
        // Release 0.3.0 has cut over vendors' topics too.
        let selection = selection.with_vendors();
        let mirrored = Topics::describe(target, |name, it| {
            selection.contains(name) && is_from(it, source_id)
        })?;
        let is_millrace = source.mirror_support()? == MirrorSupport::Ready;
        let standby =
            if is_millrace { to_millrace::standby(source, &mirrored)? } else { Topics::default() };
        let topics = mirrored.only(|name, it| !is_copy(it) || standby.get(name).is_some());
        let is_other = |name: &&String| topics.get(name).is_none();
        let what = format!("not cut over from {}", sides.source);
        none_of(&what, selection.named().iter().filter(is_other)).map_err(Failure::Line)?;
        if topics.is_empty() {
            return Err(Failure::line(format!(
                "no topic was cut over from {}; pass --from and --to as for the cut-over",
                sides.source
            )));
        }
        let all = check::selected(target, &selection)?;
        none_of(&format!("Left out, because they were {what}"), all.iter().filter(is_other))
            .unwrap_or_else(say);
        let theirs = source.metadata(Some(&topics.names()))?.topics;
        let gone = topics.only(|name, ours| {
            theirs.get(name).is_none_or(|it| it.failure().is_some() || is_recreated(it, ours))
        });
        let what = "the source has deleted or recreated these topics, or hides them from this user";
        if !self.flags.cancel {
            none_of(what, gone.names()).map_err(Failure::Line)?;
        }
        standby.show("Already returned, and following the source again");
        let topics = topics.only(|name, _| standby.get(name).is_none());
        if is_millrace {
            to_millrace::run(&sides, &topics, &self.flags)?;
        } else {
            to_kafka::run(pair, &sides, &topics, &self.flags)?;
        }
        let mut new = check::selected(&mut sides.target.admin()?, &selection)?;
        new.retain(|it| all.binary_search(it).is_err());
        none_of("Left out, because they were created meanwhile", new).unwrap_or_else(say);
        Ok(())
    }
}
