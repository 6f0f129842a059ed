//! The way back to Millrace: the old topics become copies of the new ones, and are cut over.

use millrace_engine::types::LeaderEpoch;
use millrace_net::client::admin::{Admin, MirrorChange, MirrorSource, PartitionOffsets};

use crate::{
    failure::{Failure, Outcome},
    mirror::{
        check,
        copier::Options,
        cut_over::{
            self, MoveFlags,
            fence::Fence,
            handover::{Handover, Pair, source_ends},
            topics::{Topics, is_copy, shown},
        },
        dialog::{none_of, say, wait},
        sides::Sides,
        sync::is_from,
    },
};

const ADVICE: &str = "--to is the cluster to return from";

/// Returns `topics`, which are those of `sides.target`.
pub fn run(sides: &Sides, topics: &Topics, flags: &MoveFlags) -> Outcome {
    let sides = sides.swapped();
    let mut pair = Pair::connect(&sides, ADVICE)?;
    let Pair { source: new, target: old, source_id: new_id } = &mut pair;
    let reversed =
        Topics::describe(old, |name, it| topics.get(name).is_some() && is_from(it, new_id))?;
    let copies = reversed.only(|_, it| is_copy(it));
    // Of two clusters that have each been the other's source, the later copy has the higher epoch.
    let returned = reversed.only(|name, it| {
        let is_later =
            topics.get(name).is_some_and(|new| new.mirror.first_epoch < it.mirror.first_epoch);
        is_later && !is_copy(it)
    });
    if flags.cancel {
        return cut_over::cancel::run(&mut pair, &copies, &returned, flags.timeout());
    }
    returned.show("Already returned");
    let topics = topics.only(|name, _| returned.get(name).is_none());
    if topics.is_empty() {
        return Ok(());
    }
    let detached = topics.only(|name, _| copies.get(name).is_none());
    let ends = source_ends(old, &detached)?;
    refuse_diverged(&ends, &detached)?;
    topics.show(&format!("Return from {} to {}", sides.source, sides.target));
    say("Topic settings, ACLs and quotas are copied back too.");
    let report = check::examine_return(new, old, &topics.names())?;
    // The producer IDs of the old cluster in these logs belong to its own producers.
    let handover = Handover::confirm(
        Pair::connect(&sides, ADVICE)?,
        report,
        (flags.yes, flags.timeout()),
        false,
    )?;

    // A forced cut-over has left the old topics writable.
    Fence::State.raise(old, &detached, flags.timeout())?;
    let partitions = ends.into_keys().collect();
    refuse_diverged(&wait(flags.timeout(), || Fence::State.ends(old, &partitions))?, &detached)?;
    attach((old, new), new_id, &detached)?;
    let names = Vec::from_iter(topics.names().into_iter().map(str::to_owned));
    handover.run(&sides, &names, Options::default())
}

fn refuse_diverged(old_ends: &PartitionOffsets, topics: &Topics) -> Outcome {
    let diverged =
        old_ends.iter().filter(|(key, end)| **end != topics.cut(key)).map(|(key, end)| {
            format!("{} ends at {end} and was cut over at {}", shown(key), topics.cut(key))
        });
    none_of("the source's logs have diverged", diverged).map_err(|line| {
        Failure::line(format!(
            "{line}; export the extra records, delete these topics on the source, and copy them \
             again with --from and --to exchanged"
        ))
    })
}

fn attach((old, new): (&mut Admin, &mut Admin), new_id: &str, topics: &Topics) -> Outcome {
    let described = new.metadata(Some(&topics.names()))?.topics;
    topics.change_each(old, |name, topic| {
        let epochs =
            described.get(name).into_iter().flat_map(|it| &it.partitions).map(|it| it.leader_epoch);
        let source_epoch = LeaderEpoch(epochs.fold(topic.mirror.first_epoch.0, i32::max));
        MirrorChange::Attach { source: MirrorSource::new(new_id, topic.id), source_epoch }
    })
}
