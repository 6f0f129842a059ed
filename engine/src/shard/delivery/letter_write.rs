//! Appends a batch of dead letters on whichever shard or node leads its partition.
//! docs/design/format-peer.md has the bytes of the request.

use super::Deliveries;
use crate::{
    batch::{self, Rules},
    coordination::record::{Reader, RecordError, Writer},
    io::{
        Env,
        buf::{Pool, Slice},
        race,
    },
    limits::{BATCH_SHARE, DEAD_LETTER_TIMEOUT},
    meta::Topic,
    shard::{
        Shard,
        failure::Failure,
        partition::reply::ProduceReply,
        requests::Request,
        routing::{RemoteLeaders, Router},
        sync::join::Join,
    },
    types::{PartitionIndex, TopicPartition},
};

pub(in crate::shard) struct WriteLetters {
    pub(super) target: TopicPartition,
    pub(super) batch: Vec<u8>,
}

/// Whether the topic has opted in to dead letters.
pub(super) fn takes_dead_letters(topic: &Topic) -> bool {
    let setting = topic.overrides.get("errors.deadletterqueue.group.enable");
    setting.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
}

/// The largest batch that this shard appends to the topic.
pub(super) fn max_batch_bytes(pool: &Pool, topic: &Topic) -> usize {
    let segment_bytes = usize::try_from(topic.config.segment_bytes).unwrap_or(usize::MAX);
    let buffer_bytes = pool.full_budget_bytes() / BATCH_SHARE;
    topic.config.max_message_bytes.min(segment_bytes).min(buffer_bytes)
}

impl WriteLetters {
    /// The first field of the request between nodes.
    const KIND: i16 = 6;

    /// Succeeds when the batch is committed. After a failure it may still be stored.
    pub(super) async fn send<E: Env>(self, router: &Router<E>) -> Result<(), Failure> {
        let leaders = router.remote_leaders();
        let timeout = leaders.call_timeout(self.target, DEAD_LETTER_TIMEOUT);
        let sending = async {
            if !leaders.leads_here(self.target) {
                return leaders.call_remote_leader(self.target, self.encode()).await.map(drop);
            }
            router.ask(router.owner(self.target), self).await.unwrap_or(Err(Failure::NotOwner))
        };
        race(sending, timeout).await.unwrap_or(Err(Failure::Busy))
    }

    /// The batch is checked like a producer's, because it may come from another node.
    async fn append<E: Env>(self, deliveries: &Deliveries<E>) -> Result<(), Failure> {
        let (Self { target, batch }, image) = (self, deliveries.image());
        let topic = image.topic_by_id(target.topic).filter(|it| takes_dead_letters(it));
        let topic = topic.ok_or(Failure::NotOwner)?;
        let rules = Rules {
            compacted: topic.config.cleanup_policy.compact,
            timestamp_type: topic.config.message_timestamp_type,
            timestamp_after_max_ms: i64::MAX,
            max_message_bytes: max_batch_bytes(deliveries.context().pool(), topic),
            ..Rules::default()
        };
        let now_ms = deliveries.env().wall_ms();
        let check = move || batch::check(&Slice::copy_of(&batch).into(), &rules, now_ms);
        let accepted = deliveries.env().run_long(check).await.map_err(|_| Failure::Invalid)?;
        let (partition, join) = (deliveries.led(target)?, Join::new(1));
        partition.produce(accepted, -1, now_ms, ProduceReply::Local(join.slot(0)));
        let appended = join.wait().await.pop().flatten().ok_or(Failure::NotOwner)??;
        let is_durable = partition.log().make_durable(appended.last_offset.plus(1)).await;
        is_durable.then_some(()).ok_or(Failure::Storage)
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(Self::KIND);
        out.id(self.target.topic);
        out.i32(self.target.partition.0);
        out.bytes(&self.batch);
        out.finish()
    }

    pub(in crate::shard) fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let mut from = Reader::new(bytes);
        if from.i16()? != Self::KIND {
            return Err(RecordError);
        }
        let target = TopicPartition { topic: from.id()?, partition: PartitionIndex(from.i32()?) };
        Ok(Self { target, batch: from.bytes()?.to_vec() })
    }
}

impl<E: Env> Request<E> for WriteLetters {
    type Response = Result<(), Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        self.append(&shard.inner.deliveries).await
    }
}
