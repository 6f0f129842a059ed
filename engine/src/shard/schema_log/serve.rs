//! The leader's side of the schema registry's calls, and of the audit log's.

use std::rc::Rc;

use super::{
    Change, Chunk, NOOP_KEY, OTHER_REGISTRY_GROUP,
    peer::{Ask, SchemaCall},
};
use crate::{
    batch::{self, Rules},
    group::call::{Call, GroupResponse, Refusal},
    io::{Env, buf::Slice},
    limits::REPLICATION_READ_BYTES,
    meta::{AUDIT_TOPIC, Image, SCHEMAS_TOPIC, Topic},
    shard::{
        Shard,
        failure::Failure,
        messaging::frame::{ReadMode, ReadSpec},
        partition::{Partition, conditional::Condition, reads::Reading, reply::ProduceReply},
        requests::Request,
        sync::join::Join,
    },
    types::{LeaderEpoch, MirrorState, Offset, TopicPartition},
};

impl<E: Env> Request<E> for SchemaCall {
    type Response = Result<Vec<u8>, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let (image, env) = (shard.image(), shard.env());
        let topic = match self.ask {
            Ask::Audit { .. } => image.topic(AUDIT_TOPIC).filter(|it| image.is_audit_log(it)),
            _ => image.topic(SCHEMAS_TOPIC),
        };
        let leader = || Leader::find(&shard, &image, topic.map(|it| &**it), self.target);
        let (batch, condition) = match self.ask {
            Ask::Members => return Box::pin(has_members(&shard, self.target)).await,
            Ask::Read { offset, last_epoch, token } => {
                let leader = leader()?;
                token.into_iter().for_each(|it| leader.partition.hold_while_unchanged(it));
                return Box::pin(leader.read(offset, last_epoch)).await.map(|it| it.encode());
            }
            Ask::Append { end, epoch, batch } => (batch, Condition::EndsAt(epoch, end)),
            Ask::Audit { is_retry, batch } => {
                // While nothing commits, copies from retries would push out the older events.
                let offsets = leader()?.partition.log().offsets();
                if is_retry && offsets.high_watermark() < offsets.log_end() {
                    return Err(Failure::NotEnoughReplicasAfterAppend);
                }
                (batch, Condition::Barrier)
            }
            Ask::Barrier => {
                let noop = Change::new([(NOOP_KEY, None)], env.wall_ms());
                (noop.expect("it has a record").0, Condition::Barrier)
            }
        };
        Box::pin(leader()?.append(env, batch, condition)).await.map(|()| Vec::new())
    }
}

async fn has_members<E: Env>(shard: &Shard<E>, id: TopicPartition) -> Result<Vec<u8>, Failure> {
    if shard.coordinator_of(OTHER_REGISTRY_GROUP) != Some(id) {
        return Err(Failure::NotOwner);
    }
    match shard.call_group(id, Call::Describe(OTHER_REGISTRY_GROUP.to_owned())).await {
        Ok(GroupResponse::Described(group)) => Ok(vec![u8::from(!group.members.is_empty())]),
        Ok(_) | Err(Refusal::NoSuchGroup) => Ok(vec![0]),
        Err(_) => Err(Failure::Busy),
    }
}

/// The partition of a call, while this shard leads it.
struct Leader<'a, E: Env> {
    image: &'a Image,
    topic: &'a Topic,
    partition: Rc<Partition<E>>,
}

impl<'a, E: Env> Leader<'a, E> {
    fn find(
        shard: &Shard<E>,
        image: &'a Image,
        topic: Option<&'a Topic>,
        id: TopicPartition,
    ) -> Result<Self, Failure> {
        let topic = topic.filter(|it| it.id == id.topic).ok_or(Failure::NotOwner)?;
        let partition = shard.find(id).filter(|it| it.leads()).ok_or_else(|| shard.absence(id))?;
        Ok(Self { image, topic, partition })
    }

    async fn read(&self, offset: Offset, last_epoch: LeaderEpoch) -> Result<Chunk, Failure> {
        let partition = &self.partition;
        if last_epoch > partition.epoch() {
            return Err(Failure::NotOwner);
        }
        let start = partition.readable_start().filter(|_| partition.knows_high_watermark());
        let offsets = partition.log().offsets();
        let mut chunk = Chunk {
            leader_epoch: partition.epoch(),
            epoch_of_loss: self.image.epoch_of_loss(self.topic),
            is_open: self.image.mirror_state(self.topic.id) == MirrorState::Open,
            has_diverged: offset > offsets.log_end(),
            from: offset.max(start.ok_or(Failure::Busy)?),
            ..Chunk::default()
        };
        if chunk.has_diverged {
            return Ok(chunk);
        }
        let read = ReadSpec {
            offset: chunk.from.0,
            max_bytes: u32::try_from(REPLICATION_READ_BYTES).expect("it is small"),
            leader_epoch: -1,
            last_epoch: if chunk.from == offset { last_epoch.0 } else { -1 },
            read_committed: true,
            allows_follower: false,
            preferred_replica: -1,
        };
        let fetched = match partition.read_memory(&read, ReadMode::AtLeastOne) {
            Reading::Done(fetched) => fetched,
            Reading::Cold(begun, cold, aborted) => {
                partition.read_disk(&read, begun, cold, aborted).await
            }
        };
        fetched.failure.map_or(Ok(()), Err)?;
        if fetched.records.is_empty() && chunk.from < partition.log().offsets().log_start() {
            // The records are on their way from the bucket.
            return Err(Failure::Busy);
        }
        chunk.has_diverged = fetched.diverging.is_some();
        chunk.end = Offset(fetched.last_stable_offset);
        chunk.aborted = fetched.aborted.map(Vec::from).unwrap_or_default();
        chunk.batches = fetched.records.to_vec();
        Ok(chunk)
    }

    /// The batch is checked like a producer's, because it may come from another node.
    async fn append(&self, env: &E, batch: Vec<u8>, condition: Condition) -> Result<(), Failure> {
        let rules = Rules {
            compacted: true,
            timestamp_type: self.topic.config.message_timestamp_type,
            timestamp_after_max_ms: i64::MAX,
            max_message_bytes: Change::bytes_max(self.topic),
            ..Rules::default()
        };
        let now_ms = env.wall_ms();
        let check = move || batch::check(&Slice::copy_of(&batch).into(), &rules, now_ms);
        let accepted = env.run_long(check).await.map_err(|_| Failure::Invalid)?;
        if accepted.header.is_idempotent() || accepted.header.is_transactional() {
            return Err(Failure::Invalid);
        }
        let join = Join::new(1);
        self.partition.produce_if(accepted, condition, now_ms, ProduceReply::Local(join.slot(0)));
        join.wait().await.pop().flatten().ok_or(Failure::NotOwner)?.map(drop)
    }
}
