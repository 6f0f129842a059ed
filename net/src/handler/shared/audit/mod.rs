//! Records a request's changes in the audit log: reads the old state, runs the handler, and has the
//! request's rule list the changes. `handler::audit` has the rules.

mod before;
mod changes;

use std::pin::pin;

use millrace_engine::meta::{Image, Topic};
use serde_json::{Value, json};

use self::before::Before;
pub(in crate::handler) use self::{
    before::Reads,
    changes::{Changes, Place, may_be_made, settings_values},
};
use super::{Broker, Peer, call::Call};
use crate::{
    audit::{Activity, Actor, Event, Outcome},
    wire::ErrorCode,
};

/// The audit rule of a request whose response is `R`.
pub(in crate::handler) trait Audited<R>: Clone {
    const ACTIVITY: Activity = Activity::Update;

    /// The name of the operation, if it is not that of the API.
    const OPERATION: Option<&'static str> = None;

    /// Dry runs and the traffic of group members are no changes.
    fn is_change(&self, _: &Broker) -> bool {
        true
    }

    /// Where the old values are. The ACLs have removed the denied resources from the request.
    fn reads(&self, _: &Image) -> Reads {
        Reads::Metadata
    }

    /// Lists each resource of the whole request, with the fields that are safe to copy.
    fn describe(&self, response: &R, changes: &mut Changes<'_>);
}

/// Runs `serve`, which carries out `request`. The metadata after the change counts too, because the
/// request may have turned auditing on, or this node may only now have learned of that.
pub(in crate::handler) async fn audited<Q: Audited<R>, R>(
    call: &Call<'_>,
    request: &Q,
    reads: Reads,
    serve: impl Future<Output = R>,
) -> R {
    let broker = call.broker;
    let mut response = None;
    let before = Before::read(broker, reads, pin!(async { response = Some(serve.await) })).await;
    let response = response.expect("the handler has run");
    if before.image.is_auditing() || broker.image().is_auditing() {
        let api = format!("{:?}", call.header.key);
        let mut changes = Changes::new(call, &before, Q::OPERATION.unwrap_or(&api), Q::ACTIVITY);
        request.describe(&response, &mut changes);
        broker.record(call.peer, &changes.into_event()).await;
    }
    response
}

/// The values of a topic that is created or deleted.
pub(in crate::handler) fn topic_values(topic: &Topic) -> Value {
    let replicas = topic.partitions.first().map(|it| it.replicas.len() - it.removing.len());
    let settings = topic.overrides.iter().map(|(name, value)| (&**name, Some(&**value)));
    json!({
        "partitions": topic.partitions.len(),
        "replication_factor": replicas,
        "settings": settings_values(settings),
    })
}

/// Records a topic that a client has caused. Producers wait for it, so this does not wait for the
/// event. Clients repeat a refused creation many times a second, so that is not recorded.
pub(in crate::handler) fn record_automatic_creation(
    broker: &Broker,
    (peer, client_id): (&Peer, Option<&str>),
    name: &str,
    code: ErrorCode,
) {
    let image = broker.image();
    let outcome = Outcome::of_code(code.code());
    if image.is_auditing() && matches!(code, ErrorCode::None | ErrorCode::RequestTimedOut) {
        let new = image.topic(name).map_or_else(|| json!({}), |it| topic_values(it));
        let data = json!({ "old": null, "new": new });
        let _not_awaited = peer.audit().record(&Event {
            actor: Actor { client_id, ..peer.actor() },
            operation: "AutoCreateTopic",
            activity: Activity::Create,
            resources: vec![Place::topic(name).resource(&[&image], data, outcome)],
        });
    }
}
