//! A share session: one connection to one leader, with at most one request in flight.
//!
//! The broker releases a session's locks when its connection closes. After an error, drop it.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    os::fd::{AsFd, BorrowedFd},
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::io::buf::Slice;

use super::{
    ShareConfig,
    acknowledgements::{Run, Unsent},
    acquired::Acquired,
    member::{Named, PartitionId},
};
use crate::{
    admin::PartitionErrors,
    codes::checked,
    consumer::Fetched,
    error::{ClientError, Kind, Result},
    link::Link,
    visits,
    wire::{
        Request, queues,
        typed::{
            StrBytes,
            share_acknowledge::{self, ShareAcknowledgeRequest},
            share_fetch::{self, ShareFetchRequest, ShareFetchResponse},
            topic_id, uuid,
        },
    },
};

const FINAL_EPOCH: i32 = -1;

/// The topics of a request, for sorted partition IDs. Both APIs have types of their own for them.
macro_rules! topics {
    ($api:ident, $topic:ident, $partition:ident, $ids:expr, $unsent:expr) => {{
        let batch = |run: Run| {
            let mut batch = $api::request::AcknowledgementBatch::default();
            (batch.first_offset, batch.last_offset) = (run.first, run.last);
            batch.acknowledge_types = vec![run.code];
            batch
        };
        let partition = |id: &PartitionId| {
            let mut partition = $api::request::$partition::default();
            partition.partition_index = id.1;
            let runs = $unsent.get(id).into_iter().flat_map(Unsent::merged);
            partition.acknowledgement_batches = runs.map(batch).collect();
            partition
        };
        let topic = |ids: &[PartitionId]| {
            let mut topic = $api::request::$topic::default();
            (topic.topic_id, topic.partitions) =
                (uuid(ids[0].0), ids.iter().map(partition).collect());
            topic
        };
        $ids.chunk_by(|one, other| one.0 == other.0).map(topic).collect()
    }};
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    correlation_id: i32,
    version: i16,
    is_fetch: bool,
    deadline: Instant,
}

#[derive(Debug)]
pub(super) struct Session {
    link: Link,
    node_id: i32,
    member_id: StrBytes,
    epoch: i32,
    /// The partitions that the broker has in the session.
    fetching: Arc<Named>,
    in_flight: Option<InFlight>,
    unsent: BTreeMap<PartitionId, Unsent>,
    /// The partitions whose acknowledgements are not confirmed yet, sent or not.
    unconfirmed: Named,
    /// Those of them that the request in flight has.
    sent: BTreeSet<PartitionId>,
    acquired: Vec<(PartitionId, Acquired)>,
}

/// The partitions of `one` that `other` lacks. An unchanged assignment is not walked.
fn only_in<'n>(
    one: &'n Arc<Named>,
    other: &'n Arc<Named>,
) -> impl Iterator<Item = &'n PartitionId> {
    let ids = (!Arc::ptr_eq(one, other)).then(|| one.keys()).into_iter().flatten();
    ids.inspect(|_| visits::note()).filter(|id| !other.contains_key(id))
}

impl Session {
    pub(super) fn new(link: Link, node_id: i32, member_id: &str) -> Self {
        Self {
            link,
            node_id,
            member_id: member_id.into(),
            epoch: 0,
            fetching: Arc::default(),
            in_flight: None,
            unsent: BTreeMap::new(),
            unconfirmed: Named::new(),
            sent: BTreeSet::new(),
            acquired: Vec::new(),
        }
    }

    pub(super) fn node_id(&self) -> i32 {
        self.node_id
    }

    /// The socket and the deadline of the request in flight.
    pub(super) fn awaited(&self) -> Option<(BorrowedFd<'_>, Instant)> {
        self.in_flight.map(|it| (self.link.as_fd(), it.deadline))
    }

    pub(super) fn is_fetching(&self) -> bool {
        self.in_flight.is_some_and(|it| it.is_fetch)
    }

    pub(super) fn has_unconfirmed(&self) -> bool {
        !self.unconfirmed.is_empty()
    }

    pub(super) fn take_acquired(&mut self) -> Vec<(PartitionId, Acquired)> {
        mem::take(&mut self.acquired)
    }

    pub(super) fn acknowledge(&mut self, id: PartitionId, topic: &str, run: Run) {
        self.unconfirmed.entry(id).or_insert_with(|| topic.into());
        self.unsent.entry(id).or_default().add(run);
    }

    /// Sends the acknowledgements and fetches `wanted`, unless a request is in flight.
    pub(super) fn send(
        &mut self,
        config: &ShareConfig,
        wanted: Option<&Arc<Named>>,
        wait_ms: i32,
    ) -> Result<()> {
        // A fetch cannot renew locks, and adds each partition that it names to the session.
        let fits = |wanted: &&Arc<Named>| {
            self.unsent.iter().all(|(id, it)| wanted.contains_key(id) && !it.has_renewal())
        };
        match wanted.filter(fits) {
            _ if self.in_flight.is_some() => Ok(()),
            Some(wanted) => self.send_fetch(config, wanted, wait_ms),
            None if self.unsent.is_empty() => Ok(()),
            None => self.send_acknowledgements(config),
        }
    }

    fn send_fetch(
        &mut self,
        config: &ShareConfig,
        wanted: &Arc<Named>,
        wait_ms: i32,
    ) -> Result<()> {
        let mut request = ShareFetchRequest::default();
        request.group_id = Some(config.group_id.as_str().into());
        request.member_id = Some(self.member_id.clone());
        request.share_session_epoch = self.epoch;
        request.max_wait_ms = wait_ms;
        (request.min_bytes, request.max_bytes) = (config.fetch_min_bytes, config.fetch_max_bytes);
        request.max_records = config.max_poll_records;
        request.batch_size = config.max_poll_records;
        request.share_acquire_mode = config.limits_records.into();
        if config.spares_last_attempts && self.epoch == 0 {
            request.unknown_tagged_fields = queues::TAG.empty();
        }
        let ids = BTreeSet::from_iter(only_in(wanted, &self.fetching).chain(self.unsent.keys()));
        let ids = Vec::from_iter(ids.into_iter().copied());
        request.topics = topics!(share_fetch, FetchTopic, FetchPartition, ids, self.unsent);
        for (id, index) in only_in(&self.fetching, wanted) {
            let mut topic = share_fetch::request::ForgottenTopic::default();
            (topic.topic_id, topic.partitions) = (uuid(*id), vec![*index]);
            request.forgotten_topics_data.push(topic);
        }
        self.fetching.clone_from(wanted);
        self.start(config, &request, true)
    }

    fn send_acknowledgements(&mut self, config: &ShareConfig) -> Result<()> {
        let mut request = ShareAcknowledgeRequest::default();
        request.group_id = Some(config.group_id.as_str().into());
        request.member_id = Some(self.member_id.clone());
        request.share_session_epoch = self.epoch;
        request.is_renew_ack = self.unsent.values().any(Unsent::has_renewal);
        let ids = Vec::from_iter(self.unsent.keys().copied());
        request.topics =
            topics!(share_acknowledge, AcknowledgeTopic, AcknowledgePartition, ids, self.unsent);
        self.start(config, &request, false)
    }

    fn start(
        &mut self,
        config: &ShareConfig,
        request: &impl Request,
        is_fetch: bool,
    ) -> Result<()> {
        let (correlation_id, version) = self.link.send(request, i16::MAX)?;
        let wait = Duration::from_millis(config.fetch_max_wait_ms.unsigned_abs().into());
        let deadline =
            Instant::now() + wait + Duration::from_millis(config.client.request_timeout_ms);
        self.in_flight = Some(InFlight { correlation_id, version, is_fetch, deadline });
        self.sent = mem::take(&mut self.unsent).into_keys().collect();
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        Ok(())
    }

    /// Reads the response, and adds the acknowledgements that it refuses to `failed`. The inner
    /// error is that of a partition that could not be fetched, after which the session continues.
    pub(super) fn receive(
        &mut self,
        config: &ShareConfig,
        failed: &mut PartitionErrors,
    ) -> Result<Result<()>> {
        let Some(request) = self.in_flight.take() else { return Ok(Ok(())) };
        // The response may have arrived long before this poll.
        let deadline = request.deadline.max(self.link.next_deadline());
        let frame = self.link.receive(request.correlation_id, deadline)?;
        let mut fetched = Ok(());
        if request.is_fetch {
            let response = self.link.read::<ShareFetchRequest>(&frame, request.version)?;
            checked(response.error_code, response.error_message.as_deref())?;
            fetched = self.take_fetched(response, config.check_crcs, failed);
        } else {
            let response = self.link.read::<ShareAcknowledgeRequest>(&frame, request.version)?;
            checked(response.error_code, response.error_message.as_deref())?;
            for topic in &response.responses {
                for it in &topic.partitions {
                    let result = checked(it.error_code, it.error_message.as_deref());
                    self.settle((topic_id(topic.topic_id), it.partition_index), result, failed);
                }
            }
        }
        while let Some(&id) = self.sent.first() {
            let text = "the broker's response does not confirm the acknowledgements";
            self.settle(id, Err(ClientError::new(Kind::Protocol, text)), failed);
        }
        Ok(fetched)
    }

    fn take_fetched(
        &mut self,
        response: ShareFetchResponse,
        check_crcs: bool,
        failed: &mut PartitionErrors,
    ) -> Result<()> {
        let mut result = Ok(());
        for topic in response.responses {
            for it in topic.partitions {
                let id = (topic_id(topic.topic_id), it.partition_index);
                let message = it.acknowledge_error_message.as_deref();
                self.settle(id, checked(it.acknowledge_error_code, message), failed);
                let Some(name) = self.fetching.get(&id) else { continue };
                if let Err(error) = checked(it.error_code, it.error_message.as_deref()) {
                    if result.is_ok() || !error.is_retriable() {
                        result = Err(error.during(&format!("{name}-{}", id.1)));
                    }
                } else if !it.acquired_records.is_empty() {
                    let records = Slice::copy_of(&it.records).into();
                    let batches = Fetched::new(name.clone(), id.1, records, check_crcs, Vec::new());
                    self.acquired.push((id, Acquired::new(batches, it.acquired_records)));
                }
            }
        }
        result
    }

    fn settle(&mut self, id: PartitionId, result: Result<()>, failed: &mut PartitionErrors) {
        if self.sent.remove(&id)
            && let (Some(topic), Err(error)) = (self.unconfirmed.get(&id), result)
        {
            failed.insert((topic.clone(), id.1), error);
        }
        if !self.unsent.contains_key(&id) {
            self.unconfirmed.remove(&id);
        }
    }

    /// Ends the session after `error`, which all unconfirmed acknowledgements get.
    pub(super) fn abandon(self, error: &ClientError, failed: &mut PartitionErrors) {
        let lost = self.unconfirmed.into_iter();
        failed.extend(lost.map(|((_, index), topic)| ((topic, index), error.clone())));
    }

    /// Ends the session, and waits until the broker has released its records.
    pub(super) fn close(mut self, config: &ShareConfig) -> Result<()> {
        let _of_a_partition = self.receive(config, &mut PartitionErrors::new())?;
        self.epoch = FINAL_EPOCH;
        self.send_acknowledgements(config)?;
        self.receive(config, &mut PartitionErrors::new())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_assignment_visits_no_idle_partition() {
        let named = |count| {
            Arc::new(Named::from_iter((0..count).map(|it| ((Default::default(), it), "t".into()))))
        };
        let all = named(100);
        assert_eq!((only_in(&all, &named(98)).count(), visits::take()), (2, 100));
        assert_eq!((only_in(&all, &all).count(), visits::take()), (0, 0));
    }
}
