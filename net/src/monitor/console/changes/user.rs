//! A job's connections to the cluster, which log in as the page's user and end with the job.

use serde_json::Value;
use uuid::Uuid;

use super::super::Viewer;
use crate::{
    client::{
        admin::Admin,
        cluster::TopicInfo,
        error::{ClientError, Result},
        links::Links,
        security::ClientSecurity,
    },
    limits::CONSOLE_CHANGE_CALL_TIMEOUT_MS,
    monitor::own_client::OwnClient,
    wire::Forwarded,
};

/// One way to reach the cluster as the user: a listener, and a login there.
pub(super) type Way = (OwnClient, ClientSecurity);

/// The user for whom a job runs.
pub(super) struct User {
    /// The brokers authorize, validate and audit its requests like those of any client.
    pub(super) admin: Admin,
    /// The user's name and the browser's address.
    pub(super) viewer: Viewer,
    /// The ID that all audit events of this change have.
    pub(super) action: Uuid,
    /// What the previous step has left, or `None` in a preview and in the first step.
    pub(super) cursor: Option<Value>,
    /// Whether the console may read records for this user.
    pub(super) shows_records: bool,
    /// The SASL mechanism of the login.
    pub(super) mechanism: Option<&'static str>,
}

impl User {
    /// Takes the first of `ways` whose login succeeds. A user's mechanisms can have different
    /// passwords.
    pub(super) fn log_in(ways: Vec<Way>, viewer: Viewer, action: Uuid) -> Result<Self> {
        let mut failure = ClientError::invalid(
            "no listener that the console uses takes this login; see \
             millrace.console.listener.name",
        );
        for way in ways {
            match Admin::connect_through(links(&way, &viewer, action)) {
                Ok(admin) => {
                    let (cursor, shows_records) = (None, false);
                    let mechanism = way.1.sasl().ok().flatten().map(|it| it.mechanism());
                    return Ok(Self { admin, viewer, action, cursor, shows_records, mechanism });
                }
                Err(error) if error.is_authentication_failure() => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    /// The topic with its ID and partitions. Fails if it is unknown or the user may not see it.
    pub(super) fn topic(&mut self, name: &str) -> Result<TopicInfo> {
        let found = self.admin.metadata(Some(&[name]))?.topics.remove(name);
        let unlisted =
            || ClientError::invalid(format!("the broker does not list the topic {name}"));
        let topic = found.ok_or_else(unlisted)?;
        topic.failure().map_or(Ok(topic), Err)
    }
}

fn links((client, login): &Way, viewer: &Viewer, action: Uuid) -> Links {
    let mut config = client.config("millrace-console");
    config.forwarded =
        Some(Forwarded { action_id: action.into_bytes(), address: viewer.address() });
    client.links_with(config, login, CONSOLE_CHANGE_CALL_TIMEOUT_MS)
}
