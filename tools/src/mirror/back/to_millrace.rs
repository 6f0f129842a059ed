//! The way back to Millrace: the old topics become copies of the new ones, and are cut over.

use millrace_engine::types::{LeaderEpoch, lean::LeanCollect};
use millrace_net::client::admin::{
    Admin, MirrorChange, MirrorSource, MirrorState, PartitionOffsets,
};

use crate::{
    failure::{Failure, Outcome},
    mirror::{
        check,
        cut_over::{
            self, MoveFlags,
            executor::{Executor, Pair, source_ends},
            fence::Fence,
            handover,
            topics::{Topics, is_copy},
        },
        dialog::{none_of, say, wait},
        machine::{
            cut_over::{Plan, STEPS},
            shown,
        },
        sides::Sides,
        sync::is_from,
    },
};

const ADVICE: &str = "--to is the cluster to return from";

/// Those of the target's `mirrored` topics that have returned to `source`, and are copies again.
pub(crate) fn standby(source: &mut Admin, mirrored: &Topics) -> Outcome<Topics> {
    let returned = Topics::describe(source, |name, it| {
        let origin = it.mirror.source.as_ref().map(|it| it.topic_id);
        it.mirror.state == MirrorState::Open
            && mirrored.get(name).is_some_and(|copy| is_copy(copy) && origin == Some(copy.id))
    })?;
    Ok(mirrored.only(|name, _| returned.get(name).is_some()))
}

/// Returns `topics`, which are those of `sides.target`.
pub(crate) fn run(sides: &Sides, topics: &Topics, flags: &MoveFlags) -> Outcome {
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
    let report = check::examine_return(&sides.source, (new, old), &topics.names(), &flags.scope)?;
    let plan = handover::confirm(&mut pair, topics.owned_names(), &report, flags)?;

    let Pair { source: new, target: old, source_id: new_id } = &mut pair;
    // A forced cut-over has left the old topics writable.
    Fence::State.raise(old, &detached, flags.timeout())?;
    let partitions = ends.into_keys().collect();
    let ends = wait(flags.timeout(), || {
        let tails = Fence::State.tails(old, &partitions)?;
        let moving = tails.iter().filter(|(_, it)| it.has_open_transaction || !it.is_final);
        let what = "replication, or for open transactions to end";
        let ends = tails.iter().map(|(key, it)| (key.clone(), it.end)).collect_map();
        Ok(none_of(what, moving.map(|it| shown(it.0))).map(|()| ends))
    })?;
    refuse_diverged(&ends, &detached)?;
    attach((old, new), new_id, &detached)?;
    let executor = Executor::new((pair, &sides), &plan.names, flags, &STEPS)?;
    // The producer IDs of the old cluster in these logs belong to its own producers.
    handover::run(Plan { is_return: true, checks_producer_ids: false, ..plan }, executor, &sides)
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
