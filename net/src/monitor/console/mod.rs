//! The web console: static files, and the JSON that they poll.
//!
//! | part | contents |
//! |---|---|
//! | `files`, `web/` | the page |
//! | `access`, `viewer`, `refusal` | who may see what, and what the others are told |
//! | `overview`, `shards`, `tables`, `metadata`, `schemas` | answers from this node's own state |
//! | `workers` | the threads that ask the cluster |
//! | `records`, `group`, `transactions`, `traffic` | answers that need those threads |
//! | `activity`, `tally` | the audit log's view, and its events for records |
//! | `changes` | previews and changes, as the signed-in user |
//! | `health`, `periodic` | the shared diagnosis, and results that are renewed in the background |
//!
//! Names and records reach the page only as JSON strings, and the scripts only set them as text.

mod access;
mod activity;
mod changes;
mod files;
mod group;
mod health;
mod metadata;
mod overview;
mod periodic;
mod records;
mod refusal;
mod schemas;
mod shards;
mod tables;
mod tally;
mod traffic;
mod transactions;
mod viewer;
mod workers;

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use millrace_engine::config::BrokerConfig;
use serde_json::Value;

pub(super) use self::viewer::Viewer;
use self::{
    access::Access,
    changes::{APPLY, Changes, PREVIEW},
    health::HealthWatch,
    refusal::{Refusal, Result},
    traffic::TrafficWatch,
    workers::Workers,
};
use super::{own_client::OwnClient, view::View};
use crate::{
    admin::{Reply, Request, Response, is_local_name},
    client::admin::Admin,
    limits::{CONSOLE_QUEUE, CONSOLE_WORKERS},
    registry::Browser,
    security::NodeSecurity,
};

const ACLS: &str = "/console/acls";
const ACTIVITY: &str = "/console/activity";
const GROUP: &str = "/console/group";
const QUOTAS: &str = "/console/quotas";
const SCHEMA: &str = "/console/schema";
const SCHEMAS: &str = "/console/schemas";
const SESSION: &str = "/console/session";
const SETTINGS: &str = "/console/settings";
const SHARDS: &str = "/console/shards";
const SUBSCRIPTIONS: &str = "/console/subscriptions";
const TRANSACTIONS: &str = "/console/transactions";
const USERS: &str = "/console/users";
const OFFSETS: &str = "/console/offsets";
const RECORDS: &str = "/console/records";
const DOWNLOAD: &str = "/console/download";

/// The console of one node.
pub(super) struct Console {
    access: Access,
    /// Whether `/metrics` is served only under the names that [`Access::Local`] allows.
    has_local_metrics: bool,
    shows_records: bool,
    is_broker: bool,
    /// It is set once the node serves clients. The error says why it cannot be a client itself.
    workers: OnceLock<std::result::Result<Workers, String>>,
    changes: Changes,
    health: HealthWatch,
    traffic: TrafficWatch,
    registry: OnceLock<Browser>,
}

impl Console {
    /// `listener` is the address of the metrics listener. Fails if it is unsafe for changes.
    pub(super) fn new(
        config: &Arc<BrokerConfig>,
        security: &NodeSecurity,
        listener: Option<SocketAddr>,
    ) -> std::result::Result<Self, String> {
        let access = Access::new(config.metrics.console, listener);
        let served = listener.filter(|_| access != Access::Nobody && config.cluster.is_broker);
        Ok(Self {
            access,
            changes: Changes::new(config, security, served)?,
            has_local_metrics: config.metrics.console != Some(true)
                && Access::new(None, listener) == Access::Local,
            shows_records: config.console_shows_records(),
            is_broker: config.cluster.is_broker,
            workers: OnceLock::new(),
            health: HealthWatch::default(),
            traffic: TrafficWatch::default(),
            registry: OnceLock::new(),
        })
    }

    pub(super) fn is_on(&self) -> bool {
        self.access != Access::Nobody
    }

    /// Whether `path` is a file of the page, which is the same on every node and needs no login.
    pub(super) fn is_file(path: &str) -> bool {
        files::find(path).is_some()
    }

    pub(super) fn takes_post(path: &str) -> bool {
        matches!(path, PREVIEW | APPLY)
    }

    /// Whether a request needs a login on a node that has logins but no authorizer.
    pub(super) fn needs_login(&self, request: &Request<'_>) -> bool {
        match request.path() {
            SESSION => request.has_authorization(),
            PREVIEW | APPLY => self.changes.needs_login(),
            path => self.is_private(path),
        }
    }

    /// Whether `path` reveals more than names, states and figures.
    fn is_private(&self, path: &str) -> bool {
        match path {
            ACLS | GROUP | SCHEMA | SCHEMAS | SETTINGS | SHARDS | SUBSCRIPTIONS | TRANSACTIONS => {
                self.is_on()
            }
            ACTIVITY | QUOTAS | USERS => self.is_on(),
            OFFSETS | RECORDS | DOWNLOAD => self.is_on() && self.shows_records,
            _ => false,
        }
    }

    /// The refusal of a request for `/metrics`, which has the names of all topics and groups. A
    /// request without a `Host` header is from no browser.
    pub(super) fn refuse_metrics(
        &self,
        request: &Request<'_>,
        viewer: Option<&Viewer>,
    ) -> Option<Response> {
        let host = request.host();
        let checked = match viewer.filter(|it| it.has_logged_in()) {
            Some(viewer) => viewer.require_cluster().map(drop),
            None if self.has_local_metrics && !host.is_empty() && !is_local_name(host) => {
                Err(Refusal::forbidden(
                    "Scrape this loopback listener as localhost or by its IP address. For other \
                     names, bind it to another address, or set millrace.console.enable=true.",
                ))
            }
            None => Ok(()),
        };
        checked.err().map(Response::from)
    }

    /// The node's `shards` serve clients at `addresses`, and it can be a client itself.
    pub(super) fn connect(&self, client: OwnClient, addresses: &[SocketAddr], shards: usize) {
        self.changes.connect(&client, addresses, shards);
        self.health.connect(&client);
        self.workers.get_or_init(|| Ok(Workers::new(client, CONSOLE_WORKERS, CONSOLE_QUEUE)));
    }

    pub(super) fn registry(&self) -> Option<&Browser> {
        self.registry.get()
    }

    pub(super) fn set_registry(&self, registry: Browser) {
        self.registry.get_or_init(|| registry);
    }

    /// The node serves clients, but cannot log in as one.
    pub(super) fn set_unconnected(&self, why: &str) {
        self.workers.get_or_init(|| Err(format!("This node cannot log in to its cluster: {why}")));
    }

    /// `viewer` is `None` until the node has its metadata.
    pub(super) fn respond(
        &self,
        request: &Request<'_>,
        view: &View<'_>,
        viewer: Option<Viewer>,
    ) -> Reply {
        self.route(request, view, viewer).unwrap_or_else(|it| Response::from(it).into())
    }

    fn route(
        &self,
        request: &Request<'_>,
        view: &View<'_>,
        viewer: Option<Viewer>,
    ) -> Result<Reply> {
        self.access.check(request.host())?;
        if let Some(file) = files::find(request.path()) {
            return Ok(file.into());
        }
        // The groups are then ready when their view is opened.
        if let Some(lag) = view.lag {
            lag.watch_cluster();
        }
        let (name, page) = name_and_page(request);
        let sample = self.traffic.latest();
        let findings = self.health.findings(viewer.as_ref());
        let (known, user) = ((sample.as_deref(), &*findings), viewer.as_ref());
        let json = match request.path() {
            "/console/overview" => overview::of(view, user),
            "/console/topics" => tables::topics(view, user, known, &name, page),
            "/console/partitions" => tables::partitions(view, user, known, &name, page)?,
            "/console/groups" => {
                tables::groups(view, user, &name, &request.parameter("topic"), page)
            }
            _ => return self.route_details(request, view, viewer),
        };
        Ok(as_response(Ok(json)).into())
    }

    /// These requests reveal more or cause work, so another site must not be able to send them.
    fn route_details(
        &self,
        request: &Request<'_>,
        view: &View<'_>,
        viewer: Option<Viewer>,
    ) -> Result<Reply> {
        // A browser sends no login to a name that DNS rebinding has pointed here.
        let may_be_rebound = |it: &Viewer| !it.has_logged_in() && !is_local_name(request.host());
        if self.is_private(request.path()) && viewer.as_ref().is_some_and(may_be_rebound) {
            return Err(Refusal::forbidden(
                "This view needs a login, or the console opened as localhost or by its IP address.",
            ));
        }
        let admitted = || match request.is_from_own_script() {
            true => viewer.ok_or_else(|| Refusal::unavailable("The node is starting.")),
            false => Err(Refusal::forbidden("This request needs an X-Requested-With header.")),
        };
        let (name, page) = name_and_page(request);
        let json = match request.path() {
            SESSION => Ok(self.changes.session(request, &admitted()?)),
            PREVIEW | APPLY => {
                let reading = (self.workers()?, self.shows_records);
                return self.changes.respond(request, admitted()?, reading);
            }
            SETTINGS => metadata::settings(&admitted()?, &name),
            SHARDS => admitted()?.require_cluster().map(|_| shards::of(view)),
            SUBSCRIPTIONS => metadata::subscriptions(&admitted()?, page),
            ACLS => metadata::acls(&admitted()?, &name, page),
            USERS => metadata::users(&admitted()?, &name, page),
            QUOTAS => metadata::quotas(&admitted()?, &name, page),
            SCHEMAS => schemas::subjects(self.registry.get(), &admitted()?, &name, page),
            SCHEMA => {
                let version = request.parameter("version");
                schemas::version(self.registry.get(), &admitted()?, &name, &version)
            }
            "/console/reassignments" => {
                let (viewer, sample) = (admitted()?, self.traffic.latest());
                Ok(metadata::reassignments(
                    viewer.require_cluster()?.image(),
                    sample.as_deref(),
                    page,
                ))
            }
            "/console/health" => self.check_health(view, admitted()?.require_cluster()?),
            "/console/traffic" => {
                Ok(self.traffic.watch(admitted()?.require_cluster()?.image(), self.workers().ok()))
            }
            GROUP => {
                let viewer = admitted()?;
                let pages = (page, request.parameter("memberPage").parse().unwrap_or(0));
                let lag = view.lag.and_then(|it| it.group(&name));
                return self
                    .later(move |it| group::describe(it, &viewer, &name, lag.as_deref(), pages));
            }
            TRANSACTIONS => {
                let viewer = admitted()?;
                return self.later(move |admin| transactions::open(admin, &viewer, page));
            }
            ACTIVITY => {
                let step = activity::Step::new(admitted()?, request)?;
                return self.later(move |admin| step.run(admin));
            }
            OFFSETS | RECORDS | DOWNLOAD => return self.route_records(request, admitted()?),
            _ => Err(Refusal::not_found("Try /, /metrics, /livez or /readyz.")),
        };
        Ok(as_response(json).into())
    }

    /// A node that cannot be a client says why.
    fn check_health(&self, view: &View<'_>, viewer: &Viewer) -> Result<Value> {
        self.workers().and_then(|_| self.health.watch(view, viewer))
    }

    fn route_records(&self, request: &Request<'_>, viewer: Viewer) -> Result<Reply> {
        if !self.shows_records {
            return Err(Refusal::forbidden(
                "This node does not show records. To change that, set \
                 millrace.console.records.enable=true.",
            ));
        }
        viewer.require_own_acls()?;
        let source = records::Source::new(&viewer, request)?;
        match request.path() {
            OFFSETS => {
                let lookup = records::Lookup::new(source, request)?;
                self.later(move |admin| lookup.run(admin))
            }
            DOWNLOAD => {
                let scan = records::Scan::of_one_record(source, request)?;
                self.respond_later(move |admin| {
                    scan.download(admin, &viewer).map(Response::attachment)
                })
            }
            _ => {
                let decoder = self.registry.get().map(|it| it.decoder(viewer.caller()));
                let scan = records::Scan::new(source, request, decoder)?;
                self.later(move |admin| scan.run(admin, &viewer))
            }
        }
    }

    fn workers(&self) -> Result<&Workers> {
        match self.workers.get() {
            Some(workers) => workers.as_ref().map_err(Refusal::unavailable),
            None if self.is_broker => Err(Refusal::unavailable("The node is starting.")),
            None => Err(Refusal::not_found("This node is no broker. Open a broker's console.")),
        }
    }

    /// Has a worker compute the JSON of the response.
    fn later(
        &self,
        work: impl FnOnce(&mut Admin) -> Result<Value> + Send + 'static,
    ) -> Result<Reply> {
        self.respond_later(move |admin| Ok(as_response(work(admin))))
    }

    fn respond_later(
        &self,
        work: impl FnOnce(&mut Admin) -> Result<Response> + Send + 'static,
    ) -> Result<Reply> {
        let (promise, reply) = Reply::later();
        self.workers()?.submit(Box::new(move |connection| {
            if !promise.is_abandoned() {
                let response = connection.admin().map_err(Refusal::from).and_then(work);
                promise.keep(response.unwrap_or_else(Response::from));
            }
        }))?;
        Ok(reply)
    }
}

fn name_and_page(request: &Request<'_>) -> (String, usize) {
    (request.parameter("name"), request.parameter("page").parse().unwrap_or(0))
}

fn as_response(json: Result<Value>) -> Response {
    json.map_or_else(Response::from, |json| Response::ok("application/json", json.to_string()))
}
