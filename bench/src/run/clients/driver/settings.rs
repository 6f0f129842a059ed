//! A scenario in the words of each client, so that all do the same where their defaults differ.

use std::collections::BTreeMap;

use millrace_client::{
    error::Result,
    security::{ClientSecurity, SecuritySettings},
};

use crate::{
    scenario::{Driver, Scenario},
    settings::setting,
};

/// Values by name.
pub(crate) type Settings = BTreeMap<String, String>;

/// What a producer is given; fails as [`Scenario::producer`].
pub(crate) fn producer_settings(scenario: &Scenario) -> Result<Settings> {
    let config = scenario.producer("")?;
    let mut own = vec![
        ("acks", scenario.acks.clone()),
        ("linger.ms", config.linger_ms.to_string()),
        ("batch.size", config.batch_size.to_string()),
        ("compression.type", scenario.compression_type.clone()),
        ("max.in.flight.requests.per.connection", config.max_in_flight.to_string()),
        ("enable.idempotence", config.idempotent().to_string()),
        ("delivery.timeout.ms", config.delivery_timeout_ms.to_string()),
        ("client.id", config.client.client_id),
    ];
    match scenario.driver {
        Driver::Native | Driver::Java => own.extend([
            ("buffer.memory", config.buffer_memory.to_string()),
            ("max.request.size", config.max_request_size.to_string()),
        ]),
        Driver::Librdkafka => own.extend([
            ("queue.buffering.max.kbytes", (config.buffer_memory / 1024).to_string()),
            ("queue.buffering.max.messages", "0".to_owned()),
            ("message.max.bytes", config.max_request_size.to_string()),
            ("socket.nagle.disable", "true".to_owned()),
        ]),
    }
    if scenario.is_shaped() {
        own.retain(|it| {
            !["linger.ms", "batch.size", "buffer.memory", "max.request.size", "delivery.timeout.ms"]
                .contains(&it.0)
        });
    }
    below(own, "--producer-property", &scenario.producer_property)
}

/// What a consumer is given; fails as [`Scenario::consumer`].
pub(crate) fn consumer_settings(scenario: &Scenario) -> Result<Settings> {
    let client_id = scenario.consumer("")?.client.client_id;
    let mut own = vec![
        ("client.id", client_id.clone()),
        ("enable.auto.commit", scenario.joins_groups().to_string()),
    ];
    own.push(("allow.auto.create.topics", "false".to_owned()));
    if scenario.driver == Driver::Librdkafka {
        // It assigns nothing without a group, and would rest for a second when its queue is full.
        own.extend([("group.id", client_id), ("fetch.queue.backoff.ms", "1".to_owned())]);
        own.extend(["socket.nagle.disable", "check.crcs"].map(|name| (name, "true".to_owned())));
    }
    below(own, "--consumer-property", &scenario.consumer_property)
}

/// Adds `security` under the names that `driver` knows. The result must not be stored.
pub(crate) fn add_security(
    driver: Driver,
    security: &SecuritySettings,
    to: &mut Settings,
) -> Result<()> {
    if driver == Driver::Librdkafka && security.is_secured() {
        to.retain(|name, _| !ClientSecurity::is_setting(name));
        to.extend(security.for_librdkafka()?);
        to.extend(security.oauth_token()?.map(|token| (".token".to_owned(), token)));
    } else {
        to.extend(security.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    Ok(())
}

fn below(own: Vec<(&str, String)>, flag: &str, given: &[String]) -> Result<Settings> {
    let own = own.into_iter().map(|(name, value)| Ok((name.to_owned(), value)));
    let given = given.iter().map(|it| setting(flag, it).map(|(name, it)| (name.into(), it.into())));
    own.chain(given).collect()
}
