//! The first shard's work for the schema registry: it reads, creates and appends to the topic.
//!
//! The registry's thread asks through a bounded queue, so it needs neither a login nor an
//! advertised address.

use std::{
    collections::VecDeque,
    rc::Rc,
    sync::{Mutex, MutexGuard, PoisonError},
};

use millrace_engine::{
    io::{Spawn, oneshot, race, runtime::RealEnv},
    meta::{
        Command, FeatureUpdate, PROTOCOL_FEATURE, REGISTRY_LEVEL, Refusal, SCHEMAS_TOPIC, Topic,
        UpgradeType, missing_schema_setting,
    },
    shard::{
        failure::Failure,
        schema_log::{Change, Chunk, OTHER_REGISTRY_GROUP, Position, SchemaLog},
    },
    types::MirrorState,
};

use super::{
    Broker,
    internal_topics::new_topic,
    metadata_commands::{Deadline, change_mirrors, submit_within},
};
use crate::limits::{OFFSETS_TOPIC_WAIT_MS, REGISTRY_QUEUE};

const NO_LEADER: &str = "has no leader that responds";

/// What the registry asks of its topic.
pub(crate) enum TopicRequest {
    /// Reads in the background. It changes nothing, not even the protocol level.
    Poll(Position),
    /// Reads for a client.
    Read(Position),
    /// Makes sure that the next read sees every acknowledged change.
    Confirm,
    /// The change needs this protocol level.
    Append(Position, Change, u16),
}

/// Why a request has failed, with a sentence for the client.
#[derive(Clone, Debug)]
pub(crate) enum TopicFailure {
    /// The log has changed since the position, and nothing was appended.
    Conflict,
    /// Another attempt may succeed soon. An append may have been stored.
    Transient(String),
    /// It will fail until an upgrade or a restore has ended.
    Blocked(String),
    /// It will fail until an operator acts.
    Refused(String),
}

/// The chunk of a read, or else an empty one.
type Outcome = Result<Chunk, TopicFailure>;

/// The requests that wait for the shard.
#[derive(Default)]
pub(crate) struct TopicQueue(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    requests: VecDeque<(TopicRequest, oneshot::Sender<Outcome>)>,
    /// Dropping it wakes the shard.
    bell: Option<oneshot::Sender<()>>,
    is_closed: bool,
}

impl TopicQueue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// It can be called on any thread.
    pub(crate) async fn ask(&self, request: TopicRequest) -> Outcome {
        let (sender, receiver) = oneshot::channel();
        {
            let mut waiting = self.lock();
            waiting.requests.retain(|(_, sender)| sender.is_awaited());
            if waiting.requests.len() >= REGISTRY_QUEUE {
                return Err(TopicFailure::Transient("The broker is busy.".to_owned()));
            }
            if waiting.is_closed {
                return Err(stopping());
            }
            waiting.requests.push_back((request, sender));
            waiting.bell = None;
        }
        receiver.await.unwrap_or_else(|_| Err(stopping()))
    }

    /// Serves the requests on the calling shard, until that stops.
    pub(crate) async fn serve(&self, broker: Rc<Broker>) {
        while !broker.shard.is_stopping() {
            let (bell, rung) = oneshot::channel();
            let requests = {
                let mut waiting = self.lock();
                waiting.bell = Some(bell);
                std::mem::take(&mut waiting.requests)
            };
            for (request, sender) in requests {
                let topic = SchemaTopic::new(broker.clone());
                broker.shard.env().spawn(async move { sender.send(topic.serve(request).await) });
            }
            race(rung, broker.shard.stopped()).await;
        }
        *self.lock() = Waiting { is_closed: true, ..Waiting::default() };
    }
}

fn stopping() -> TopicFailure {
    TopicFailure::Blocked("The broker is shutting down.".to_owned())
}

struct SchemaTopic {
    broker: Rc<Broker>,
    log: SchemaLog<RealEnv>,
}

impl SchemaTopic {
    fn new(broker: Rc<Broker>) -> Self {
        Self { log: SchemaLog::new(broker.shard.clone()), broker }
    }

    async fn serve(&self, request: TopicRequest) -> Outcome {
        match request {
            TopicRequest::Poll(position) => return Ok(self.log.read(position).await?),
            TopicRequest::Read(position) => {
                if self.broker.image().topic(SCHEMAS_TOPIC).is_none() {
                    Box::pin(self.await_latest_metadata()).await?;
                }
                if self.broker.image().topic(SCHEMAS_TOPIC).is_some() {
                    Box::pin(self.raise_level(REGISTRY_LEVEL)).await?;
                }
                return Ok(self.log.read(position).await?);
            }
            TopicRequest::Confirm => Box::pin(self.confirm()).await?,
            TopicRequest::Append(position, change, level) => {
                Box::pin(self.raise_level(level)).await?;
                Box::pin(self.append(position, change)).await?;
            }
        }
        Ok(Chunk::default())
    }

    fn deadline(&self) -> Deadline {
        Deadline::after(&self.broker, OFFSETS_TOPIC_WAIT_MS)
    }

    /// Afterwards a topic that is missing or closed here is so in the whole cluster.
    async fn await_latest_metadata(&self) -> Result<(), TopicFailure> {
        if self.broker.image().is_replicated() {
            change_mirrors(&self.broker, Vec::new(), self.deadline()).await?;
        }
        let image = self.broker.image();
        match image.is_restoring() && image.topic(SCHEMAS_TOPIC).is_none() {
            true => Err(TopicFailure::Blocked("The cluster is being restored.".to_owned())),
            false => Ok(()),
        }
    }

    async fn raise_level(&self, level: u16) -> Result<(), TopicFailure> {
        if !self.broker.image().is_replicated() || self.broker.image().protocol_level() >= level {
            return Ok(());
        }
        let update = FeatureUpdate {
            feature: PROTOCOL_FEATURE.into(),
            level: level.cast_signed(),
            upgrade_type: UpgradeType::Upgrade,
        };
        let command = Command::UpdateFeatures { updates: vec![update], validate_only: false };
        let feature = match level {
            REGISTRY_LEVEL => "The schema registry works",
            _ => "A change with contexts, metadata, rules or their settings works",
        };
        match submit_within(&self.broker, command, self.deadline()).await {
            Err(Refusal::InvalidUpdateVersion(why)) => Err(TopicFailure::Blocked(format!(
                "{feature} once every node runs a release that has it. {why}"
            ))),
            outcome => Ok(outcome.map(drop)?),
        }
    }

    async fn confirm(&self) -> Result<(), TopicFailure> {
        let open_topic = || {
            let image = self.broker.image();
            let id = image.topic(SCHEMAS_TOPIC)?.id;
            (image.mirror_state(id) == MirrorState::Open && image.is_replicated()).then_some(id)
        };
        if open_topic().is_none() {
            self.await_latest_metadata().await?;
        }
        let Some(id) = open_topic() else { return Ok(()) };
        self.raise_level(REGISTRY_LEVEL).await?;
        Ok(self.log.barrier(id).await?)
    }

    async fn append(&self, position: Position, change: Change) -> Result<(), TopicFailure> {
        if self.log.has_other_registry().await? {
            return Err(TopicFailure::Refused(format!(
                "Another registry is running: the group {OTHER_REGISTRY_GROUP} has members. Stop \
                 that registry, or send changes to it."
            )));
        }
        let image = self.broker.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else {
            let topic =
                new_topic(&self.broker.config, image.established_broker_count(), SCHEMAS_TOPIC);
            let command = Command::CreateTopic(topic);
            return match submit_within(&self.broker, command, self.deadline()).await {
                Ok(_) | Err(Refusal::TopicExists(_)) => Err(TopicFailure::Conflict),
                Err(refusal) => Err(refusal.into()),
            };
        };
        let state = image.mirror_state(topic.id);
        check_writable(topic, state, &change).map_err(TopicFailure::Refused)?;
        // A position from before a cut-over does not know that the IDs must jump.
        if position.topic() != Some(topic.id) || !position.is_open() {
            return Err(TopicFailure::Conflict);
        }
        self.log.append(position, change).await.map_err(|failure| match failure {
            Failure::OffsetOutOfRange => TopicFailure::Conflict,
            other => other.into(),
        })
    }
}

/// The error says why `change` must not be appended, and what to do.
fn check_writable(topic: &Topic, state: MirrorState, change: &Change) -> Result<(), String> {
    if state != MirrorState::Open {
        return Err(format!(
            "The registry is read-only while {SCHEMAS_TOPIC} is {} for `millrace mirror`. Send \
             changes to the other cluster's registry, or finish the cut-over.",
            state.name()
        ));
    }
    if topic.partitions.len() > 1 {
        return Err(format!(
            "{SCHEMAS_TOPIC} has {} partitions, and a registry needs exactly one. Save its \
             records, and create the topic again with one partition.",
            topic.partitions.len()
        ));
    }
    if let Some(setting) = missing_schema_setting(&topic.config) {
        return Err(format!(
            "{SCHEMAS_TOPIC} could lose schemas. Run: millrace configs alter --topic \
             {SCHEMAS_TOPIC} --add-config {setting}"
        ));
    }
    let most = Change::bytes_max(topic);
    if change.bytes() > most {
        return Err(format!(
            "The change takes {} bytes, and {SCHEMAS_TOPIC} takes {most} at a time. Delete fewer \
             versions at once, or raise the topic's max.message.bytes to 2097152.",
            change.bytes()
        ));
    }
    Ok(())
}

/// What is wrong with a topic whose call has failed, as the rest of a sentence.
pub(super) fn cause_of(failure: Failure) -> &'static str {
    match failure {
        Failure::NotEnoughReplicas | Failure::NotEnoughReplicasAfterAppend => {
            "has too few in-sync replicas"
        }
        Failure::Full | Failure::Storage | Failure::PossiblyStored => {
            "is on a disk that is full or has failed"
        }
        Failure::Corrupt => "has a corrupt record",
        Failure::Invalid => "has refused the request",
        _ => NO_LEADER,
    }
}

impl From<Failure> for TopicFailure {
    fn from(failure: Failure) -> Self {
        let cause = cause_of(failure);
        let or = if cause == NO_LEADER { "or its group coordinator " } else { "" };
        Self::Transient(format!("The topic {SCHEMAS_TOPIC} {or}{cause}."))
    }
}

impl From<Refusal> for TopicFailure {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Busy(why) => Self::Transient(why),
            Refusal::Stopping(why) | Refusal::Failed(why) => Self::Blocked(why),
            other => Self::Refused(format!("Cannot create {SCHEMAS_TOPIC}: {other}")),
        }
    }
}
