//! The requests of a mirror to a partition, and the metrics of mirrored partitions.

use std::rc::Rc;

use crate::{
    io::Env,
    limits::LOGS_SAMPLED_AT_A_TIME,
    shard::{
        Shard,
        failure::Failure,
        partition::{Partition, reply::ProduceReply},
        requests::Request,
        sync::join::Join,
        values::{
            mirror::{MirrorAppend, MirrorRefusal, MirrorSample},
            produce::Produced,
        },
    },
    types::{MirrorEnd, Offset, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Appends batches with their offsets. This completes when they have their place in the
    /// partition's order. The returned future gives their end once they are committed.
    pub async fn append_mirrored(
        &self,
        request: MirrorAppend,
    ) -> impl Future<Output = Result<Offset, MirrorRefusal>> + use<E> {
        let response = self.begin_request(self.owner(request.partition), request).await;
        async move { response.await.unwrap_or(Err(Failure::NotOwner.into())) }
    }

    /// What the cut-over must know about a partition that this node leads.
    pub async fn mirror_end(&self, partition: TopicPartition) -> Result<MirrorEnd, Failure> {
        self.ask(self.owner(partition), End(partition)).await.unwrap_or(Err(Failure::NotOwner))
    }

    /// Samples the partitions with a mirror that this shard leads. Other tasks run in between.
    pub async fn sample_mirrors(&self) -> Vec<MirrorSample> {
        let (image, mut samples) = (self.image(), Vec::new());
        let ids: Vec<_> = image.mirrors().flat_map(|(topic, _)| self.owned(topic)).collect();
        for some in ids.chunks(LOGS_SAMPLED_AT_A_TIME) {
            let led = some.iter().filter_map(|id| self.find(*id)).filter(|it| it.leads());
            samples.extend(
                led.filter_map(|it| it.mirroring.sample(it.log().offsets().high_watermark())),
            );
            self.env().yield_now().await;
        }
        samples
    }
}

impl<E: Env> Request<E> for MirrorAppend {
    type Response = Result<Offset, MirrorRefusal>;

    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let partition = shard.find(self.partition).ok_or_else(|| shard.absence(self.partition));
        let begun = partition.and_then(|it| MirrorWrite::begin(it, self, shard.env().wall_ms()));
        async move {
            let (write, results) = begun?;
            write.finish(results).await
        }
    }
}

/// One request of a mirror on its partition's leader.
struct MirrorWrite<E: Env> {
    partition: Rc<Partition<E>>,
    request: MirrorAppend,
}

impl<E: Env> MirrorWrite<E> {
    /// Gives the request's batches their place in the partition's order.
    fn begin(
        partition: Rc<Partition<E>>,
        mut request: MirrorAppend,
        now_ms: i64,
    ) -> Result<(Self, Join<Produced>), Failure> {
        let batches = std::mem::take(&mut request.batches);
        let write = Self { partition, request };
        write.check_writer()?;
        let results = Join::new(batches.len().max(1));
        let reply = |index| ProduceReply::Local(results.slot(index));
        if batches.is_empty() {
            write.partition.acknowledge_end(reply(0));
        }
        for (index, batch) in batches.into_iter().enumerate() {
            write.partition.produce_mirrored(
                batch,
                write.request.first_epoch,
                now_ms,
                reply(index),
            );
        }
        Ok((write, results))
    }

    fn check_writer(&self) -> Result<(), Failure> {
        let Self { partition, request } = self;
        partition.mirroring.check_writer(request.first_epoch, partition.led_epoch()).map(drop)
    }

    async fn finish(&self, results: Join<Produced>) -> Result<Offset, MirrorRefusal> {
        let result = self.complete(results).await;
        let offsets = self.partition.leads().then(|| self.partition.log().offsets());
        if let Some(offsets) = &offsets {
            self.partition.mirroring.note_request(&self.request, offsets.high_watermark());
        }
        result.map_err(|failure| MirrorRefusal { failure, log_end: offsets.map(|it| it.log_end()) })
    }

    /// Waits for the commit, and then moves the log start.
    async fn complete(&self, results: Join<Produced>) -> Result<Offset, Failure> {
        let (partition, mut end) = (&self.partition, Offset(0));
        for result in results.wait().await {
            end = result.unwrap_or(Err(Failure::NotOwner))?.last_offset.plus(1);
        }
        let start = self.request.source_start.unwrap_or_default().min(end);
        if let Some(remote) = partition.tier().remote_records() {
            self.check_writer()?;
            remote.request_start(start);
        } else if start > partition.log().offsets().log_start() {
            let _change = partition.append_pause.change().await;
            self.check_writer()?;
            partition.log().delete_records(start).await.map_err(|error| error.kind())?;
            partition.wake_feeds();
        }
        Ok(end)
    }
}

struct End(TopicPartition);

impl<E: Env> Request<E> for End {
    type Response = Result<MirrorEnd, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let partition = shard.find(self.0).ok_or_else(|| shard.absence(self.0))?;
        if !partition.leads() {
            return Err(Failure::NotOwner);
        }
        let log = partition.log();
        if log.may_have_lost_its_end() {
            return Err(Failure::Storage);
        }
        // A follower that has not reported to this leader may still have a longer log.
        let is_confirmed = partition.ask_leader(|it| it.commit_limit() >= log.offsets().log_end());
        let start = partition.readable_start().unwrap_or_default();
        let is_committed = partition.is_settled() && is_confirmed.unwrap_or(true);
        Ok(partition.mirroring.end(&log, start, is_committed))
    }
}
