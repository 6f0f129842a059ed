//! Calls a schema registry with an HTTP client that is not ours.

use minreq::{Method, Request};
use serde_json::{Value, json};

use crate::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    port::free_port,
    speed::TIMEOUT,
};

/// The setting that turns a registry on.
pub const LISTENER: &str = "millrace.registry.listener";

/// The registry of one node.
#[derive(Clone, Debug)]
pub struct Registry {
    address: String,
    headers: Vec<(String, String)>,
}

impl Default for Registry {
    /// One with a free port, which no broker has yet.
    fn default() -> Self {
        Self { address: format!("127.0.0.1:{}", free_port()), headers: Vec::new() }
    }
}

impl Registry {
    /// Starts a broker with a registry.
    #[must_use]
    pub fn start(options: Options) -> (Broker, Self) {
        let registry = Self::default();
        (Broker::start(options.with(LISTENER, registry.address())), registry)
    }

    /// Starts three nodes, with a registry each.
    #[must_use]
    pub fn start_cluster(settings: &[(&str, &str)]) -> (Cluster, [Self; 3]) {
        let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[&STEADY, settings].concat());
        let registries = [(); 3].map(|()| Self::default());
        for (node, registry) in cluster.nodes().iter_mut().zip(&registries) {
            node.set(LISTENER, registry.address());
        }
        cluster.start_all();
        cluster.wait_for_brokers();
        (cluster, registries)
    }

    /// The value of [`LISTENER`].
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// What clients are configured with.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The same with one more header in every request.
    #[must_use]
    pub fn with_header(&self, name: &str, value: &str) -> Self {
        let mut this = self.clone();
        this.headers.push((name.to_owned(), value.to_owned()));
        this
    }

    /// One attempt at a line such as `GET /subjects`. It is `None` if a client would try again.
    #[must_use]
    pub fn attempt(&self, line: &str, body: &Value) -> Option<(u16, Value)> {
        let (method, target) = line.split_once(' ').expect("a method and a target");
        let request = Request::new(Method::Custom(method.to_owned()), self.url() + target)
            .with_header("Content-Type", "application/vnd.schemaregistry.v1+json")
            .with_headers(self.headers.clone())
            .with_timeout(TIMEOUT.as_secs());
        let request = if body.is_null() { request } else { request.with_body(body.to_string()) };
        let response = request.send().ok().filter(|it| ![429, 503].contains(&it.status_code))?;
        let status = response.status_code.to_string().parse().expect("a status");
        let body = if status == 204 { b"null" } else { response.as_bytes() };
        Some((status, serde_json::from_slice(body).expect("JSON")))
    }

    /// The status and the body, once the registry is available.
    #[must_use]
    pub fn call(&self, line: &str, body: &Value) -> (u16, Value) {
        eventually(line, || self.attempt(line, body))
    }

    /// The body of a call that must succeed.
    #[track_caller]
    pub fn done(&self, line: &str, body: &Value) -> Value {
        let (status, body) = self.call(line, body);
        assert_eq!(status, 200, "{line}: {body}");
        body
    }

    /// The body of a `GET` that must succeed.
    #[must_use]
    #[track_caller]
    pub fn get(&self, target: &str) -> Value {
        self.done(&format!("GET {target}"), &Value::Null)
    }

    /// Asserts that a call fails with this `error_code`, and has `word` in its message.
    #[track_caller]
    pub fn assert_refuses(&self, line: &str, body: &Value, code: u32, word: &str) {
        let (_, body) = self.call(line, body);
        assert_eq!(body["error_code"], code, "{line}: {body}");
        assert!(body["message"].as_str().is_some_and(|it| it.contains(word)), "{line}: {body}");
    }

    /// Registers a schema, and returns its ID.
    #[track_caller]
    pub fn register(&self, subject: &str, body: &Value) -> i64 {
        let response = self.done(&format!("POST /subjects/{subject}/versions"), body);
        response["id"].as_i64().expect("an ID")
    }
}

/// The body of a request with an Avro record. Its fields are integers with defaults, so that any
/// two of these schemas are compatible.
#[must_use]
pub fn record_of(names: &[&str]) -> Value {
    let fields = names.iter().map(|name| json!({"name": name, "type": "int", "default": 0}));
    let schema = json!({"type": "record", "name": "R", "fields": Vec::from_iter(fields)});
    json!({"schema": schema.to_string()})
}
