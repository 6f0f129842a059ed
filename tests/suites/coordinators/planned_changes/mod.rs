//! No consumer pauses for a planned change, or for a wait that another request has.

mod commits;
mod fetches;
mod heartbeats;
mod impatient_clients;
mod loads;
mod own_clients;

use std::net::SocketAddr;

use millrace_engine::io::buf::{Pool, Slice};
use millrace_net::wire::{
    Encoder, Request, RequestHeader, typed::find_coordinator::FindCoordinatorRequest,
};
use millrace_tests::{
    cluster::eventually,
    cluster_admin::ask,
    filled,
    transactions::{Isolation, group_offset},
    wire::Connection,
};

const TOPIC: &str = "t";
const GROUP: &str = "g";
const OFFSETS: &str = "__consumer_offsets";

/// A connection on which requests are sent without waiting for the earlier responses.
struct Pipeline {
    link: Connection,
    sent: i32,
    received: i32,
}

impl Pipeline {
    fn open(broker: SocketAddr) -> Self {
        Self { link: Connection::open(broker).expect("it listens"), sent: 0, received: 0 }
    }

    fn send<R: Request>(&mut self, version: i16, request: &R) {
        self.sent += 1;
        let header =
            RequestHeader { key: R::API, version, correlation_id: self.sent, client_id: None };
        let frame = Encoder::new(Pool::new(1 << 20)).request(&header, request);
        self.link.send_raw(&frame.expect("a request").to_vec()).expect("the broker reads");
    }

    /// Reads the next response, which must be that of the oldest request.
    fn receive<R: Request, T>(
        &mut self,
        version: i16,
        take: impl FnOnce(R::Response<'_>) -> T,
    ) -> T {
        let frame = self.link.receive_frame().expect("a response comes").expect("it is open");
        self.received += 1;
        assert_eq!(frame[..4], self.received.to_be_bytes());
        let frame = Slice::copy_of(&frame).into();
        take(R::read_response(&frame, version).expect("a valid response").1)
    }
}

/// Has the offsets topic created, and waits until this broker coordinates [`GROUP`].
fn await_coordinator(broker: SocketAddr) {
    let find = filled!(FindCoordinatorRequest { key: GROUP.into() });
    eventually("there is a coordinator", || {
        ask(broker, 3, &find, |it| it.error_code == 0).then_some(())
    });
    group_offset(broker, GROUP, TOPIC, Isolation::Uncommitted).expect("it has loaded");
}
