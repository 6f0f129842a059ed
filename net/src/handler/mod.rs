//! Request handlers: they turn Kafka requests into shard and metadata calls, and build responses.
//!
//! `table` has one row per API, with its permission, memory cost and function. `authorize` applies
//! the permission, `audit` lists the changes, `api` holds the functions, and `shared` the machinery
//! that they share. Imports go in that order only. `controller` has the few APIs of the controller
//! listener. A handler never panics on what a client sent.

mod api;
mod audit;
mod authorize;
mod controller;
mod row;
mod shared;
mod table;

use std::{pin::pin, rc::Rc};

use millrace_engine::{
    io::{buf::Chain, race},
    shard::signal::Signal,
};

use self::shared::call::Call;
pub use self::{
    api::produce,
    row::{Effect, Kind, Row},
    shared::permission::{Operation, Permission, ResourceType as Resource},
    table::ROWS,
};
pub(crate) use self::{
    api::{sasl::step as sasl_step, scram_credentials::store_decoy_secrets},
    controller::{Controller, ControllerState},
    shared::{
        audit_topic::AuditTopic,
        context::{Broker, Peer, Settings},
        decode_budget::DecodedRequests,
        disk_queues::DiskQueues,
        internal_topics::is_internal,
        login_turns::LoginTurns,
        moved_peer::MovedPeer,
        nodes::Nodes,
        produce_timeout::ProduceTimeout,
        producer_ids::ProducerIds,
        quota_charge::QuotaCharge,
        response_budgets::{ReadSpeed, ResponseBudgets},
        schema_topic::{TopicFailure, TopicQueue, TopicRequest},
    },
    table::overlaps,
};
use crate::wire::{ApiKey, Cursor, RequestHeader};

/// The row of an API; `None` for one that is not served.
pub(crate) fn row_of(key: ApiKey) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.api_key == key)
}

/// How requests of an API are run in the order of their connection.
pub(crate) fn kind_of(key: ApiKey) -> Kind {
    row_of(key).map_or(Kind::Plain, |row| row.kind)
}

/// Runs a request other than Produce from its whole frame; `None` closes the connection. Once
/// `closed` is fired the connection ends: a request that has not begun is not run any more, and
/// what changes nothing is not waited for.
pub(crate) async fn run(
    broker: &Rc<Broker>,
    peer: &Peer,
    frame: &Chain,
    closed: &Signal,
) -> Option<Chain> {
    let mut body = Cursor::new(frame);
    let header = RequestHeader::read(&mut body).ok()?;
    let row = row_of(header.key)?;
    let quota = QuotaCharge::of(broker, peer, &header);
    let call =
        Call { broker, peer, header, body, permission: row.permission, closed, quota: &quota };
    let mut run: row::ResponseFuture<'_> = match row.api_key.is_mirror_request(call.header.version)
    {
        true => Box::pin(api::mirror::serve(call)),
        false => (row.run)(call),
    };
    let mut run = pin!(quota.measure(broker.shard.env(), run.as_mut()));
    match row.effect {
        Effect::Traffic | Effect::Administers => run.await,
        Effect::Reads => match race(run.as_mut(), closed.wait()).await {
            Some(answer) => answer,
            // At a stop, all who wait for other members are sent away, and are to hear of it.
            None if row.kind == Kind::Member && broker.shard.is_stopping() => run.await,
            None => None,
        },
    }
}
