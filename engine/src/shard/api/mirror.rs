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
            samples.extend(some.iter().filter_map(|id| self.find(*id)?.sample_mirror()));
            self.env().yield_now().await;
        }
        samples
    }
}

impl<E: Env> Request<E> for MirrorAppend {
    type Response = Result<Offset, MirrorRefusal>;

    fn serve(mut self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let begun = self.enqueue(&shard);
        async move {
            let (partition, results) = begun?;
            let result = self.complete(&partition, results).await;
            partition.note_mirror_request(&self);
            let log_end = partition.leads().then(|| partition.log().offsets().log_end());
            result.map_err(|failure| MirrorRefusal { failure, log_end })
        }
    }
}

impl MirrorAppend {
    fn enqueue<E: Env>(
        &mut self,
        shard: &Shard<E>,
    ) -> Result<(Rc<Partition<E>>, Join<Produced>), Failure> {
        let partition = shard.find(self.partition).ok_or_else(|| shard.absence(self.partition))?;
        partition.check_mirror(self.first_epoch)?;
        let (results, now_ms) = (Join::new(self.batches.len().max(1)), shard.env().wall_ms());
        let reply = |index| ProduceReply::Local(results.slot(index));
        if self.batches.is_empty() {
            partition.acknowledge_end(reply(0));
        }
        for (index, batch) in std::mem::take(&mut self.batches).into_iter().enumerate() {
            partition.produce_mirrored(batch, self.first_epoch, now_ms, reply(index));
        }
        Ok((partition, results))
    }

    /// Waits for the commit, and then moves the log start.
    async fn complete<E: Env>(
        &self,
        partition: &Partition<E>,
        results: Join<Produced>,
    ) -> Result<Offset, Failure> {
        let mut end = Offset(0);
        for result in results.wait().await {
            end = result.unwrap_or(Err(Failure::NotOwner))?.last_offset.plus(1);
        }
        let start = self.source_start.unwrap_or_default().min(end);
        if let Some(remote) = partition.tier().remote_records() {
            partition.check_mirror(self.first_epoch)?;
            remote.request_start(start);
        } else if start > partition.log().offsets().log_start() {
            let _change = partition.append_pause.change().await;
            partition.check_mirror(self.first_epoch)?;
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
        shard.find(self.0).ok_or_else(|| shard.absence(self.0))?.mirror_end()
    }
}
