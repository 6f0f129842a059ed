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
    /// The load has ended at this time.
    AwaitsApplication(Duration),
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

/// The TLS and SASL settings that a worker was started with.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// For the cluster of a load.
    pub cluster: SecuritySettings,
    /// For the replies, if they are on another cluster.
    pub replies: SecuritySettings,
}

/// The security protocol of the first of `all` that has TLS or SASL, and no other setting.
fn protocol_of(all: &[SecuritySettings]) -> SecuritySettings {
    let mut settings = SecuritySettings::default();
    if let Some(protocol) = all.iter().find(|it| it.is_secured()).and_then(|it| it.get(PROTOCOL)) {
        settings.set_if_known(PROTOCOL, protocol);
    }
    settings
}

pub(crate) fn without_credentials(load: &Scenario) -> Scenario {
    let mut sent =
        load.with_security(&protocol_of(&[load.producer_security(), load.consumer_security()]));
    sent.set_reply_security(&protocol_of(&[load.reply_security()]));
    sent
}

/// Whether any of the `wanted` settings has TLS or SASL. Fails if the worker's `own`, which come
/// from the file of `flag`, have another protocol.
fn needs(wanted: &[SecuritySettings], own: &SecuritySettings, flag: &str) -> Result<bool> {
    let wanted = protocol_of(wanted);
    let Some(protocol) = wanted.get(PROTOCOL) else { return Ok(false) };
    if !own.get(PROTOCOL).is_some_and(|it| it.eq_ignore_ascii_case(protocol)) {
        return Err(ClientError::invalid(format!(
            "credentials are not sent to workers; start this worker with a {flag} file that has \
             {PROTOCOL}={protocol}"
        )));
    }
    Ok(true)
}

/// `load` with a worker's `own` credentials for each cluster that has TLS or SASL.
pub(crate) fn with_credentials(load: &Scenario, own: &Credentials) -> Result<Scenario> {
    let wanted = [load.producer_security(), load.consumer_security()];
    let is_secured = needs(&wanted, &own.cluster, "--command-config")?;
    let mut secured = if is_secured { load.with_security(&own.cluster) } else { load.clone() };
    if needs(&[load.reply_security()], &own.replies, "--reply-command-config")? {
        secured.set_reply_security(&own.replies);
    }
    Ok(secured)
}
