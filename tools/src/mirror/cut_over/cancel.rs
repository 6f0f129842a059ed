//! Undoes an unfinished cut-over.

use std::time::Duration;

use millrace_net::client::admin::{MirrorChange, MirrorState, MirrorSupport};

use super::{
    executor::{Pair, note_cancellation},
    fence::Fence,
    forced::PROBE_MS,
    topics::{RETURN, Topics, note_key},
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        dialog::say,
        selection::Selection,
        sides::Sides,
        sync::{
            notes::Notes,
            settings::{COMPRESSION, SIZE_LIMIT},
        },
    },
    output::confirm,
};

/// Lifts the fence from the source of `copies`. The topics that have `moved` stay fenced.
pub(crate) fn run(pair: &mut Pair, copies: &Topics, moved: &Topics, timeout: Duration) -> Outcome {
    if copies.is_empty() {
        let advice =
            if moved.is_empty() { "" } else { "; the topics have moved, so use `mirror back`" };
        return Err(Failure::line(format!("there is no unfinished cut-over to cancel{advice}")));
    }
    moved.show("Already cut over, and still fenced");
    let (fence, mut notes) = (Fence::choose(&mut pair.source)?, pair.notes()?);
    // A running cut-over seals, reads these notes, and opens. So it either sees them, or cannot
    // open after the resumption, or has opened, which makes the resumption fail.
    note_cancellation(&mut pair.target, &mut notes, copies)?;
    copies.change(&mut pair.target, &MirrorChange::Resume)?;
    fence.lift(&mut pair.source, &notes, copies, timeout)?;
    copies.show("Cancelled. These topics are writable where they were before");
    Ok(())
}

/// Makes the read-only topics of a Millrace source writable, although the target is gone.
pub(crate) fn without_target(sides: &Sides, selection: &Selection, is_confirmed: bool) -> Outcome {
    if sides.target.with_timeout(PROBE_MS).responds() {
        return Err(Failure::line("the target responds; stop it, or use --cancel without --force"));
    }
    let mut source = sides.source.admin()?;
    if source.mirror_support()? != MirrorSupport::Ready {
        return Err(Failure::line(format!(
            "only the target knows the original {SIZE_LIMIT} and {COMPRESSION}; set them with \
             kafka-configs.sh"
        )));
    }
    let fenced = Topics::describe(&mut source, |name, it| {
        selection.contains(name) && it.mirror.state == MirrorState::Fenced
    })?;
    if fenced.is_empty() {
        return Err(Failure::line("the source has no fenced topic"));
    }
    fenced.show(&format!("Make writable on {}", sides.source));
    say("If the target has opened them, the records that it received since are lost.");
    if !is_confirmed {
        confirm("Continue?")?;
    }
    // A return to Kafka cannot be resumed once the log has changed.
    for (_, topic) in fenced.iter() {
        if let Some(origin) = &topic.mirror.source {
            Notes::read(&mut source, &origin.cluster_id)?
                .write(&mut source, [(note_key(RETURN, topic), None)])?;
        }
    }
    fenced.change(&mut source, &MirrorChange::Unfence)?;
    say("Done. Keep producers away from the target if it returns.");
    Ok(())
}
