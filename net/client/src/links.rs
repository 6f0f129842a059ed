//! A client's connection pool, which opens one connection per broker on demand.
//!
//! It also caches the cluster metadata and retries calls with exponential backoff until they
//! succeed, fail with a non-retriable error or reach their deadline.

use std::{
    collections::HashMap,
    thread,
    time::{Duration, Instant},
};

use super::{
    cluster::{Broker, Cluster},
    codes::checked,
    config::ClientConfig,
    diagnosis::with_quorum_state,
    error::{ClientError, Kind, Result},
    leader_hints::LeaderHint,
    link::Link,
    security::ClientSecurity,
};
use crate::wire::{
    ApiKey, Request,
    typed::{
        StrBytes,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

/// Kafka's `retry.backoff.max.ms`.
pub(crate) const BACKOFF_MAX_MS: u64 = 1_000;

/// A SASL listener answers ApiVersions, and closes the connection at any other request.
pub(super) const SASL_ADVICE: &str =
    "if the listener requires SASL, set security.protocol to SASL_SSL or SASL_PLAINTEXT";

/// Exponential backoff, capped at one second.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    next_ms: u64,
}

impl Backoff {
    /// Starts at `first_ms`.
    #[must_use]
    pub fn new(first_ms: u64) -> Self {
        Self { next_ms: first_ms.min(BACKOFF_MAX_MS) }
    }

    /// Whether the backoff has reached its cap.
    pub(crate) fn is_longest(&self) -> bool {
        self.next_ms == BACKOFF_MAX_MS
    }

    /// How long to wait now.
    pub fn next_wait(&mut self) -> Duration {
        let wait_ms = self.next_ms;
        self.next_ms = (wait_ms * 2).min(BACKOFF_MAX_MS);
        Duration::from_millis(wait_ms)
    }
}

/// Connections to a cluster, for one thread at a time.
#[derive(Debug)]
pub struct Links {
    config: ClientConfig,
    security: ClientSecurity,
    cluster: Cluster,
    open: HashMap<i32, Link>,
    on_long_retry: Option<fn(&ClientError)>,
    routes: HashMap<String, String>,
    /// Whether a call is retried after an error that leaves its effect in doubt.
    pub(super) repeats_requests: bool,
}

impl Links {
    /// Links for `config`; nothing is connected yet.
    #[must_use]
    pub fn new(config: ClientConfig) -> Self {
        Self::secured(config, &ClientSecurity::default())
    }

    /// As [`Links::new`], with TLS and SASL as `security` says.
    #[must_use]
    pub fn secured(config: ClientConfig, security: &ClientSecurity) -> Self {
        let (cluster, open) = (Cluster::unknown(Instant::now()), HashMap::new());
        Self {
            config,
            security: security.clone(),
            cluster,
            open,
            on_long_retry: None,
            routes: HashMap::new(),
            repeats_requests: true,
        }
    }

    /// `routes` maps advertised addresses to those that this client connects to instead.
    pub fn with_routes(self, routes: HashMap<String, String>) -> Self {
        Self { routes, ..self }
    }

    pub(super) fn security(&self) -> &ClientSecurity {
        &self.security
    }

    /// Links to a cluster of one broker, node 1, to which there is one.
    #[cfg(test)]
    pub(super) fn over(link: Link, config: ClientConfig) -> Self {
        let (mut links, host) = (Self::new(config), "localhost".to_owned());
        let broker = Broker { node_id: 1, host, port: 0, rack: None };
        links.cluster.brokers.insert(1, broker);
        links.open.insert(1, link);
        links
    }

    /// Sets a callback that receives the latest error, once per call, if a call has been retrying
    /// for more than a second.
    pub(crate) fn on_long_retry(&mut self, told: fn(&ClientError)) {
        self.on_long_retry = Some(told);
    }

    /// The settings.
    pub(crate) fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Opens a link with the same settings, which the caller owns.
    pub(super) fn open_link(&self, address: &str) -> Result<Link> {
        let target = self.routes.get(address).map_or(address, String::as_str);
        Link::open_at(target, address, &self.config, &self.security)
    }

    /// Returns the cached cluster metadata.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Applies a leader hint to the cached metadata. See [`LeaderHint::apply`].
    pub(super) fn follow(&mut self, topic: &str, partition: i32, hint: LeaderHint) -> Option<i32> {
        hint.apply(&mut self.cluster, topic, partition)
    }

    /// Drops the cached metadata of all topics.
    pub(super) fn forget_topics(&mut self) {
        self.cluster.topics.clear();
    }

    /// Returns the deadline of a call that starts now, by `default.api.timeout.ms`.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.config.default_api_timeout_ms)
    }

    /// The deadline of a request to one of several brokers. One that does not respond may have used
    /// up `deadline`, and the others still get a moment.
    pub(super) fn extended(&self, deadline: Instant) -> Instant {
        let least_ms = self.config.default_api_timeout_ms.min(BACKOFF_MAX_MS);
        deadline.max(Instant::now() + Duration::from_millis(least_ms))
    }

    /// Sends `request` to the broker `node_id` without retrying. A failed link is closed.
    ///
    /// # Errors
    /// Those of [`Link::open`] and [`Link::call`], and `Unreachable` for an unknown node.
    pub fn call_node<R, A>(&mut self, node_id: i32, request: &R, deadline: Instant) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        self.with_link(node_id, |link| link.call(request, deadline))
    }

    /// Sends `request` to any broker without retrying, preferring the controller.
    ///
    /// # Errors
    /// As [`Links::call_node`].
    pub fn call_any<R, A>(&mut self, request: &R, deadline: Instant) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        self.on_any(deadline, |links, node_id| links.call_node(node_id, request, deadline))
    }

    /// Like [`Links::call_node`], but `make` builds the request for the highest common version up
    /// to `cap`.
    ///
    /// # Errors
    /// As [`Links::call_node`].
    pub(crate) fn call_node_as<R, A>(
        &mut self,
        node_id: i32,
        cap: i16,
        make: impl FnOnce(i16) -> R,
        deadline: Instant,
    ) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        self.with_link(node_id, |link| {
            let version = link.versions().pick(R::API, cap)?;
            let request = make(version);
            let (frame, version) = link.exchange(&request, version, deadline)?;
            link.read::<R>(&frame, version)
        })
    }

    /// Runs `attempt` once on the link to the broker `node_id`. A failed link is closed.
    ///
    /// # Errors
    /// As [`Links::call_node`].
    pub fn with_link<T>(
        &mut self,
        node_id: i32,
        attempt: impl FnOnce(&mut Link) -> Result<T>,
    ) -> Result<T> {
        let result = attempt(self.link(node_id)?);
        if result.is_err() {
            self.open.remove(&node_id);
        }
        result
    }

    /// As [`Links::call_node_as`], on any broker.
    ///
    /// # Errors
    /// As [`Links::call_node`].
    pub(crate) fn call_any_as<R, A>(
        &mut self,
        cap: i16,
        make: impl FnOnce(i16) -> R,
        deadline: Instant,
    ) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        self.on_any(deadline, |links, node_id| links.call_node_as(node_id, cap, make, deadline))
    }

    /// One attempt on any broker. After a failed one the cluster is looked at anew.
    pub(super) fn on_any<T>(
        &mut self,
        deadline: Instant,
        attempt: impl FnOnce(&mut Self, i32) -> Result<T>,
    ) -> Result<T> {
        let node_id = self.any_node(deadline)?;
        let result = attempt(self, node_id);
        if result.is_err() {
            self.cluster.brokers.clear();
        }
        result
    }

    /// Adds a broker to the cached metadata, unless it is already known.
    pub(crate) fn learn(&mut self, broker: Broker) {
        self.cluster.brokers.entry(broker.node_id).or_insert(broker);
    }

    /// Node id of the broker to ask what any can answer.
    ///
    /// # Errors
    /// When none is known and none of the bootstrap servers answers.
    fn any_node(&mut self, deadline: Instant) -> Result<i32> {
        if self.cluster.brokers.is_empty() {
            self.refresh(Some(&[]), false, deadline)?;
        }
        let controller = self.cluster.controller_id;
        if self.cluster.brokers.contains_key(&controller) {
            return Ok(controller);
        }
        self.cluster.brokers.keys().next().copied().ok_or_else(|| {
            ClientError::new(
                Kind::Unreachable,
                "the cluster metadata lists no brokers; the cluster may still be starting",
            )
        })
    }

    /// Returns the version that [`Links::call_any`] would use for `R`.
    ///
    /// # Errors
    /// When no broker is reached, or there is no common version.
    pub fn version_at_any<R: Request>(&mut self, deadline: Instant) -> Result<i16> {
        let node_id = self.any_node(deadline)?;
        self.link(node_id)?.versions().pick(R::API, i16::MAX)
    }

    /// Runs `attempt` until it succeeds, fails for good, or `deadline` passes.
    ///
    /// # Errors
    /// The last one of `attempt`.
    pub fn retry<T>(
        &mut self,
        deadline: Instant,
        mut attempt: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut value = None;
        self.retry_erased(deadline, &mut |links| attempt(links).map(|it| value = Some(it)))?;
        Ok(value.expect("the last attempt has succeeded"))
    }

    /// The loop of [`Links::retry`], which is compiled once for all callers.
    fn retry_erased(
        &mut self,
        deadline: Instant,
        attempt: &mut dyn FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let mut backoff = Backoff::new(self.config.retry_backoff_ms);
        let mut told = self.on_long_retry;
        loop {
            match attempt(self) {
                Err(error) if !self.repeats_requests && error.is_in_doubt() => return Err(error),
                Err(error) if error.is_retriable() => {
                    if backoff.is_longest()
                        && let Some(told) = told.take()
                    {
                        told(&self.explained(error.clone()));
                    }
                    let wait = backoff.next_wait();
                    if Instant::now() + wait >= deadline {
                        return Err(self.explained(error));
                    }
                    thread::sleep(wait);
                }
                result => return result,
            }
        }
    }

    /// A caller that reports long retries shows errors to a person, so it also gets their cause.
    fn explained(&self, error: ClientError) -> ClientError {
        match self.on_long_retry {
            Some(_) => with_quorum_state(error, &self.config, &self.security),
            None => error,
        }
    }

    /// Refreshes the cached metadata for `topics`, or for all topics with `None`.
    ///
    /// # Errors
    /// If no broker responds. A topic's error is stored in its entry.
    pub fn refresh(
        &mut self,
        topics: Option<&[&str]>,
        create: bool,
        deadline: Instant,
    ) -> Result<()> {
        let request = metadata_request(topics, create);
        let response = self.first_answer(&request, deadline)?;
        checked(response.error_code, None).map_err(|error| error.during("metadata"))?;
        let newer = Cluster::of(response, Instant::now());
        if topics.is_none() {
            self.cluster.topics.retain(|name, _| newer.topics.contains_key(name));
        }
        self.cluster.merge(newer);
        let brokers = &self.cluster.brokers;
        self.open.retain(|node_id, _| brokers.contains_key(node_id));
        Ok(())
    }

    /// The answer of whichever broker answers first in turn: open links, known ones, bootstrap.
    fn first_answer<R, A>(&mut self, request: &R, deadline: Instant) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        let mut last = None;
        let mut known: Vec<i32> = self.open.keys().copied().collect();
        known.extend(self.cluster.brokers.keys().filter(|node| !self.open.contains_key(node)));
        for node_id in known {
            match self.call_node(node_id, request, deadline) {
                Ok(response) => return Ok(response),
                Err(error) if error.is_authentication_failure() => return Err(error),
                Err(error) => last = Some(error),
            }
        }
        for address in bootstrap(&self.config.bootstrap_servers)? {
            let answer = self.open_link(address).and_then(|mut link| {
                refuse_controller(&link, address)?;
                link.call(request, deadline).map_err(|error| error.if_dropped(SASL_ADVICE))
            });
            match answer {
                Ok(response) => return Ok(response),
                Err(error) if error.is_authentication_failure() => return Err(error),
                Err(error) => last = Some(error),
            }
        }
        Err(last.unwrap_or_else(|| ClientError::new(Kind::Unreachable, "no broker is known")))
    }

    /// Opens a link to the broker `node_id`, which the caller owns.
    pub(super) fn open_node(&self, node_id: i32) -> Result<Link> {
        let Some(broker) = self.cluster.brokers.get(&node_id) else {
            let message = format!("the cluster has no broker with node ID {node_id}");
            return Err(ClientError::new(Kind::Unreachable, message));
        };
        self.open_link(&broker.address()).map_err(|error| {
            error.during(&format!("cannot use the advertised address of broker {node_id}"))
        })
    }

    fn link(&mut self, node_id: i32) -> Result<&mut Link> {
        if !self.open.contains_key(&node_id) {
            let link = self.open_node(node_id)?;
            self.open.insert(node_id, link);
        }
        self.open
            .get_mut(&node_id)
            .ok_or_else(|| ClientError::new(Kind::Closed, "the connection is closed"))
    }
}

/// Fails if `link` leads to a controller listener, which describes the quorum and has no Metadata.
fn refuse_controller(link: &Link, address: &str) -> Result<()> {
    let offers = |key| link.versions().pick(key, i16::MAX).is_ok();
    if offers(ApiKey::DescribeQuorum) && !offers(ApiKey::Metadata) {
        let text = format!("{address} is a controller listener; use the address of a broker");
        return Err(ClientError::invalid(text));
    }
    Ok(())
}

/// The addresses of `bootstrap.servers`. As in Kafka, a listener name in front of an address, such
/// as `PLAINTEXT://`, is skipped.
///
/// # Errors
/// `Invalid` when one has no port.
pub fn bootstrap(servers: &str) -> Result<Vec<&str>> {
    let listed = servers.split(',').map(str::trim).filter(|address| !address.is_empty());
    let addresses: Vec<&str> =
        listed.map(|it| it.split_once("://").map_or(it, |(_, address)| address)).collect();
    for address in &addresses {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if port.is_none() {
            let host = match address.find(']') {
                Some(end) => &address[..=end],
                None => address.split(':').next().unwrap_or_default(),
            };
            let host = if host.is_empty() { "localhost" } else { host };
            let message =
                format!("bootstrap server {address}: expected HOST:PORT, such as {host}:9092");
            return Err(ClientError::invalid(message));
        }
    }
    if addresses.is_empty() {
        return Err(ClientError::invalid("no bootstrap server is set; expected HOST:PORT"));
    }
    Ok(addresses)
}

/// A Metadata request for the topics named (`None`: all).
#[must_use]
pub fn metadata_request(topics: Option<&[&str]>, create: bool) -> MetadataRequest {
    let mut request = MetadataRequest::default();
    request.allow_auto_topic_creation = create;
    request.topics = topics.map(|names| {
        let entry = |name: &&str| {
            let mut topic = MetadataRequestTopic::default();
            topic.name = Some(StrBytes::from(*name));
            topic
        };
        names.iter().map(entry).collect()
    });
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bootstrap_server_needs_a_port() {
        assert_eq!(bootstrap("a:1, [::1]:2,").expect("two"), ["a:1", "[::1]:2"]);
        assert_eq!(bootstrap("PLAINTEXT://a:1,b_2://[::1]:2").expect("two"), ["a:1", "[::1]:2"]);
        let error = bootstrap("localhost").expect_err("no port");
        assert!(error.to_string().contains("localhost:9092"), "{error}");
        assert!(bootstrap(" , ").is_err());
    }

    #[test]
    fn waits_double_up_to_a_second() {
        let mut backoff = Backoff::new(100);
        let waits: Vec<u128> = (0..6).map(|_| backoff.next_wait().as_millis()).collect();
        assert_eq!(waits, [100, 200, 400, 800, 1_000, 1_000]);
    }
}
