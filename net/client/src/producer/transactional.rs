//! What a transactional producer needs of the producer that it wraps.

use std::{sync::Arc, time::Instant};

use super::{Producer, ProducerRecord, place, state::Transactional};
use crate::{
    config::ProducerConfig,
    error::{ClientError, Result},
    security::ClientSecurity,
};

impl Producer {
    /// Starts a producer whose requests name the transactional `id`. Call `restart` before `send`.
    pub(crate) fn for_transactions(
        config: ProducerConfig,
        security: &ClientSecurity,
        id: &str,
        cap: i16,
    ) -> Result<Self> {
        Self::start(
            config,
            security,
            Some(Transactional { id: id.to_owned(), produce_version_cap: cap }),
        )
    }

    /// Continues with this producer ID and epoch. Every earlier record must have its result.
    pub(crate) fn restart(&self, (producer_id, epoch): (i64, i16)) {
        self.shared.lock().queues.restart(producer_id, epoch);
    }

    /// Returns the topic and the partition that `record` should go to.
    pub(crate) fn choose_partition(&self, record: &ProducerRecord<'_>) -> Result<(Arc<str>, i32)> {
        let mut state = self.known_topic(record.topic, &mut None)?;
        let (slot, _) = place(&mut state, Instant::now(), record)?;
        let (topic, partition) = state.queues.place(slot);
        Ok((topic.clone(), partition))
    }

    /// The first failure of the open transaction.
    pub(crate) fn transaction_failure(&self) -> Option<ClientError> {
        self.shared.lock().queues.transaction_failure().cloned()
    }

    /// Fails the queued records and stops retries. Requests in flight still get their responses.
    pub(crate) fn fail_transaction(&self, error: &ClientError) {
        let (mut state, mut done) = (self.shared.lock(), Vec::new());
        state.queues.fail_transaction(error);
        state.queues.fail_rest_of_transaction(&mut done);
        drop(state);
        self.shared.tell(done);
    }
}
