//! Hands a connection to another shard between two requests.
//!
//! The reader starts no request until all responses are sent, and then stops receiving. So nothing
//! is in flight when the socket, its unread bytes, its TLS session and its login travel, and the
//! order of requests holds.

use std::{cell::Cell, rc::Rc, sync::Mutex};

use millrace_engine::{
    io::{
        Clock, Spawn,
        buf::Slice,
        net::{Accepted, Stream},
        race,
    },
    shard::{move_connection, next_moved_connection},
    types::ShardId,
};

use super::{
    Connections, Shared, frames::Frames, probe::Probe, usage::Usage, wait::pause_reading, wait_for,
};
use crate::{
    handler::{Kind, MovedPeer},
    limits,
    security::tls::{Session, Transport},
};

/// The places of a connection within the node's limits. Dropping them frees them.
pub(crate) type Places = Box<dyn Send>;

/// How far the move of a connection has come.
#[derive(Default)]
pub(super) struct Moving {
    to: Cell<Option<ShardId>>,
    /// Whether the newest request may wait for as long as its client wants.
    may_wait: Cell<bool>,
    is_responding: Cell<bool>,
    has_left: Cell<bool>,
}

impl Moving {
    /// The move happens before a later request. `None` takes it back.
    pub(super) fn plan(&self, to: Option<ShardId>) {
        self.to.set(to);
    }

    pub(super) fn is_planned(&self) -> bool {
        self.to.get().is_some()
    }

    pub(super) fn note_request(&self, kind: Kind) {
        self.may_wait.set(matches!(kind, Kind::Fetch | Kind::Member));
    }

    pub(super) fn set_responding(&self, is_responding: bool) {
        self.is_responding.set(is_responding);
    }

    /// Whether the socket belongs to another shard, and must not be shut down.
    pub(super) fn has_left(&self) -> bool {
        self.has_left.get()
    }
}

/// A connection that has stopped reading here.
pub(super) struct Departure {
    to: ShardId,
    socket: Accepted,
    peer: MovedPeer,
    unread: Vec<u8>,
}

/// All of a connection between two shards.
struct Traveller {
    departure: Departure,
    tls: Option<Session>,
    usage: Usage,
    probe: Probe,
    places: Places,
}

/// Prepares the planned move. Returns `None` if the connection goes on here.
pub(super) async fn depart(shared: &Rc<Shared>, frames: &mut Frames) -> Option<Box<Departure>> {
    let (moving, shard) = (&shared.moving, &shared.broker.shard);
    let is_waiting = shared.open.get() > 0 && moving.may_wait.get();
    let is_in_request = shared.reservation.borrow().is_some()
        || frames.held_bytes() > limits::MOVED_UNREAD_BYTES_MAX;
    if is_waiting || is_in_request {
        return None;
    }
    let to = moving.to.take()?;
    let sent = wait_for(shared, || shared.open.get() == 0 && !moving.is_responding.get());
    let sent = race(sent, shard.env().sleep(limits::MOVE_DRAIN_MAX));
    pause_reading(shared, frames, sent).await.filter(|is_sent| *is_sent)?;
    let peer = MovedPeer::of(&shared.peer)?;
    shared.stream.stop_receiving().await;
    shared.stream.take_unread().for_each(|slice| shared.received(slice, frames));
    let has_ended = shared.tls.get().is_some_and(Transport::has_ended);
    if has_ended || shared.closing.get() || shard.is_stopping() {
        return None;
    }
    let socket = shared.stream.duplicate().ok()?;
    shared.socket_buffer.release(&shared.stream);
    moving.has_left.set(true);
    Some(Box::new(Departure { to, socket, peer, unread: frames.take_all() }))
}

/// Sends a connection that has closed here, as soon as its other tasks have ended.
pub(super) async fn send(mut shared: Rc<Shared>, departure: Box<Departure>, places: Places) {
    let (shard, to) = (shared.broker.shard.clone(), departure.to);
    let mut own = loop {
        match Rc::try_unwrap(shared) {
            Ok(own) => break own,
            Err(still_shared) => shared = still_shared,
        }
        shard.env().yield_now().await;
    };
    let traveller = Traveller {
        departure: *departure,
        tls: own.tls.take().map(Transport::into_session),
        usage: std::mem::take(&mut own.usage).moved(to),
        probe: std::mem::take(&mut own.probe),
        places,
    };
    drop(own);
    move_connection(&shard, to, Box::new(Mutex::new(traveller)));
}

/// Serves the connections that other shards hand to this one, until it stops.
pub(crate) async fn receive(connections: Rc<Connections>) {
    let shard = &connections.broker.shard;
    while let Some(parcel) = race(next_moved_connection(shard), shard.stopped()).await {
        let traveller = parcel.downcast::<Mutex<Traveller>>().expect("all shards run this code");
        let Traveller { departure, tls, usage, probe, places } =
            traveller.into_inner().expect("it is never locked");
        let (peer, stream) = (departure.peer.into_peer(), Stream::attach(departure.socket));
        connections.broker.recorder.moved_here(peer.listener);
        let shared = Shared::of(&connections, stream, peer, usage, probe);
        shared.socket_buffer.resume(&shared.stream);
        if let Some(session) = tls {
            shared.tls.get_or_init(|| Transport::new(session, shard.pool().clone()));
        }
        let mut frames = Frames::new(connections.broker.settings.frame_cap_bytes);
        frames.push(Slice::copy_of(&departure.unread));
        shard.env().spawn(super::reader::run(shared, Some(frames), places));
    }
}
