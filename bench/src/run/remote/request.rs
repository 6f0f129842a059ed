//! What a runner asks of a worker about a load. No credentials are sent.

use std::{sync::Arc, time::Duration};

use millrace_client::{
    error::{ClientError, Result},
    security::{PROTOCOL, SecuritySettings},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    accounting::process::Usage,
    hosts::{Host, Message},
    run::{
        clients::client_set::Replacement,
        job::{Job, SetPosition},
        observe::{idle::Disks, observer::BrokerPlace},
    },
    scenario::Scenario,
};

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Time,
    /// The response has the round trip to the first of these brokers.
    RoundTrip(String),
    Prepare(Box<Job>, SetPosition),
    Start {
        at_ns: i64,
    },
    Read,
    ReplaceConsumer(usize, Replacement),
    Stop,
    Status,
    Checkpoint,
    Finish,
    AwaitIdleDisks(Disks, Box<Scenario>),
    /// The response has the host's facts, and the brokers that run elsewhere.
    Observe(Vec<BrokerPlace>),
    StartTimers {
        delay: Duration,
        warmup: Duration,
    },
    /// The response has the host's counters, and those of its brokers' disks.
    Sample(Duration),
    BacklogCounters(Usage),
    StopTimers,
}

impl Request {
    pub(crate) fn send_to<T: DeserializeOwned>(self, host: &Host) -> Result<T> {
        host.call(&Message::<_>::Load(self), &|| true)
    }

    /// Returns `None` for a host that fails.
    pub(crate) fn send_to_all<T: DeserializeOwned>(self, hosts: &[Arc<Host>]) -> Vec<Option<T>> {
        let responses = Host::call_all(hosts, &Message::<_>::Load(self), &|| true);
        responses.into_iter().map(Result::ok).collect()
    }
}

/// The security protocol of a load that has TLS or SASL.
fn protocol_of(load: &Scenario) -> Option<String> {
    let both = [load.producer_security(), load.consumer_security()];
    both.iter().find(|it| it.is_secured())?.get(PROTOCOL).map(str::to_owned)
}

pub(crate) fn without_credentials(load: &Scenario) -> Scenario {
    let mut settings = SecuritySettings::default();
    if let Some(protocol) = protocol_of(load) {
        settings.set_if_known(PROTOCOL, &protocol);
    }
    load.with_security(&settings)
}

/// `load` with a worker's `own` credentials, if it has TLS or SASL.
pub(crate) fn with_credentials(load: &Scenario, own: &SecuritySettings) -> Result<Scenario> {
    let Some(protocol) = protocol_of(load) else { return Ok(load.clone()) };
    if !own.get(PROTOCOL).is_some_and(|it| it.eq_ignore_ascii_case(&protocol)) {
        return Err(ClientError::invalid(format!(
            "credentials are not sent to workers; start this worker with a --command-config file \
             that has {PROTOCOL}={protocol}"
        )));
    }
    Ok(load.with_security(own))
}
