//! The changes that the console makes: each through the Kafka protocol, as the page's user.
//!
//! | part | contents |
//! |---|---|
//! | `mode` | whether the settings allow changes, and on which listeners |
//! | `user` | a job's login and connections |
//! | `job`, `command` | what a job provides |
//! | `frame` | previewing and applying any job |
//! | `undo` | the forms that undo the change of an audit event |
//! | `sender`, `letter` | parts of the jobs that send records |
//! | `usage` | what a topic holds and who uses it, for jobs that delete records |
//! | the others | the jobs, which [`JOBS`] names |
//!
//! Invariant: a job never has the node's own login, so the brokers decide what it may do.

mod acls;
mod command;
mod delete;
mod frame;
mod job;
mod leaders;
mod letter;
mod mode;
mod quotas;
mod resend;
mod reset;
mod scram;
mod send;
mod sender;
mod settings;
mod topic;
mod undo;
mod usage;
mod user;

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use millrace_engine::config::{BrokerConfig, SecurityProtocol, address_text};
use serde_json::{Value, json};

pub(super) use self::undo::undos;
use self::{
    command::Command,
    frame::{Context, Order, run},
    job::{Item, Job, Plan, Report},
    mode::Mode,
    user::{User, Way},
};
use super::{
    Viewer, as_response,
    refusal::{Refusal, Result},
    workers::Workers,
};
use crate::{
    admin::{Reply, Request, Status, is_local_name},
    limits::CONSOLE_CHANGES_QUEUE,
    monitor::own_client::OwnClient,
    security::NodeSecurity,
};

pub(super) const PREVIEW: &str = "/console/preview";
pub(super) const APPLY: &str = "/console/apply";

type Runner = fn(&Order, Context) -> Result<Value>;

/// The jobs, by the names that the page's forms have.
#[rustfmt::skip]
const JOBS: &[(&str, Runner)] = &[
    ("reset-offsets", run::<reset::Reset>),
    ("send-record", run::<send::SendRecord>),
    ("resend", run::<resend::Resend>),
    ("create-topic", run::<topic::CreateTopic>),
    ("topic-settings", run::<settings::Settings>),
    ("add-partitions", run::<topic::AddPartitions>),
    ("delete-records", run::<delete::DeleteRecords>),
    ("delete-topic", run::<delete::DeleteTopic>),
    ("delete-group", run::<delete::DeleteGroup>),
    ("elect-leaders", run::<leaders::ElectLeaders>),
    ("cancel-reassignments", run::<leaders::CancelReassignments>),
    ("quotas", run::<quotas::Quotas>),
    ("acls", run::<acls::ChangeAcls>),
    ("scram-user", run::<scram::ScramUser>),
];

/// The console's means to change things.
pub(super) struct Changes {
    config: Arc<BrokerConfig>,
    mode: Mode,
    /// It is set once the node serves clients.
    connected: OnceLock<Connected>,
}

struct Connected {
    /// One for each listener of the mode.
    clients: Vec<OwnClient>,
    /// The thread that only applies plans.
    writer: Workers,
    server: (String, bool),
}

impl Changes {
    /// `address` is that of a broker's console. The error stops the startup.
    pub(super) fn new(
        config: &Arc<BrokerConfig>,
        security: &NodeSecurity,
        address: Option<SocketAddr>,
    ) -> std::result::Result<Self, String> {
        let mode = Mode::of(config, security, address)?;
        Ok(Self { config: config.clone(), mode, connected: OnceLock::new() })
    }

    pub(super) fn is_on(&self) -> bool {
        !matches!(self.mode, Mode::Off)
    }

    pub(super) fn needs_login(&self) -> bool {
        matches!(self.mode, Mode::SignIn(_))
    }

    /// The node's `shards` serve clients at `addresses`.
    pub(super) fn connect(&self, own: &OwnClient, addresses: &[SocketAddr], shards: usize) {
        let clients = self.mode.listeners().iter().map(|it| {
            let (index, security) = (it.index(), it.without_login().clone());
            OwnClient::new(&self.config, index, addresses[index], shards, security)
        });
        let writer = Workers::new(own.clone(), 1, CONSOLE_CHANGES_QUEUE);
        let server = self.server(addresses);
        self.connected.get_or_init(|| Connected { clients: clients.collect(), writer, server });
    }

    /// Who the user is, and what the page offers.
    pub(super) fn session(&self, request: &Request<'_>, viewer: &Viewer) -> Value {
        json!({
            "user": viewer.has_logged_in().then(|| viewer.user()),
            "offersChanges": self.is_on(),
            "changesNeedSignIn": self.needs_login() && !request.has_authorization(),
        })
    }

    /// Has one of `readers` preview a change, or the reserved thread apply it.
    pub(super) fn respond(
        &self,
        request: &Request<'_>,
        viewer: Viewer,
        (readers, shows_records): (&Workers, bool),
    ) -> Result<Reply> {
        let Some(body) = request.body().filter(|_| self.is_on()) else {
            return Err(Refusal::forbidden(
                "A change needs a POST request, and millrace.console.changes.enable=true.",
            ));
        };
        if !viewer.has_logged_in() && !is_local_name(request.host()) {
            return Err(Refusal::forbidden(
                "A change needs a login, or the console opened as localhost or by its IP address.",
            ));
        }
        if self.needs_login() && !(viewer.has_logged_in() && request.has_authorization()) {
            return Err(Refusal::new(Status::UNAUTHORIZED, "Sign in to make changes."));
        }
        let starting = || Refusal::unavailable("The node is starting.");
        let Connected { clients, writer, server } = self.connected.get().ok_or_else(starting)?;
        let is_preview = request.path() == PREVIEW;
        let ways = self.ways(clients, request, &viewer);
        let context = Context { viewer, is_preview, ways, shows_records, server: server.clone() };
        let (promise, reply) = Reply::later();
        let workers = if is_preview { readers } else { writer };
        let submitted = workers.submit(Box::new(move |_| {
            if !promise.is_abandoned() {
                promise.keep(as_response(dispatch(&body, context)));
            }
        }));
        // The page takes a status of 500 or more for an unknown outcome.
        submitted.map(|()| reply).map_err(|it| it.with_status(Status::TOO_MANY_REQUESTS))
    }

    fn ways(
        &self,
        clients: &[OwnClient],
        request: &Request<'_>,
        viewer: &Viewer,
    ) -> std::result::Result<Vec<Way>, &'static str> {
        if clients.is_empty() {
            return Err("This console cannot log in as you, because it has no listener with SASL.");
        }
        if !viewer.audit().is_on() {
            return Err("The console changes nothing while the audit log is off. It needs \
                        millrace.audit.enable=true, and every node at version 0.8.0 or later.");
        }
        let credentials = request.credentials().filter(|_| self.needs_login());
        let ways = self.mode.listeners().iter().zip(clients).flat_map(|(listener, client)| {
            let logins = listener.logins(viewer.image(), viewer.user(), credentials.as_ref());
            logins.into_iter().map(|login| (client.clone(), login))
        });
        Ok(ways.collect())
    }

    /// A listener for commands: one that is not only for brokers, if there is one.
    fn server(&self, addresses: &[SocketAddr]) -> (String, bool) {
        let (listeners, inner) = (&self.config.listeners, self.config.inter_broker_index());
        let index = (0..listeners.len()).find(|it| *it != inner).unwrap_or(inner);
        let it = &listeners[index];
        let port =
            if it.advertised_port == 0 { addresses[index].port() } else { it.advertised_port };
        (address_text(&it.advertised_host, port), it.protocol != SecurityProtocol::Plaintext)
    }
}

fn dispatch(body: &[u8], context: Context) -> Result<Value> {
    let order: Order = serde_json::from_slice(body)
        .map_err(|why| Refusal::invalid(format!("The request is invalid: {why}")))?;
    let job = JOBS.iter().find(|(name, _)| *name == order.job);
    let (_, run) =
        job.ok_or_else(|| Refusal::not_found("There is no such job. Reload the page."))?;
    run(&order, context)
}
