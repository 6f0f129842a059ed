//! Client metrics (KIP-714): subscriptions and pushes.
//!
//! Kafka advertises these APIs only with a plug-in, but responds to them without one.

use kafka_wire::{
    GetTelemetrySubscriptionsRequest, ListConfigResourcesRequest, PushTelemetryRequest,
};
use kafka_wire_core::Uuid;

use super::{
    alterations::{DELETE, SET, altering},
    configs::{CLIENT_METRICS, about},
};
use crate::{filled::filled, session::Session};

const SUBSCRIPTION: [(&str, &str); 3] = [
    ("metrics", "org.apache.kafka.producer.,org.apache.kafka.consumer."),
    ("interval.ms", "600000"),
    ("match", "client_id=diff.*"),
];

const REFUSED: [(&str, &str); 7] = [
    ("interval.ms", "99"),
    ("interval.ms", "3600001"),
    ("interval.ms", "soon"),
    ("match", "client_id"),
    ("match", "unknown=a"),
    ("match", "client_id=("),
    ("unknown", "1"),
];

type Change = (&'static str, fn(&mut PushTelemetryRequest));

const PUSHES: [Change; 6] = [
    ("push", |_| {}),
    ("push at shutdown", |it| it.terminating = true),
    ("push for another subscription", |it| it.subscription_id ^= 1),
    ("push with an unknown codec", |it| it.compression_type = 9),
    ("push without an instance ID", |it| it.client_instance_id = Uuid::ZERO),
    ("push too much", |it| it.metrics = vec![0; (1 << 20) + 1].into()),
];

/// The first request of the client with this number.
fn subscribing(client: u8) -> GetTelemetrySubscriptionsRequest {
    filled!(GetTelemetrySubscriptionsRequest { client_instance_id: Uuid::from_bytes([client; 16]) })
}

pub(super) fn run(session: &mut Session) {
    session.call("get an instance ID", 0, &subscribing(0));
    session.call("get no subscription", 0, &subscribing(1));
    let set = SUBSCRIPTION.map(|(name, value)| (name, SET, Some(value)));
    session.call("subscribe", 1, &altering(CLIENT_METRICS, "some", &set));
    for (name, value) in REFUSED {
        let request = altering(CLIENT_METRICS, "some", &[(name, SET, Some(value))]);
        session.call(&format!("set {name} to {value}"), 1, &request);
    }
    let mut request = about(CLIENT_METRICS, "some", None);
    request.include_synonyms = true;
    session.call("describe", 4, &request);
    session.call("list", 0, &ListConfigResourcesRequest::default());
    session.call("get a subscription", 0, &subscribing(2));
    session.call("get a subscription too soon", 0, &subscribing(2));
    for (client, (case, change)) in (10..).zip(PUSHES) {
        let first = subscribing(client);
        let mut request = filled!(PushTelemetryRequest {
            client_instance_id: first.client_instance_id,
            subscription_id: session.ask(0, &first).subscription_id,
        });
        change(&mut request);
        session.call(case, 0, &request);
        session.call(&format!("{case}, and repeat"), 0, &request);
    }
    let all = [("metrics", SET, Some("*")), ("interval.ms", SET, Some("1000"))];
    session.ask(1, &altering(CLIENT_METRICS, "all", &all));
    session.call("get two subscriptions", 0, &subscribing(3));
    let delete = SUBSCRIPTION.map(|(name, _)| (name, DELETE, None));
    session.ask(1, &altering(CLIENT_METRICS, "all", &delete));
    session.call("unsubscribe", 1, &altering(CLIENT_METRICS, "some", &delete));
    session.call("list after unsubscribing", 0, &ListConfigResourcesRequest::default());
}
