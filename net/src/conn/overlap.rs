//! Lets consecutive requests of a connection wait for a coordinator's log together.
//!
//! Each runs in a task of its own, and the reader starts the next one when this one has its place
//! at the coordinator. Invariants: they take effect in their order, and none starts before an
//! earlier request of another kind is answered. No request of another kind overtakes them.

use std::rc::Rc;

use millrace_engine::{
    io::{Spawn, buf::Chain, race},
    shard::join::Join,
};

use super::{Shared, wait_for, writer};
use crate::{handler, limits, wire::ApiKey};

/// The response of such a request, and the memory that was counted for it.
pub(super) type Overlapping = Join<(Option<Chain>, usize)>;

/// Whether a request can start now, beside those that are open.
pub(super) fn is_possible(shared: &Shared, api: ApiKey, frame_bytes: usize) -> bool {
    handler::overlaps(api)
        && shared.open.get() == shared.overlapping.get()
        && frame_bytes <= limits::WAITING_REQUEST_BYTES
        && !shared.closing.get()
}

pub(super) fn start(shared: &Rc<Shared>, api: ApiKey, frame: Chain) -> Overlapping {
    let (join, task) = (Join::new(1), shared.clone());
    let slot = join.slot(0);
    shared.peer.order.placed.rearm();
    shared.overlapping.update(|count| count + 1);
    shared.broker.shard.env().spawn(async move {
        let response = writer::run_request(&task, api, &frame).await;
        // It may wait here for a client that does not read the earlier ones.
        let bytes = task.count_waiting_response(response.as_ref().map_or(0, Chain::len));
        slot.fulfil((response, bytes));
    });
    join
}

/// Completes when the newest request has its place, or is answered.
pub(super) async fn placed(shared: &Rc<Shared>) {
    let answered = async { _ = wait_for(shared, || shared.open.get() == 0).await };
    race(shared.peer.order.placed.wait(), answered).await;
}

/// Completes when all such requests are answered, or the connection closes.
pub(super) async fn answered(shared: &Rc<Shared>) {
    wait_for(shared, || shared.overlapping.get() == 0).await;
}
