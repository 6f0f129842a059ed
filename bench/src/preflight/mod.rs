//! What a command will write, and whether it may. The checks change nothing on a cluster.

mod ownership;

use millrace_client::{
    admin::{Admin, NewTopic, Operation},
    error::{ClientError, Result},
    security::ClientSecurity,
};
use serde::{Deserialize, Serialize};

use crate::{security, topic::TEMPORARY_TOPIC, volume::Volume};
pub(crate) use ownership::is_letters;

/// The most topics in one Metadata request.
const TOPICS_AT_ONCE: usize = 1_000;

/// What the user should know before the first record is written.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Preflight {
    /// How much will be written, as a sentence.
    pub volume: String,
    /// Whether a cluster that the benchmark did not start gets as much load as it accepts.
    pub saturates: bool,
    /// Risks that lose no records, such as topics that will stay, a sentence each.
    pub warnings: Vec<String>,
    /// Names the first topic that holds other records than the benchmark's, if there is one.
    pub used_topic: Option<String>,
}

/// What a command does on a cluster that it did not start.
pub(crate) struct Access<'a> {
    pub(crate) servers: &'a str,
    pub(crate) topics: &'a [String],
    /// Whether the topics are created and deleted for each load.
    pub(crate) is_temporary: bool,
    /// The credentials for creating and deleting topics.
    pub(crate) admin: &'a ClientSecurity,
    /// Those of the producers. Workers have their own, which cannot be checked here.
    pub(crate) writer: Option<&'a ClientSecurity>,
    /// Those of the consumers, if there are any in this process.
    pub(crate) reader: Option<&'a ClientSecurity>,
    pub(crate) has_groups: bool,
    /// Whether the command itself could send this value. It is for values without a stamp.
    pub(crate) sends: &'a dyn Fn(&[u8]) -> bool,
}

impl Preflight {
    pub(crate) fn new(volume: &Volume, place: &str) -> Self {
        Self { volume: format!("will write to {place}: {volume}"), ..Self::default() }
    }

    /// Fails if a permission is missing without which the load cannot run.
    pub(crate) fn check(&mut self, access: &Access<'_>) -> Result<()> {
        let mut admin = security::admin(access.servers, access.admin)?;
        for topics in access.topics.chunks(TOPICS_AT_ONCE) {
            let topics = Vec::from_iter(topics.iter().map(String::as_str));
            let known = admin.metadata(Some(&topics))?.topics;
            let is_missing = |name: &&&str| {
                let failure = known.get(**name).and_then(|it| it.failure());
                access.is_temporary || failure.is_some_and(|it| it.is_unknown_topic())
            };
            if let Some(name) = topics.iter().find(is_missing) {
                access.check_create(&mut admin, name)?;
            }
            access.require(access.writer, (Operation::Write, "Write"), &topics)?;
            access.require(access.reader, (Operation::Read, "Read"), &topics)?;
            if access.is_temporary
                && first_denied(&mut admin, Operation::Delete, &topics)?.is_some()
            {
                self.warnings.push(format!(
                    "{}: you lack Delete on the topics {TEMPORARY_TOPIC}*, so the loads share \
                     their topics, which stay on the cluster with all records",
                    access.servers
                ));
            }
            if !access.is_temporary && self.used_topic.is_none() {
                let mut reader =
                    security::admin(access.servers, access.reader.unwrap_or(access.admin))?;
                let used =
                    ownership::first_used(&mut reader, known.values(), access, &mut self.warnings)?;
                self.used_topic = used.map(|it| format!("{}: {it}", access.servers));
            }
        }
        if access.has_groups { self.check_groups(&mut admin, access.servers) } else { Ok(()) }
    }

    fn check_groups(&mut self, admin: &mut Admin, servers: &str) -> Result<()> {
        // This asks every broker, and a load may run while one is down.
        let Ok(allowed) = admin.group_permissions(&format!("{TEMPORARY_TOPIC}0")) else {
            return Ok(());
        };
        let lack =
            |operation| format!("{servers}: you lack {operation} on the groups {TEMPORARY_TOPIC}*");
        if allowed.lacks(Operation::Read) {
            return Err(ClientError::invalid(format!(
                "{} (GROUP_AUTHORIZATION_FAILED); ask for that ACL, or read without a group",
                lack("Read")
            )));
        }
        if allowed.lacks(Operation::Delete) {
            self.warnings.push(format!("{}, so they stay until they expire", lack("Delete")));
        }
        Ok(())
    }
}

impl Access<'_> {
    /// Other errors are left to the real creation, which has the topic's real settings.
    fn check_create(&self, admin: &mut Admin, topic: &str) -> Result<()> {
        match admin.create_topic(&NewTopic::new(topic), true) {
            Err(error) if error.is_authorization_failure() => Err(self.denial("Create", topic)),
            _ => Ok(()),
        }
    }

    fn require(
        &self,
        client: Option<&ClientSecurity>,
        (operation, name): (Operation, &str),
        topics: &[&str],
    ) -> Result<()> {
        let Some(client) = client else { return Ok(()) };
        let denied = first_denied(&mut security::admin(self.servers, client)?, operation, topics)?;
        denied.map_or(Ok(()), |topic| Err(self.denial(name, &topic)))
    }

    fn denial(&self, operation: &str, topic: &str) -> ClientError {
        let topic = if self.is_temporary {
            format!("the topics {TEMPORARY_TOPIC}*")
        } else {
            format!("topic {topic}")
        };
        ClientError::invalid(format!(
            "{}: you lack {operation} on {topic} (TOPIC_AUTHORIZATION_FAILED); ask for that ACL, \
             or pass --topic with an existing test topic that you may write and read",
            self.servers
        ))
    }
}

fn first_denied(
    admin: &mut Admin,
    operation: Operation,
    topics: &[&str],
) -> Result<Option<String>> {
    let (_, permissions) = admin.permissions(topics)?;
    Ok(permissions.into_iter().find(|it| it.1.lacks(operation)).map(|it| it.0))
}
