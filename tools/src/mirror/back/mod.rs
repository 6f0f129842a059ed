//! `millrace mirror back`: returns topics that were cut over to their source.

mod replay;
mod to_kafka;
mod to_millrace;

use clap::Args;
use millrace_net::client::admin::MirrorSupport;

use super::{
    check,
    cut_over::{
        MoveFlags,
        handover::Pair,
        topics::{Topics, is_copy},
    },
    dialog::{none_of, say},
    sync::is_from,
};
use crate::failure::{Failure, Outcome};

/// Return topics to the source (--from), with the records and group offsets since their cut-over
#[derive(Debug, Args)]
pub struct Back {
    #[command(flatten)]
    flags: MoveFlags,
}

impl Back {
    /// Runs the command.
    pub fn run(self) -> Outcome {
        let (sides, selection) = (self.flags.sides.sides()?, self.flags.topics.selection()?);
        let mut pair = Pair::connect(&sides, "--from is the cluster to return to")?;
        let Pair { source, target, source_id } = &mut pair;
        let topics = Topics::describe(target, |name, it| {
            selection.contains(name) && is_from(it, source_id) && !is_copy(it)
        })?;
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
            theirs
                .get(name)
                .is_none_or(|it| it.failure().is_some() || check::is_recreated(it, ours))
        });
        let what = "the source has deleted or recreated these topics, or hides them from this user";
        if !self.flags.cancel {
            none_of(what, gone.names()).map_err(Failure::Line)?;
        }
        if source.mirror_support()? == MirrorSupport::Ready {
            to_millrace::run(&sides, &topics, &self.flags)
        } else {
            to_kafka::run(pair, &sides, &topics, &self.flags)
        }
    }
}
