//! Registers the runs of a node that is only a controller, so that other voters recognize an old
//! copy of its disk.
//!
//! Its run file is in the metadata directory. The files in `log.dirs` vouch for partitions, and
//! must stay as they are in case the node becomes a broker again.

use std::rc::Rc;

use super::{metadata::Metadata, quorum::Quorum, runs::Runs, shared::Shared};
use crate::{
    limits::CONTROLLER_RETRY, meta::CONTROLLER_RUN_LEVEL, peer::control::ControllerRequest,
};

/// The run that the directory is from. A corrupt file proves nothing.
pub(super) fn last(runs: &Runs) -> Option<u64> {
    if runs.has_been_online() { runs.oldest() } else { Some(0) }
}

/// Registers this process, which proves that its log has caught up. Only then does it store a new
/// run number, and register that too.
pub(super) async fn register(
    shared: Rc<Shared>,
    quorum: Rc<Quorum>,
    metadata: Rc<Metadata>,
    runs: Runs,
) {
    let (node, incarnation) = (shared.options().member.node, shared.options().incarnation);
    let registered = || {
        let own = metadata.image().controller_run(node).filter(|it| it.incarnation == incarnation);
        own.map(|it| it.number)
    };
    let mut has_failed = false;
    loop {
        let before = registered();
        if let Some(number) = before.filter(|_| runs.number().is_none()) {
            quorum.flush().await;
            if let Err(error) = runs.begin(number, false).await
                && !std::mem::replace(&mut has_failed, true)
            {
                crate::notice!(error: "millrace: cannot store the run number, retrying: {error}");
            }
        }
        let (disk, run) = (quorum.member().disk, runs.number().unwrap_or(0));
        if before < Some(run) && metadata.image().protocol_level() >= CONTROLLER_RUN_LEVEL {
            shared.ask_controller(ControllerRequest::Run { node: node.0, disk, incarnation, run });
        }
        let changed = shared.runtime().wait_for(|| (registered() != before).then_some(()));
        if runs.number().is_some() && before >= Some(run) {
            changed.await;
        } else {
            shared.runtime().within(CONTROLLER_RETRY / 2, changed).await;
        }
    }
}
