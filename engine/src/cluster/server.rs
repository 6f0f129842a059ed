//! Serves the control links that other nodes open.
//!
//! Only heartbeats are answered until one has shown that both nodes are in the same cluster. A
//! corrupt frame closes its link and nothing else.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};

use super::{drains::drain_shards, outbox::Outbox, shared::Shared, verdicts::Waits};
use crate::{
    io::{
        buf::{Chain, Slice},
        link::Link,
        race,
    },
    limits::{HEARTBEAT_INTERVAL, PEER_IDLE_MS, PEER_REQUESTS_MAX},
    meta::{Record, replicated::decode_records},
    peer::{
        control::{
            ControllerRequest, HEALTH_REPORT_LEVEL, HealthReport, Heartbeat, Leadership,
            ORIGIN_LEVEL, POSITION_LEVEL, RaftRequest, Request, RequestBody, Response,
            ResponseBody,
        },
        frame::{FrameError, FrameReader},
    },
};

#[derive(Default)]
struct Connection {
    outbox: Outbox,
    /// The other node's ID.
    node: Cell<i32>,
    /// Whether its position has been compared with this node's log, and agrees with it.
    has_same_log: Cell<bool>,
    /// The cluster ID and origin in the other node's last heartbeat, unless this node objected.
    cluster_id: RefCell<Option<String>>,
    /// The highest protocol level that the other node supports.
    level: Cell<u16>,
    /// The Raft requests and drains in progress.
    requests: Cell<usize>,
    /// What the other node knows of this one's health.
    reported: Cell<HealthReport>,
    /// What it knows of the partitions without a leader.
    waits: RefCell<Waits>,
    /// Its last heartbeat, with the ID of that request.
    last_heartbeat: RefCell<Option<(u64, Heartbeat)>>,
}

impl Connection {
    /// This node's own ID gains an origin when it founds or joins a cluster. A request from before
    /// that must not pass, or its sender would get the log without the origin.
    fn is_trusted(&self, node: &Shared) -> bool {
        let theirs = self.cluster_id.borrow();
        theirs.is_some() && *theirs == node.peers().own().cluster_id
    }
}

pub(super) async fn serve(node: Rc<Shared>, link: Rc<dyn Link>) {
    let connection = Rc::<Connection>::default();
    let read = async {
        if let Some(reason) = read(&node, &connection, &link).await {
            let from = connection.last_heartbeat.take().map(|(_, it)| format!("node {}", it.node));
            let from = from.unwrap_or_else(|| "an unknown node".to_owned());
            crate::notice!("millrace: closing a peer link from {from}: {reason}");
        }
    };
    race(read, connection.outbox.send_on(&*link)).await;
    link.close();
}

/// Handles requests until the link ends. Returns the reason, unless the other side has closed it.
async fn read(
    node: &Rc<Shared>,
    connection: &Rc<Connection>,
    link: &Rc<dyn Link>,
) -> Option<String> {
    let (runtime, idle) = (node.runtime(), Duration::from_millis(PEER_IDLE_MS));
    let (mut reader, heard_at) = (FrameReader::new(link.clone()), Cell::new(runtime.now()));
    loop {
        let before = heard_at.get();
        let next = reader.next::<Request>(|| heard_at.set(runtime.now()));
        match runtime.within(2 * HEARTBEAT_INTERVAL, next).await {
            Some(Ok((request, _))) if sender(&request.body).is_some_and(|it| !link.may_be(it)) => {
                return Some(format!("node {} poses as another node", link.node()?));
            }
            Some(Ok((request, _))) => handle(node, connection, request),
            Some(Err(error)) => return (error != FrameError::Closed).then(|| error.to_string()),
            // The next heartbeats wait behind a long frame, so the last one is answered again.
            None if heard_at.get() > before => {
                if let Some((id, theirs)) = connection.last_heartbeat.take() {
                    answer_heartbeat(node, connection, id, theirs);
                }
            }
            None if runtime.now() < before + idle => {}
            // A probe of the port has said nothing, and is not worth a line.
            None => {
                let has_spoken = connection.last_heartbeat.borrow().is_some();
                return has_spoken.then(|| format!("nothing has arrived for {idle:?}"));
            }
        }
    }
}

/// The node that a request claims to be from, if it names one.
fn sender(request: &RequestBody) -> Option<i32> {
    use {ControllerRequest as Controller, RaftRequest as Raft};
    match request {
        RequestBody::Heartbeat(heartbeat) => Some(heartbeat.node),
        RequestBody::Position(report) => Some(report.sender.node),
        RequestBody::Metadata | RequestBody::Drain(_) => None,
        RequestBody::Raft(
            _,
            Raft::Append { vote, .. }
            | Raft::Vote { vote, .. }
            | Raft::Snapshot { vote, .. }
            | Raft::TransferLeader { vote, .. },
        ) => Some(vote.candidate.node),
        RequestBody::Controller(request) => match request {
            Controller::Join { member, .. } => Some(member.node),
            Controller::Unfence { node, .. }
            | Controller::Fence { node, .. }
            | Controller::Logs { node, .. }
            | Controller::Run { node, .. }
            | Controller::Partitions { node, .. } => Some(*node),
            Controller::Register(bytes) => match decode_records(bytes).as_deref() {
                Ok([Record::BrokerChanged(broker)]) => Some(broker.node.0),
                _ => None,
            },
            Controller::Commit(_) => None,
        },
    }
}

/// Helps a joining node that has asked the wrong voter, or that the controller cannot reach.
fn advice_on_join(node: &Shared, address: &str) -> Option<ResponseBody> {
    let quorum = node.quorum()?;
    if quorum.is_leader() {
        let contact = node.peers().contact(address).filter(|it| !it.is_usable)?;
        return (!contact.failure.is_empty()).then_some(ResponseBody::Unreachable(contact.failure));
    }
    let view = quorum.view();
    let leader = view.members.into_iter().find(|it| Some(it.id) == view.leader)?;
    // The other node trusts this address, so it must be more than a stored one.
    let is_heard = node.peers().report(&leader.address).is_some();
    is_heard.then_some(ResponseBody::ControllerAt(leader.address))
}

fn answer_heartbeat(node: &Shared, connection: &Connection, id: u64, theirs: Heartbeat) {
    let (own, objection) = (node.peers().own(), node.peers().objection_to(&theirs));
    node.peers().callers().note(&own, &theirs);
    if let Some(report) = node.peers().positions().report_for(own.clone(), &theirs) {
        connection.outbox.push(&Response { id, body: ResponseBody::Position(report) });
    }
    connection.node.set(theirs.node);
    connection.level.set(theirs.max_level);
    connection.cluster_id.replace(theirs.cluster_id.clone().filter(|_| objection.is_none()));
    let may_report = connection.is_trusted(node)
        && theirs.max_level >= HEALTH_REPORT_LEVEL
        && !connection.outbox.is_full();
    if may_report {
        report_changes(node, connection, id);
    }
    let response = Response { id, body: ResponseBody::Heartbeat(own, objection) };
    connection.outbox.push_with(&response, &node.peers().readings().payload());
    connection.last_heartbeat.replace(Some((id, theirs)));
}

/// Sends this node's health if that has changed, with the controller's waits if those have.
fn report_changes(node: &Shared, connection: &Connection, id: u64) {
    let (report, waits) = (node.peers().own_report(), node.waits());
    let response = Response { id, body: ResponseBody::Health(report) };
    let has_new_health = connection.reported.replace(report) != report;
    if connection.waits.replace(waits.clone()) != waits {
        connection.outbox.push_with(&response, &Chain::from(Slice::copy_of(&waits.encode())));
    } else if has_new_health {
        connection.outbox.push(&response);
    }
}

fn answer_drain(node: &Rc<Shared>, connection: &Rc<Connection>, id: u64, epochs: Vec<Leadership>) {
    if connection.requests.get() < PEER_REQUESTS_MAX {
        let (shared, connection) = (node.clone(), connection.clone());
        connection.requests.update(|count| count + 1);
        node.runtime().spawn(async move {
            drain_shards(&shared, epochs).await;
            connection.requests.update(|count| count - 1);
            connection.outbox.push(&Response { id, body: ResponseBody::Drained });
        });
    }
}

fn handle(node: &Rc<Shared>, connection: &Rc<Connection>, Request { id, body }: Request) {
    match body {
        RequestBody::Heartbeat(theirs) => answer_heartbeat(node, connection, id, theirs),
        RequestBody::Position(report) => {
            let positions = node.peers().positions();
            positions.note(&node.peers().own(), &report);
            let agrees = node.quorum().is_some() && !positions.has_diverged(&report.sender);
            connection.has_same_log.set(agrees);
        }
        RequestBody::Controller(request) if connection.is_trusted(node) => {
            if let ControllerRequest::Join { address, .. } = &request
                && connection.level.get() >= ORIGIN_LEVEL
                && let Some(body) = advice_on_join(node, address)
            {
                connection.outbox.push(&Response { id, body });
            }
            node.enqueue(connection.node.get(), request);
        }
        RequestBody::Drain(epochs) if connection.is_trusted(node) => {
            answer_drain(node, connection, id, epochs);
        }
        RequestBody::Controller(_) | RequestBody::Drain(_) => {}
        RequestBody::Metadata => {
            // An election on slow disks takes long, and any node's metadata is committed.
            let responds = node.quorum().is_some_and(|it| it.is_leader())
                || node.options().status.quorum().leader.is_none();
            if let Some((version, records)) = node
                .metadata()
                .filter(|_| responds && connection.is_trusted(node))
                .filter(|_| !connection.outbox.has_long_frame())
                .map(|it| it.snapshot())
            {
                connection
                    .outbox
                    .push(&Response { id, body: ResponseBody::Metadata(version, records) });
            }
        }
        RequestBody::Raft(to, request) => {
            let admits = connection.is_trusted(node)
                && (connection.has_same_log.get() || connection.level.get() < POSITION_LEVEL)
                && connection.requests.get() < PEER_REQUESTS_MAX;
            let Some(quorum) = node.quorum().filter(|it| admits && it.member() == to) else {
                return connection.outbox.push(&Response { id, body: ResponseBody::Raft(None) });
            };
            let connection = connection.clone();
            connection.requests.set(connection.requests.get() + 1);
            node.runtime().spawn(async move {
                let body = ResponseBody::Raft(quorum.handle(request).await);
                connection.requests.set(connection.requests.get() - 1);
                connection.outbox.push(&Response { id, body });
            });
        }
    }
}
