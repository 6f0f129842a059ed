//! The task that serves a connection: it reads one request after the other, until the end.

use std::rc::Rc;

use millrace_engine::{
    io::{Clock, Spawn, race},
    shard::message::Arrival,
};

use super::{
    Connections, Shared,
    frames::Frames,
    login,
    moves::{self, Departure, Places},
    overlap,
    receive::receive,
    take,
    wait::pause_reading,
    writer,
};
use crate::{
    handler::Broker,
    limits,
    recorder::{Refusal, Seat},
    wire::frame::cap_bytes,
};

/// Serves one connection on the calling shard, until it ends or moves to another.
pub(crate) async fn serve(
    connections: Rc<Connections>,
    arrival: Arrival,
    seat: Option<Seat>,
    places: Places,
) {
    // Over the limit, dropping the socket closes it.
    let place =
        connections.counts.take_of_listener(connections.broker.image().config(), arrival.listener);
    let Some(place) = place else {
        let (broker, address) = (&connections.broker, arrival.accepted.peer().ip());
        let now_ns = broker.shard.env().monotonic_ns();
        return broker.recorder.refused(Refusal::ListenerLimit, address, now_ns);
    };
    run(Shared::new(&connections, arrival, seat), None, Box::new((places, place))).await;
}

/// A connection that has moved here brings its `unread` bytes.
pub(super) async fn run(shared: Rc<Shared>, unread: Option<Frames>, places: Places) {
    shared.broker.shard.env().spawn(writer::run(shared.clone()));
    let departure = read(&shared, unread).await;
    shared.release_request();
    // A client that has only sent its last request still gets the responses.
    overlap::answered(&shared).await;
    shared.close();
    if let Some(departure) = departure {
        Box::pin(moves::send(shared, departure, places)).await;
    }
}

/// Reads until the client ends, breaks a rule or idles too long, the broker stops, or the
/// connection is ready to move.
async fn read(shared: &Rc<Shared>, unread: Option<Frames>) -> Option<Box<Departure>> {
    let frame_cap_bytes = shared.broker.settings.frame_cap_bytes;
    let is_logged_in = shared.peer.authenticated || unread.is_some();
    let mut frames =
        unread.unwrap_or_else(|| Frames::new(cap_bytes(is_logged_in, frame_cap_bytes)));
    if !is_logged_in && !Box::pin(login::run(shared, &mut frames)).await {
        return None;
    }
    frames.set_cap(frame_cap_bytes);
    while !shared.closing.get() {
        // A reservation is not kept during a throttle delay, so its request goes first.
        if shared.peer.throttle.is_unread() && shared.reservation.borrow().is_none() {
            wait_out_throttle(shared, &mut frames).await;
        }
        if shared.moving.is_planned()
            && let Some(departure) = Box::pin(moves::depart(shared, &mut frames)).await
        {
            return Some(departure);
        }
        let goes_on = match frames.next() {
            Ok(Some(frame)) => !shared.closing.get() && take(shared, &mut frames, frame).await,
            Ok(None) => receive(shared, &mut frames).await.is_some(),
            // Few connections need this limit, so it is only looked up now.
            Err(_) if frames.set_group_cap(group_cap_bytes(&shared.broker)) => true,
            Err(_) => {
                shared.broker.report_invalid(&shared.peer, &frames.refused());
                false
            }
        };
        if !goes_on {
            break;
        }
    }
    None
}

/// The longest JoinGroup or SyncGroup request.
fn group_cap_bytes(broker: &Broker) -> usize {
    millrace_engine::shard::group_batch_bytes_max(&broker.image(), broker.shard.pool())
        + limits::REQUEST_HEADER_BYTES_MAX
}

/// Reads nothing from a throttled client until its throttle time is over or the connection closes.
async fn wait_out_throttle(shared: &Rc<Shared>, frames: &mut Frames) {
    let env = shared.broker.shard.env();
    let since_ns = env.monotonic_ns();
    let throttled = shared.peer.throttle.until_read(&shared.broker);
    pause_reading(shared, frames, race(throttled, shared.closed.wait())).await;
    // It was told to be silent.
    shared.heard_ns.set(env.monotonic_ns());
    shared.probe.note_wait(shared.heard_ns.get() - since_ns, limits::PROBE_AFTER_THROTTLE);
}
